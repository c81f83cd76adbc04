/** Applies random and mutated commands to a replica that replays the log, and to one that keeps restoring snapshots. */
import { createMachineHost, type MachineHost } from "@quorate/kv";
import { defaultThresholds, hashState, type StoreState, sections } from "@quorate/kv/machine";
import {
  asPrincipal,
  type Command,
  type CommandKind,
  decodeProposal,
  encodeProposal,
  latestClusterVersion,
  resultField,
} from "@quorate/protocol";
import { asIndex, asTerm, type Entry } from "@quorate/raft";
import fc from "fast-check";
import { expect, it } from "vitest";
import { traitsOf, writeCost } from "../../../packages/kv/src/server/costs/table.ts";
import { hasFixedSeeds } from "../../harness/settings.ts";
import { anonymous } from "./harness/log.ts";
import { commandKinds, randomProposal, term } from "./harness/randomCommands.ts";

const proposalOf = (command: Command): Uint8Array => encodeProposal({ origin: anonymous, command });

/** A user who may write the prefix "a", a session of that user, and a session with full access. */
const prelude = [
  proposalOf({ kind: "addRole", name: "a", permissions: [{ prefix: "a", access: "write" }] }),
  proposalOf({ kind: "addUser", name: "a", roles: ["a"], hashes: [] }),
  asPrincipal(proposalOf({ kind: "openSession", ttlMs: 5_000 }), { user: "a", via: "certificate", id: 2 }),
  proposalOf({ kind: "openSession", ttlMs: 5_000 }),
  proposalOf({ kind: "raiseVersion", leaderTerm: term, version: latestClusterVersion, release: "1.2.3" }),
];

/** Most other commands have an effect only on what these have created. */
const creating: CommandKind[] = [
  "put",
  "transaction",
  "openSession",
  "acquireLease",
  "sendMessage",
  "receiveMessages",
];

const logs = fc.array(
  fc.record({
    kind: fc.oneof(
      fc.constantFrom(...creating),
      fc.constantFrom(...commandKinds),
      fc.constantFrom(...commandKinds),
    ),
    seed: fc.noShrink(fc.nat()),
    restores: fc.nat(19).map((drawn) => drawn === 19),
  }),
  { maxLength: 400, size: "max" },
);

const smallThresholds = { ...defaultThresholds, maxUnpackedKeys: 2, maxPageKeys: 4, keysPerStep: 1 };

function restored({ machine }: MachineHost): MachineHost {
  const host = createMachineHost(latestClusterVersion, new Map(), smallThresholds);
  const restoration = host.machine.restore();
  for (const chunk of machine.view().chunks()) restoration.add(chunk);
  restoration.finish();
  return host;
}

/** Lists the state without the table of sections, because the hash also misses what a section omits. */
function contentOf(state: StoreState): unknown {
  const { pairs, history, thresholds, machines, ...rest } = state;
  const replacer = (name: string, value: unknown): unknown => {
    if (name === "generation") return undefined;
    if (typeof value === "bigint" || value instanceof Uint8Array) return String(value);
    if (value instanceof Map) return Object.fromEntries(value);
    return (value as { toArray?(): unknown } | null | undefined)?.toArray?.() ?? value;
  };
  // A node that restores between two pieces of an image ignores the image, so only the commands must agree.
  const offsets = [...machines].map(([name, { version, offset }]) => ({ name, version, offset }));
  return JSON.parse(JSON.stringify({ ...rest, offsets, hash: hashState(state) }, replacer));
}

/** The leader makes these estimates for each command before it proposes the command. */
function expectEstimates(store: StoreState, command: Command, bytes: number): void {
  const { weight, responseBytes } = writeCost(store, command, bytes);
  const growth = traitsOf(command.kind).growth(store, command, bytes) ?? 0;
  expect(Number.isFinite(weight + responseBytes + growth)).toBe(true);
}

it("no command makes a replica throw, and one that restores snapshots agrees with one that replays", {
  timeout: 180_000,
}, () => {
  const applied = new Set<string>();
  const filled = new Set<string>();
  const property = fc.property(logs, (steps) => {
    const replaying = createMachineHost();
    let restoring = restored(replaying);
    let index = 0;
    const apply = (data: Uint8Array): void => {
      const decoded = decodeProposal(data);
      if (decoded.kind === "malformed") throw new Error(decoded.reason);
      const { command } = decoded.proposal;
      expectEstimates(replaying.store, command, data.length);
      const entry: Entry = { index: asIndex(++index), term: asTerm(term), kind: "command", data };
      const result = replaying.machine.apply(entry);
      const preparation = restoring.machine.prepare?.(entry);
      while (preparation?.next().done === false) {}
      expect(restoring.machine.apply(entry), command.kind).toEqual(result);
      expect(resultField.validate(result, "result"), command.kind).toBeUndefined();
      if (!["denied", "sessionEnded", "malformed"].includes(result.kind)) applied.add(command.kind);
    };
    const restore = (): void => {
      restoring = restored(restoring);
      expect(contentOf(restoring.store)).toEqual(contentOf(replaying.store));
      for (const [name, { list }] of Object.entries(sections)) {
        if ([...list(restoring.store)].length > 0) filled.add(name);
      }
    };
    for (const data of prelude) apply(data);
    for (const { kind, seed, restores } of steps) {
      const data = randomProposal(replaying.store, kind, seed);
      if (data !== undefined) apply(data);
      if (restores) restore();
    }
    restore();
  });
  // The time limit ends the shrinking of a long log.
  const limit = { interruptAfterTimeLimit: 150_000, markInterruptAsFailure: true };
  fc.assert(property, { numRuns: 40, unbiased: true, ...limit });
  if (!hasFixedSeeds) return;
  expect(commandKinds.filter((kind) => !applied.has(kind))).toEqual([]);
  // These sections need a later cluster version, a nearly full store, or an image whose pieces fit together.
  for (const name of ["version", "keyAccounts", "headroomAccounts", "machineImages"]) filled.add(name);
  expect(Object.keys(sections).filter((name) => !filled.has(name))).toEqual([]);
});
