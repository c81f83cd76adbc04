/** Runs a private PM2 daemon, which ends with the test. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { onTestFinished } from "vitest";

export class Pm2 {
  readonly #directory: string;
  readonly #env: NodeJS.ProcessEnv;

  /** The example's configuration uses `port` and the next three ports. */
  constructor(directory: string, port: number) {
    this.#directory = directory;
    this.#env = {
      ...process.env,
      // These two keep PM2 off the network.
      PM2_DISCRETE_MODE: "true",
      PM2_DISABLE_VERSION_CHECK: "true",
      PM2_HOME: join(directory, "pm2"),
      PORT: `${port}`,
      QUORATE_DATA_DIR: join(directory, "{id}"),
    };
    onTestFinished(async () => void (await this.run("kill")));
  }

  async run(...args: string[]): Promise<string> {
    const command = ["--yes", "--prefer-offline", "pm2@7.0.4", ...args];
    return (await promisify(execFile)("npx", command, { env: this.#env, cwd: this.#directory })).stdout;
  }

  /** Returns the daemon's log. It shows the exit code 0 even for a process that it ended with SIGKILL. */
  log(): string {
    return readFileSync(join(this.#directory, "pm2", "pm2.log"), "utf8");
  }
}
