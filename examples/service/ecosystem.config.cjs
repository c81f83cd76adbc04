/** Runs three replicas of the service under PM2. */
const { homedir } = require("node:os");

const port = Number(process.env.PORT ?? 3000);

module.exports = {
  apps: [
    {
      name: "service",
      script: `${__dirname}/service.js`,
      exec_mode: "cluster",
      instances: 3,
      // An instance keeps its number across restarts and reloads.
      instance_var: "QUORATE_ID",
      // In a reload, the new process waits for the directory. PM2 stops the old one after this time.
      listen_timeout: 5_000,
      // Without a quorum, `cluster.close()` alone can take almost 10 s.
      kill_timeout: 15_000,
      env: {
        QUORATE_PEERS: [0, 1, 2].map((id) => `${id}=ws://127.0.0.1:${port + 1 + id}`).join(","),
        QUORATE_DIRECTORY_WAIT_MS: "30000",
        // A path in the release directory would be empty after the next deploy.
        QUORATE_DATA_DIR: process.env.QUORATE_DATA_DIR ?? `${homedir()}/quorate-data/pm2/{id}`,
      },
    },
  ],
};
