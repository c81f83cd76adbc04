/** Command definitions for parsing, help and completion. */
import { type CommandSpec, connection, inheritedCredential, writing } from "./commandSpec.ts";
import type { OptionName } from "./optionTable.ts";
import { scheduleCommand } from "./scheduleTable.ts";

const source = ["source-ca", "source-cert", "source-key", "source-user", "source-password-file"] as const;

const issuing: readonly OptionName[] = ["certs-dir", "days", "json"];

const conditionFailed = "the condition did not hold";
const unknownWrite = "the cluster is unavailable or the command timed out; the write may have taken effect";
const newerData = "the data needs a newer release";
const storageFault = `a write or sync failed, data is lost, or ${newerData}`;
const notHeld = { 5: "the lease is not held" };

export const commandTable: readonly CommandSpec[] = [
  {
    usage: "cluster",
    about: "Run a local cluster",
    exitCodes: { 70: storageFault },
    options: [
      "nodes",
      "base-port",
      "etcd-base-port",
      "data-dir",
      "ephemeral",
      "min-revision",
      "json",
      "log-level",
    ],
    example: "--nodes 5 --ephemeral",
    notes: "Crashed nodes restart, except after a storage fault. Press Ctrl-C to stop.",
    optionDescriptions: { "data-dir": "data directory (default: quorate-data)" },
  },
  {
    usage: "node",
    about: "Run one node",
    exitCodes: {
      2: "invalid usage or unsafe options",
      3: "the node could not join in time",
      6: "the node was removed from the cluster",
      70: storageFault,
    },
    // See `flagsOf` for the other flags.
    options: ["config", "log-level", "leave-on-stop"],
    example: "--id a --listen ws://127.0.0.1:7101 --data-dir data",
    notes: "Logs go to standard error. SIGTERM or SIGINT stops the node.",
  },
  {
    usage: "put <KEY> <VALUE>",
    about: "Write a value and print the new revision",
    exitCodes: { 3: unknownWrite, 4: conditionFailed },
    options: ["format", "if-revision", "if-absent", "ttl", ...writing],
    optionDescriptions: {
      ttl: "delete the key after this time, such as 30s or 14d, or never (default: keep its expiry)",
    },
    example: "greeting hello",
    notes:
      "If VALUE is -, the value is read from standard input.\n" +
      "An existing key keeps its format. A new key holds JSON if VALUE reads back the same, and otherwise text.",
  },
  {
    usage: "get <KEY>",
    about: "Print the value of a key",
    exitCodes: { 5: "the key does not exist" },
    options: ["revision", ...connection],
    example: "greeting",
  },
  {
    usage: "delete [KEY]",
    about: "Delete a key, or all keys with a prefix",
    exitCodes: { 3: unknownWrite, 4: conditionFailed, 5: "the key does not exist" },
    options: ["prefix", "all", "if-revision", ...writing],
    example: "--prefix jobs/",
    notes:
      "Prints the number of deleted keys. With --prefix or --all, deletes up to 131,072 keys atomically, and more in several steps.",
    optionDescriptions: { all: "select every key except the records of recipes, under quorate/" },
  },
  {
    usage: "list [PREFIX]",
    about: "List keys and values",
    options: ["limit", "cursor", "keys-only", "revision", ...connection],
    optionDescriptions: { limit: "print one page of at most N keys (default: all keys)" },
    example: "jobs/ --limit 100",
  },
  {
    usage: "watch [KEY]",
    about: "Print changes to a key or prefix",
    options: ["prefix", "all", "from", ...connection],
    example: "--prefix jobs/",
  },
  {
    usage: "txn <FILE>",
    about: "Run a transaction from a JSON file",
    exitCodes: {
      3: unknownWrite,
      4: "the else branch ran",
      5: "a put with keepValue or keepSession found no key",
    },
    options: writing,
    example: "txn.json",
    notes:
      'If FILE is -, reads standard input. Format:\n{"if": [{"key": "a", "version": 0}], "then": [{"put": "a", "value": 1}], "else": [{"get": "a"}]}',
  },
  {
    usage: "limits",
    about: "Show or set history and storage limits",
    options: ["history-revisions", "history-bytes", "quota-bytes", ...connection],
    example: "--history-revisions 500000",
  },
  {
    usage: "namespace",
    about: "Measure or delete the data of a namespace",
    subcommands: [
      {
        usage: "usage <PREFIX>",
        about: "Print the bytes of the quota that a namespace uses",
        options: connection,
        example: "tenants/acme/",
      },
      {
        usage: "remove <PREFIX>",
        about: "Delete the keys, messages and records of a namespace, and print their bytes",
        exitCodes: { 1: "work of the namespace is running, or another failure" },
        options: writing,
        example: "tenants/acme/",
        notes: "If the command is interrupted, run it again.",
      },
    ],
  },
  {
    usage: "queue",
    about: "Inspect and control work queues",
    subcommands: [
      {
        usage: "list [PREFIX]",
        about: "List queues with their message counts",
        options: ["limit", ...connection],
        example: "--json",
      },
      {
        usage: "peek <NAME> [STATE]",
        about: "Print messages without receiving them",
        options: ["limit", ...connection],
        example: "mail dead",
        notes: "STATE is ready (default), heldBack, delayed, inFlight or dead.",
      },
      {
        usage: "redrive <NAME> [ID]",
        about: "Make one or all dead letters ready again",
        exitCodes: { 5: "the dead letter does not exist" },
        options: ["all", ...writing],
        optionDescriptions: { all: "select every dead letter, in place of an ID" },
        example: "mail --all",
      },
      {
        usage: "send <NAME> <BODY>",
        about: "Send a message and print its ID",
        exitCodes: { 3: unknownWrite },
        options: ["at", "delay", "ordering-key", "deduplication-id", "replace", ...writing],
        optionDescriptions: {
          at: "deliver at this date and time, such as 2030-01-31T03:00Z",
          "deduplication-id":
            "drop the message if this ID exists or was acknowledged in the last five minutes; replace a dead letter",
        },
        example: "mail 42 --delay 10m",
        notes: "BODY is JSON or text. If BODY is -, it is read from standard input.",
      },
      {
        usage: "cancel <NAME> [ID]",
        about: "Delete a message",
        exitCodes: { 5: "the message is in flight or does not exist" },
        options: ["deduplication-id", ...writing],
        optionDescriptions: {
          "deduplication-id": "select the message that was sent with this ID, in place of ID",
        },
        example: "mail --deduplication-id welcome/7",
      },
      { usage: "pause <NAME>", about: "Stop delivering messages", options: writing, example: "mail" },
      { usage: "resume <NAME>", about: "Deliver messages again", options: writing, example: "mail" },
      {
        usage: "purge <NAME> <STATE>",
        about: "Delete all messages in a state",
        options: writing,
        example: "mail dead",
        notes: "If STATE is all, empties the queue.",
      },
    ],
  },
  {
    usage: "status",
    about: "Show the status of each node",
    exitCodes: {
      1: "two clusters run, writes are refused, or another failure",
      3: "there is no quorum, or writes time out",
    },
    options: connection,
    example: "--json",
  },
  {
    usage: "health",
    about: "Check that a node is ready and that the cluster accepts writes",
    exitCodes: {
      1: "two clusters run, writes are refused, a machine has diverged, or another failure",
      3: "no node is ready, or there is no quorum",
    },
    options: connection,
    example: "--endpoints localhost:7101",
  },
  {
    usage: "ok-to-stop",
    about: "Check that the cluster keeps its quorum if one more voter stops",
    exitCodes: { 1: "two clusters run, or another failure", 3: "too few voters are ready" },
    options: connection,
    example: "--timeout 60s",
    notes: "Waits for the voters until --timeout. It must be able to reach each of them.",
  },
  {
    usage: "transfer [NODE]",
    about: "Transfer leadership",
    exitCodes: { 3: "the cluster is unavailable, or NODE did not take over" },
    options: connection,
    example: "b",
    notes: "NODE defaults to the most up-to-date voter.",
  },
  {
    usage: "upgrade",
    about: "Raise the cluster version",
    exitCodes: { 3: "the cluster is unavailable, or a member has an older release" },
    options: connection,
    example: "--endpoints localhost:7101",
    notes: "Run this after every member has the new release. You cannot roll back afterwards.",
  },
  {
    usage: "member",
    about: "Manage cluster members",
    notes: "To add or replace a member, start it with quorate node --seeds.",
    subcommands: [
      { usage: "list", about: "List members", options: connection, example: "--json" },
      {
        usage: "promote <ID>",
        about: "Make a learner a voter",
        options: ["if-index", ...connection],
        example: "c",
      },
      {
        usage: "demote <ID>",
        about: "Make a voter a learner",
        options: ["if-index", ...connection],
        example: "c",
      },
      {
        usage: "target <N>",
        about: "Set the number of voters that autopilot maintains",
        options: ["if-index", ...connection],
        example: "3",
      },
      { usage: "remove <ID>", about: "Remove a member", options: ["if-index", ...connection], example: "c" },
      {
        usage: "move <ID> <ENDPOINT>",
        about: "Change the address of a member",
        options: ["if-index", ...connection],
        example: "c ws://10.0.0.9:7101",
      },
    ],
  },
  {
    usage: "user",
    about: "Manage users and their tokens",
    subcommands: [
      { usage: "list", about: "List users", options: connection, example: "--json" },
      {
        usage: "add <NAME>",
        about: "Create a user and print its token",
        options: ["roles", "no-token", ...connection],
        example: "billing --roles billing",
        notes: "The token cannot be shown again.",
      },
      { usage: "remove <NAME>", about: "Remove a user", options: connection, example: "billing" },
      {
        usage: "grant <NAME> <ROLE>",
        about: "Give a user a role",
        options: connection,
        example: "alice admin",
      },
      {
        usage: "revoke <NAME> <ROLE>",
        about: "Take a role from a user",
        options: connection,
        example: "alice admin",
      },
      {
        usage: "rotate <NAME>",
        about: "Print a new token; earlier tokens stay valid",
        options: connection,
        example: "billing",
      },
      {
        usage: "revoke-token <NAME> <ID>",
        about: "Revoke tokens",
        options: connection,
        example: "billing old",
        notes: 'ID identifies one token. Pass "old" to revoke all but the newest, or "all" to revoke all.',
      },
    ],
  },
  {
    usage: "role",
    about: "Manage roles",
    subcommands: [
      { usage: "list", about: "List roles", options: connection, example: "--json" },
      {
        usage: "add <NAME>",
        about: "Create a role",
        options: ["read", "write", ...connection],
        example: "billing --write billing/ --read config/",
      },
      { usage: "remove <NAME>", about: "Remove a role", options: connection, example: "billing" },
      {
        usage: "grant <NAME> <ACCESS> [PREFIX]",
        about: "Allow read or write access to a prefix",
        options: ["all", ...connection],
        example: "billing read prices/",
        notes: "ACCESS is read or write. --all grants the empty prefix, which matches everything.",
      },
      {
        usage: "revoke <NAME> <PREFIX>",
        about: "Remove the permission for a prefix",
        options: connection,
        example: "billing prices/",
      },
    ],
  },
  {
    usage: "cert",
    about: "Create and rotate TLS certificates",
    notes: "Nodes and clients reload certificate files that change. Do not copy ca.key to the nodes.",
    subcommands: [
      {
        usage: "ca",
        about: "Create a certificate authority",
        options: issuing,
        example: "--certs-dir certs",
      },
      {
        usage: "node <NODES...>",
        about: "Create node certificates",
        options: issuing,
        example: "a=10.0.0.1 b=10.0.0.2,b.example.com",
        notes: "Each argument is ID=HOST,HOST. The certificates are also valid for the loopback addresses.",
      },
      {
        usage: "client <USERS...>",
        about: "Create client certificates",
        options: issuing,
        example: "billing",
      },
      {
        usage: "renew",
        about: "Replace all node and client certificates and keys",
        options: issuing,
        example: "--days 90",
      },
      {
        usage: "rotate-ca",
        about: "Add a new authority that signs all future certificates",
        options: issuing,
        example: "--certs-dir certs",
        notes: "Distribute ca.crt, then run renew and distribute the certificates, then run retire-ca.",
      },
      {
        usage: "retire-ca",
        about: "Remove the earlier authorities from ca.crt",
        options: ["certs-dir", "json"],
        example: "--certs-dir certs",
      },
      {
        usage: "list",
        about: "List certificates and their expiry dates",
        options: ["certs-dir", "json"],
        example: "--json",
      },
    ],
  },
  {
    usage: "snapshot",
    about: "Save, inspect and restore backups",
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
    usage: "import",
    about: "Copy keys from etcd",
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
  {
    usage: "rebuild <DIR>",
    about: "Rebuild a cluster from one node after permanent quorum loss",
    exitCodes: { 70: storageFault },
    options: ["confirm", "dismiss-rollback", "listen", "skip-grace-period", "min-revision", "json"],
    example: "data --confirm a",
    notes: "Without --confirm, only reports which data could be lost. The old data is kept.",
  },
  {
    usage: "doctor <DIR>",
    about: "Check a data directory without changing it",
    exitCodes: { 1: "the directory has a problem, or the check failed", 70: newerData },
    options: ["json"],
    example: "quorate-data",
  },
  {
    usage: "lock <NAME> <CMD...>",
    about: "Run a command while holding a lease",
    exitCodes: {
      0: "CMD succeeded. Any other code of CMD is passed on too",
      120: "the lease was not acquired",
      121: "the lease was lost, or CMD was stopped for a handover",
      125: "invalid usage, or quorate itself failed",
      126: "CMD cannot be run",
      127: "CMD was not found",
    },
    options: ["ttl", "try", "wait", "reacquire", ...connection],
    example: "nightly -- ./job",
    notes:
      "CMD receives QUORATE_TERM and QUORATE_DEADLINE, and quorate exits with the exit code of CMD.\n" +
      "The lease fences the writes of the quorate commands that CMD runs.\n" +
      "CMD receives SIGTERM if the lease is about to expire or another client requests a handover.\n" +
      "CMD receives SIGKILL at the lease's deadline.\n" +
      inheritedCredential,
  },
  scheduleCommand,
  {
    usage: "group",
    about: "Inspect service groups",
    subcommands: [
      { usage: "list [PREFIX]", about: "List groups", options: ["limit", ...connection], example: "--json" },
      {
        usage: "show <NAME>",
        about: "Show the members and their data",
        exitCodes: { 5: "the group has no members" },
        options: connection,
        example: "api",
      },
    ],
  },
  {
    usage: "lease",
    about: "Manage leases",
    subcommands: [
      {
        usage: "request-handover <NAME>",
        about: "Ask the holder to release a lease",
        exitCodes: notHeld,
        options: connection,
        example: "nightly",
      },
      {
        usage: "show <NAME>",
        about: "Show the holder, waiters and history",
        exitCodes: { 5: "the lease was not held at the time of --at" },
        options: ["at", ...connection],
        example: "nightly --at 03:00",
        notes: "Without a zone, TIME is local. Without a date, it is the most recent such time of day.",
      },
      {
        usage: "list [PREFIX]",
        about: "List the leases in use",
        options: ["limit", ...connection],
        example: "jobs/",
      },
      {
        usage: "break <NAME>",
        about: "Revoke a lease",
        exitCodes: notHeld,
        options: ["delay", "force", "if-term", ...connection],
        example: "nightly --delay 30s",
        optionDescriptions: { delay: "time to give the holder to finish (default: none)" },
      },
      {
        usage: "skip-grace-period",
        about: "End the grace period of a restored cluster",
        exitCodes: { 5: "there is no grace period" },
        options: connection,
        example: "--endpoints localhost:7101",
        notes: "This is safe only if all lease holders of the old cluster have stopped.",
      },
    ],
  },
  {
    usage: "shards <NAME>",
    about: "Show the workers and owners of a shard set",
    exitCodes: { 5: "the shard set does not exist" },
    options: connection,
    example: "orders",
  },
  {
    usage: "session",
    about: "Manage client sessions",
    subcommands: [
      {
        usage: "list",
        about: "List sessions, oldest first",
        options: ["user", "limit", ...connection],
        example: "--json",
      },
      {
        usage: "close [ID]",
        about: "Close a session and delete its attached keys, or close the sessions of a user",
        exitCodes: { 5: "there is no such session" },
        options: ["user", "force", ...connection],
        example: "4711",
        optionDescriptions: {
          force: "also close sessions with leases or, with --user, keys, even if they are still in use",
        },
      },
    ],
  },
  {
    usage: "sim",
    about: "Simulate clusters with injected faults",
    exitCodes: { 1: "an invariant was violated, or the run failed" },
    options: [
      "seed",
      "nodes",
      "profile",
      "partition",
      "links",
      "at",
      "heal",
      "layer",
      "time",
      "replay",
      "trace",
      "minimize",
      "html",
      "probes",
      "json",
      "list",
    ],
    example:
      "--partition n1,n2 --at 2s --heal 5s\n--nodes 3 --links n1-n2,n2-n3\n--seed 7 --profile partitions --html run.html\n--seed 1..100",
    notes:
      "To search longer, give --seed a larger range. A failing schedule is saved as quorate-sim-SEED.json. Shrink it with --replay FILE --minimize.",
    optionDescriptions: {
      nodes: "number of nodes: 3, 5 or 7 (default: 5)",
      at: "start the partition at this virtual time (default: 2s)",
    },
  },
  {
    usage: "demo <STORY>",
    about: "Demonstrate fencing with a billing job",
    example: "billing",
    notes: "Requires @electric-sql/pglite.",
  },
  {
    usage: "completion <SHELL>",
    about: "Print a completion script for bash, zsh or fish",
    example: "bash",
    notes: 'Load it with "source <(quorate completion bash)". In fish, pipe it to "source".',
  },
];
