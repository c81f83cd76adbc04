import { connection, storageFault, type Task } from "../commandSpec.ts";

export const operation: Task = {
  heading: "Operate a cluster",
  commands: [
    {
      usage: "node",
      about: "Run one node",
      load: () => import("../node/command.ts"),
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
      usage: "health",
      about: "Check that a node is ready and that the cluster accepts writes",
      load: () => import("../commands/health.ts"),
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
      load: () => import("../commands/health.ts"),
      exitCodes: { 1: "two clusters run, or another failure", 3: "too few voters are ready" },
      options: connection,
      example: "--timeout 60s",
      notes: "Waits for the voters until --timeout. It must be able to reach each of them.",
    },
    {
      usage: "member",
      about: "Manage cluster members",
      load: () => import("../commands/member.ts"),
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
        {
          usage: "remove <ID>",
          about: "Remove a member",
          options: ["if-index", ...connection],
          example: "c",
        },
        {
          usage: "move <ID> <ENDPOINT>",
          about: "Change the address of a member",
          options: ["if-index", ...connection],
          example: "c ws://10.0.0.9:7101",
        },
      ],
    },
    {
      usage: "transfer [NODE]",
      about: "Transfer leadership",
      load: () => import("../commands/admin.ts"),
      exitCodes: { 3: "the cluster is unavailable, or NODE did not take over" },
      options: connection,
      example: "b",
      notes: "NODE defaults to the most up-to-date voter.",
    },
    {
      usage: "upgrade",
      about: "Raise the cluster version",
      load: () => import("../commands/admin.ts"),
      exitCodes: { 3: "the cluster is unavailable, or a member has an older release" },
      options: connection,
      example: "--endpoints localhost:7101",
      notes: "Run this after every member has the new release. You cannot roll back afterwards.",
    },
    {
      usage: "limits",
      about: "Show or set history and storage limits",
      load: () => import("../commands/admin.ts"),
      options: ["history-revisions", "history-bytes", "quota-bytes", ...connection],
      example: "--history-revisions 500000",
    },
  ],
};
