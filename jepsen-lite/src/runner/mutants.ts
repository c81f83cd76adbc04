/** Negative controls: deliberate bugs that a run must find. They are patched into a temporary copy of the build. */
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import type { RunOptions } from "./options.ts";
import { repository } from "./sandbox.ts";

interface Mutant {
  /** The text to find must occur exactly once in the compiled file. */
  readonly patches: readonly (readonly [file: string, find: string, replace: string])[];
  /** Default options that expose the bug. */
  readonly options: Partial<RunOptions>;
}

export const mutants: Readonly<Record<string, Mutant>> = {
  "no-sync": {
    patches: [
      ["storage/dist/directory/levelBatchStore.js", "{ sync: true }", "{ sync: false }"],
      ["storage/dist/directory/files.js", " | constants.O_DSYNC", ""],
    ],
    options: { workload: ["set"], nemesis: ["power-loss"], time: 1 },
  },
  "no-journal-sync": {
    patches: [
      ["storage/dist/directory/files.js", " | constants.O_DSYNC", ""],
      // The first two slots hold the state record, and are still synced.
      ["storage/dist/directory/files.js", "if (!writesAreSynced)", "if (first < 2)"],
    ],
    options: { workload: ["set"], nemesis: ["power-loss"], time: 1 },
  },
  "no-read-quorum": {
    patches: [["raft/dist/core/reads.js", "!hasQuorum(configurationOf(state.log), hasEchoed)", "false"]],
    // A deposed leader serves stale reads until its election timeout expires, so a long timeout exposes more of them.
    options: { workload: ["register"], nemesis: ["partition-reset"], electionTimeout: 1_000, time: 15 },
  },
  "no-deduplication": {
    patches: [["kv/dist/machine/exactlyOnce.js", "stored !== undefined", "false"]],
    options: { workload: ["counter"], nemesis: ["reset-clients"], time: 5 },
  },
  "early-progress": {
    patches: [["etcd/dist/services/watch.js", "source.isLive && ", ""]],
    options: { database: "quorate-etcd", workload: ["watch"], nemesis: ["kill-leader"], time: 15 },
  },
  "no-machine-quorum": {
    patches: [["kv/dist/server/handlers/machines.js", "ofQuorum >= needed", "true"]],
    options: { workload: ["machine"], nemesis: ["machine-deploy"], embedded: "all", time: 1 },
  },
  "no-fence-check": {
    patches: [["kv/dist/machine/state/store.js", "grantOf(state.leases.get(name), term)?.claimed", "true"]],
    options: { workload: ["lock"], nemesis: ["pause-holder"], time: 8 },
  },
};

/** Copies the build into `directory`, applies the mutant, and returns the root of the copy. */
export function buildMutant(name: string, directory: string): string {
  const root = join(directory, "mutant");
  // Omit the bundle, so that the CLI loads the patched modules. Package symlinks are relative and stay inside the copy.
  const filter = (path: string): boolean =>
    !/(\/dist\/package|\/src|\.ts|\.map)$/.test(relative(repository, path));
  for (const folder of ["packages", "jepsen-lite"]) {
    cpSync(join(repository, folder), join(root, folder), { recursive: true, verbatimSymlinks: true, filter });
  }
  symlinkSync(join(repository, "node_modules"), join(root, "node_modules"));
  for (const [file, find, replace] of (mutants[name] as Mutant).patches) {
    const path = join(root, "packages", file);
    const parts = readFileSync(path, "utf8").split(find);
    if (parts.length !== 2) {
      throw new Error(`Mutant ${name} is out of date: "${find}" must occur once in ${file}.`);
    }
    writeFileSync(path, parts.join(replace));
  }
  return root;
}
