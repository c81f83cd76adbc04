/** The parts of `--help` that commander does not derive from the command table. */
import type { CommandSpec } from "./commandSpec.ts";
import { commandTable } from "./commandTable.ts";

/** The commands by task, in the order of the help. */
const tasks: Readonly<Record<string, readonly string[]>> = {
  "First steps": ["cluster", "put", "get", "status", "sim", "demo"],
  "Read and write keys": ["list", "watch", "delete", "txn", "namespace"],
  "Coordinate processes": ["lock", "schedule", "queue", "lease", "group", "shards", "session"],
  "Operate a cluster": ["node", "health", "ok-to-stop", "member", "transfer", "upgrade", "limits"],
  "Secure a cluster": ["cert", "user", "role"],
  "Back up, repair and migrate": ["snapshot", "doctor", "rebuild", "import"],
  "Get help": ["completion"],
};

/** Returns the top-level commands, each with the heading under which the help lists it. */
export function commandsByTask(): readonly (readonly [heading: string, spec: CommandSpec])[] {
  return Object.entries(tasks).flatMap(([task, names]) =>
    names.flatMap((name) =>
      commandTable
        .filter(({ usage }) => usage.split(" ")[0] === name)
        .map((spec) => [`${task}:`, spec] as const),
    ),
  );
}

/** Returns the exit codes that a command can return, with their meanings. */
export function exitCodesOf({ exitCodes, options, usage }: CommandSpec): Readonly<Record<number, string>> {
  // The low codes of `lock` are those of its child. See `runnerExitCodeOf`.
  if (usage.startsWith("lock ")) return exitCodes ?? {};
  // A command that runs a child waits for the cluster without a time limit.
  const canTimeOut = options?.includes("endpoints") && !usage.endsWith("<CMD...>");
  return {
    0: "success",
    1: "failure",
    2: "invalid usage",
    ...(canTimeOut && { 3: "the cluster is unavailable, or the command timed out" }),
    ...exitCodes,
  };
}

export function exitCodeLines(spec: CommandSpec): readonly string[] {
  return Object.entries(exitCodesOf(spec)).map(([code, meaning]) => `${code.padStart(5)}  ${meaning}`);
}
