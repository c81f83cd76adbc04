import { connection, inheritedCredential, type TopCommand, writing } from "../commandSpec.ts";

const noSchedule = { 5: "the schedule does not exist" };
const noRun = { 5: "the schedule or the run does not exist" };
const runOptions = {
  wait: "wait this long for the result; exit with 1 unless the run completes",
  force: "run even if the job may repeat work that it has done",
};

export const scheduleCommand: TopCommand = {
  usage: "schedule",
  about: "Run a command on a cron schedule, or inspect schedules",
  load: () => import("../commands/schedule.ts"),
  notes: "To run a command, use quorate schedule run NAME CRON -- CMD.",
  subcommands: [
    {
      usage: "run <NAME> <CRON> <CMD...>",
      about: "Run a command on one replica at each occurrence",
      options: [
        "time-zone",
        "missed",
        "overlap",
        "max-attempts",
        "retry-delay",
        "run-timeout",
        "history-limit",
        "ttl",
        ...connection,
      ],
      example: "backup @daily -- ./backup",
      notes:
        'Quote CRON, as in "0 3 * * *" or "@every 45s". CMD receives QUORATE_RUN_ID, QUORATE_ATTEMPT and QUORATE_TERM.\n' +
        "If a replica dies during a run, another replica runs CMD again.\n" +
        "The effects of CMD must therefore be fenced or idempotent.\n" +
        inheritedCredential,
    },
    { usage: "list [PREFIX]", about: "List schedules", options: ["limit", ...connection], example: "--json" },
    {
      usage: "show <NAME>",
      about: "Show a schedule and its latest results",
      exitCodes: noSchedule,
      options: ["limit", ...connection],
      example: "backup",
      optionDescriptions: { limit: "number of results (default: 20)" },
    },
    {
      usage: "trigger <NAME>",
      about: "Request an extra run or a past occurrence, and print its ID",
      exitCodes: noSchedule,
      options: ["at", "wait", "force", ...writing],
      example: "backup --wait 10m\nbackup --at 2030-01-31T03:00Z",
      notes: "An extra run has a new ID and starts over. After a failure, use quorate schedule retry.",
      optionDescriptions: { ...runOptions, at: "run the occurrence of this time, under its own ID" },
    },
    {
      usage: "retry <NAME> <RUN>",
      about: "Continue a failed, cancelled or missed run under its ID",
      exitCodes: noRun,
      options: ["wait", "force", ...writing],
      example: "backup backup@2030-01-31T03:00:00.000Z",
      optionDescriptions: runOptions,
    },
    {
      usage: "cancel <NAME> <RUN>",
      about: "Cancel an active or requested run",
      exitCodes: noRun,
      options: writing,
      example: "backup backup@manual-42",
    },
    {
      usage: "pause <NAME>",
      about: "Skip all occurrences until the schedule is resumed",
      exitCodes: noSchedule,
      options: writing,
      example: "backup",
    },
    {
      usage: "resume <NAME>",
      about: "Resume a paused schedule",
      exitCodes: noSchedule,
      options: writing,
      example: "backup",
    },
    {
      usage: "rewind [NAME]",
      about: "Continue from the present after a clock was ahead",
      exitCodes: noSchedule,
      options: ["all", ...writing],
      optionDescriptions: { all: "rewind every schedule that is ahead, and print their number" },
      example: "backup",
      notes: "Keeps the history. An occurrence that has run early runs again when it is due.",
    },
    {
      usage: "remove <NAME>",
      about: "Delete a schedule, and stop its replicas",
      exitCodes: noSchedule,
      options: writing,
      example: "backup",
    },
  ],
};
