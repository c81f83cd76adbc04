import { connection, inheritedCredential, type Task, unknownWrite, writing } from "../commandSpec.ts";
import { scheduleCommand } from "./schedule.ts";

const notHeld = { 5: "the lease is not held" };

export const coordination: Task = {
  heading: "Coordinate processes",
  commands: [
    {
      usage: "lock <NAME> <CMD...>",
      about: "Run a command while holding a lease",
      load: () => import("../commands/lock.ts"),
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
      usage: "queue",
      about: "Inspect and control work queues",
      load: () => import("../commands/queue.ts"),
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
      usage: "lease",
      about: "Manage leases",
      load: () => import("../commands/lease.ts"),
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
      usage: "group",
      about: "Inspect service groups",
      load: () => import("../commands/group.ts"),
      subcommands: [
        {
          usage: "list [PREFIX]",
          about: "List groups",
          options: ["limit", ...connection],
          example: "--json",
        },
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
      usage: "shards <NAME>",
      about: "Show the workers and owners of a shard set",
      load: () => import("../commands/shards.ts"),
      exitCodes: { 5: "the shard set does not exist" },
      options: connection,
      example: "orders",
    },
    {
      usage: "session",
      about: "Manage client sessions",
      load: () => import("../commands/session.ts"),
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
  ],
};
