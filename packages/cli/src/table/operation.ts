import { connection, lazily, storageFault, type Task } from "../commandSpec.ts";

const node = lazily(() => import("../node/command.ts"));
const health = lazily(() => import("../commands/health.ts"));
const member = lazily(() => import("../commands/member.ts"));
const admin = lazily(() => import("../commands/admin.ts"));

export const operation: Task = {
  heading: "Operate a cluster",
  commands: [
    {
      usage: "node",
      about: "Run one node",
      run: node("runNode"),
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
      run: health("runHealth"),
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
      run: health("runOkToStop"),
      exitCodes: { 1: "two clusters run, or another failure", 3: "too few voters are ready" },
      options: connection,
      example: "--timeout 60s",
      notes: "Waits for the voters until --timeout. It must be able to reach each of them.",
    },
    {
      usage: "member",
      about: "Manage cluster members",
      notes: "To add or replace a member, start it with quorate node --seeds.",
      subcommands: [
        {
          usage: "list",
          about: "List members",
          run: member("runList"),
          options: connection,
          example: "--json",
        },
        {
          usage: "promote <ID>",
          about: "Make a learner a voter",
          run: member("runPromote"),
          options: ["if-index", ...connection],
          example: "c",
        },
        {
          usage: "demote <ID>",
          about: "Make a voter a learner",
          run: member("runDemote"),
          options: ["if-index", ...connection],
          example: "c",
        },
        {
          usage: "target <N>",
          about: "Set the number of voters that autopilot maintains",
          run: member("runTarget"),
          options: ["if-index", ...connection],
          example: "3",
        },
        {
          usage: "remove <ID>",
          about: "Remove a member",
          run: member("runRemove"),
          options: ["if-index", ...connection],
          example: "c",
        },
        {
          usage: "move <ID> <ENDPOINT>",
          about: "Change the address of a member",
          run: member("runMove"),
          options: ["if-index", ...connection],
          example: "c ws://10.0.0.9:7101",
        },
      ],
    },
    {
      usage: "transfer [NODE]",
      about: "Transfer leadership",
      run: admin("runTransfer"),
      exitCodes: { 3: "the cluster is unavailable, or NODE did not take over" },
      options: connection,
      example: "b",
      notes: "NODE defaults to the most up-to-date voter.",
    },
    {
      usage: "upgrade",
      about: "Raise the cluster version",
      run: admin("runUpgrade"),
      exitCodes: { 3: "the cluster is unavailable, or a member has an older release" },
      options: connection,
      example: "--endpoints localhost:7101",
      notes: "Run this after every member has the new release. You cannot roll back afterwards.",
    },
    {
      usage: "limits",
      about: "Show or set history and storage limits",
      run: admin("runLimits"),
      options: ["history-revisions", "history-bytes", "quota-bytes", ...connection],
      example: "--history-revisions 500000",
    },
  ],
};
