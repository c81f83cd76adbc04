import { connection, newerData, storageFault, type Task, writing } from "../commandSpec.ts";

const source = ["source-ca", "source-cert", "source-key", "source-user", "source-password-file"] as const;

export const repair: Task = {
  heading: "Back up, repair and migrate",
  commands: [
    {
      usage: "snapshot",
      about: "Save, inspect and restore backups",
      load: () => import("../commands/maintenance.ts"),
      subcommands: [
        {
          usage: "save <FILE>",
          about: "Back up a running cluster or, with --data-dir, a node's directory",
          exitCodes: { 70: storageFault },
          options: ["data-dir", ...connection],
          example: "backup.snapshot",
        },
        {
          usage: "inspect <FILE>",
          about: "Verify and describe a backup",
          exitCodes: { 70: newerData },
          options: ["json"],
          example: "backup.snapshot",
        },
        {
          usage: "restore <FILE>",
          about: "Create a one-node cluster from a backup",
          exitCodes: { 70: storageFault },
          options: ["data-dir", "id", "listen", "skip-grace-period", "min-revision", "json"],
          example: "backup.snapshot --data-dir data --id a --listen ws://127.0.0.1:7101",
          notes:
            "Requires --data-dir, --id and --listen. Closes all sessions.\n" +
            "No lease is granted until a grace period has passed.",
        },
      ],
    },
    {
      usage: "doctor <DIR>",
      about: "Check a data directory without changing it",
      load: () => import("../commands/maintenance.ts"),
      exitCodes: { 1: "the directory has a problem, or the check failed", 70: newerData },
      options: ["json"],
      example: "quorate-data",
    },
    {
      usage: "rebuild <DIR>",
      about: "Rebuild a cluster from one node after permanent quorum loss",
      load: () => import("../commands/maintenance.ts"),
      exitCodes: { 70: storageFault },
      options: ["confirm", "dismiss-rollback", "listen", "skip-grace-period", "min-revision", "json"],
      example: "data --confirm a",
      notes: "Without --confirm, only reports which data could be lost. The old data is kept.",
    },
    {
      usage: "import",
      about: "Copy keys from etcd",
      load: () => import("../commands/import/command.ts"),
      packages: ["@grpc/grpc-js"],
      subcommands: [
        {
          usage: "etcd <ENDPOINT>",
          about: "Copy keys at one revision, and raise the store's revision above etcd's",
          exitCodes: {
            3: "either cluster is unavailable, or the import was interrupted",
            4: "keys conflict with those in the store",
          },
          options: ["prefix", "dry-run", "overwrite", "min-revision", ...source, ...writing],
          example: "http://127.0.0.1:2379 --prefix /app/ --dry-run",
          notes: "Skips keys that have a lease. If the import is interrupted, run it again.",
          optionDescriptions: {
            prefix: "copy only the keys with this prefix (default: all keys)",
            timeout: "timeout of each request to either cluster (default: 30s)",
          },
        },
      ],
    },
  ],
};
