import {
  conditionFailed,
  connection,
  storageFault,
  type Task,
  unknownWrite,
  writing,
} from "../commandSpec.ts";

export const firstSteps: Task = {
  heading: "First steps",
  commands: [
    {
      usage: "cluster",
      about: "Run a local cluster",
      load: () => import("../cluster/command.ts"),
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
      usage: "put <KEY> <VALUE>",
      about: "Write a value and print the new revision",
      load: () => import("../commands/kv.ts"),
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
      load: () => import("../commands/kv.ts"),
      exitCodes: { 5: "the key does not exist" },
      options: ["revision", ...connection],
      example: "greeting",
    },
    {
      usage: "status",
      about: "Show the status of each node",
      load: () => import("../commands/status.ts"),
      exitCodes: {
        1: "two clusters run, writes are refused, or another failure",
        3: "there is no quorum, or writes time out",
      },
      options: connection,
      example: "--json",
    },
    {
      usage: "sim",
      about: "Simulate clusters with injected faults",
      load: () => import("../sim/command.ts"),
      packages: ["@quorate/sim"],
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
      load: () => import("../demo/command.ts"),
      packages: ["@electric-sql/pglite"],
      example: "billing",
      notes: "Requires @electric-sql/pglite.",
    },
  ],
};
