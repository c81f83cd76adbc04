/** Records the fixtures of the current cluster version, before its first release. */
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { type AppliedEntry, applyEntry, createStore, finish } from "@quorate/kv/machine";
import { encodeBatch, encodeProposal, latestClusterVersion, peekCommandKind } from "@quorate/protocol";
import { simulate } from "@quorate/sim";
import fc from "fast-check";
import { hashMachineState, saveState } from "../../packages/node/src/machineCode/savedState.ts";
import { saveStoreSnapshot } from "../../packages/node/src/restore/index.ts";
import { ReferenceStore } from "../../packages/sim-cluster/src/workloads/referenceStore.ts";
import { longHistories } from "../kv/machine/harness/histories.ts";
import { longLeaseHistories } from "../kv/machine/harness/leaseHistories.ts";
import { anonymous, createLog, put, remove } from "../kv/machine/harness/log.ts";
import { everyKind, readData, startApplication, writeData } from "./application.ts";
import { commandExamples } from "./examples.ts";
import {
  bytesOf,
  type FrozenLog,
  grammarOf,
  hexOf,
  linesOf,
  outcomeOf,
  recordFiles,
  removeLockFiles,
  replicatedLimits,
  snapshotOf,
} from "./frozen.ts";

type Log = readonly AppliedEntry[];

export const version = String(latestClusterVersion);

export async function freezeVersion(folder: string): Promise<void> {
  for (const file of recordFiles) cpSync(join(import.meta.dirname, "testdata", file), join(folder, file));
  const expected = {
    ...(await freezeApplication(folder)),
    machine: {
      saved: hexOf(finish(saveState(everyKind()))),
      hash: finish(hashMachineState(everyKind())).hash,
    },
    limits: replicatedLimits(),
    grammar: linesOf(folder, "commands.txt").map((line) => grammarOf(bytesOf(line), latestClusterVersion)),
  };
  writeFileSync(join(folder, "expected.json"), `${JSON.stringify(expected, undefined, 2)}\n`);
  const sampled = [
    ...fc.sample(longHistories, { seed: 1, numRuns: 40 }),
    ...fc.sample(longLeaseHistories, { seed: 1, numRuns: 150 }),
  ];
  const logs = [
    exampleLog(),
    ...sampled.map(({ entries }) => entries),
    ...withNewResults(await simulatedLogs()),
  ];
  writeFileSync(join(folder, "logs.json.gz"), gzipSync(JSON.stringify(logs.map(freezeLog)), { level: 9 }));
  console.log(
    `Froze version ${latestClusterVersion} with ${logs.flat().length} entries in ${logs.length} logs.`,
  );
}

async function freezeApplication(folder: string): Promise<object> {
  const directory = join(folder, "directory");
  const writer = await startApplication(directory);
  const records = await writeData(writer).finally(() => writer.close());
  const reader = await startApplication(directory);
  const data = await readData(reader);
  await saveStoreSnapshot(await reader.snapshot(), join(folder, "backup"));
  await reader.close();
  removeLockFiles(directory);
  return { records, data };
}

/** Has every kind of command, with and without a session. */
function exampleLog(): Log {
  const log = createLog();
  log.run({ kind: "raiseVersion", leaderTerm: 1, version: latestClusterVersion, release: "1.2.3" });
  log.append(
    encodeBatch(
      [put("k", "v"), remove("k")].map((command) => encodeProposal({ origin: anonymous, command })),
    ),
  );
  for (const command of commandExamples) {
    log.runIn({ session: log.openSession(), sequence: 1, ackedBelow: 1 }, command);
    log.run(command);
  }
  return log.entries;
}

async function simulatedLogs(): Promise<Log[]> {
  const logs = new Map<ReferenceStore, AppliedEntry[]>();
  const { apply } = ReferenceStore.prototype;
  ReferenceStore.prototype.apply = function (entry, result) {
    if (!logs.has(this)) logs.set(this, []);
    if (entry.kind === "command") logs.get(this)?.push(entry);
    return apply.call(this, entry, result);
  };
  for (let seed = 1; seed <= 30; seed += 1) {
    await simulate({ seed, nodes: 3, layer: "store", durationMs: 4_000 });
  }
  return [...logs.values()];
}

/** Keeps the logs in which a command has a kind of result that it has in no earlier log. */
function withNewResults(logs: readonly Log[]): Log[] {
  const seen = new Set<string>();
  return logs.filter((log) => {
    const state = createStore();
    const before = seen.size;
    for (const entry of log) seen.add(`${peekCommandKind(entry.data)} ${applyEntry(state, entry).kind}`);
    return seen.size > before;
  });
}

function freezeLog(log: Log): FrozenLog {
  const state = createStore();
  return {
    entries: log.map((entry) => [entry.index, entry.term, hexOf([entry.data]), ...outcomeOf(state, entry)]),
    snapshot: snapshotOf(state),
  };
}
