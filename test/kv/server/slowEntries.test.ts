import { createMachineHost } from "@quorate/kv";
import { hashState, type StoreState, viewOf } from "@quorate/kv/machine";
import { asPrincipal, type Command, encodeProposal } from "@quorate/protocol";
import { asIndex, asTerm } from "@quorate/raft";
import { expect, it } from "vitest";
import { inSession, put } from "../access/fixture.ts";
import { acquireCommand } from "../machine/harness/leaseFixture.ts";
import { createLog } from "../machine/harness/log.ts";

const write = { kind: "put", value: new Uint8Array(1), format: "bytes" } as const;
const empty = { kind: "transaction", compares: [], onFailure: [] } as const;
const deleteAll = { kind: "deleteRange", range: { from: "k", to: "l" } } as const;

it.each<Command>([
  { ...empty, onSuccess: [{ ...write, key: "a" }, deleteAll, { ...write, key: "z" }] },
  { kind: "closeAliasedSession", alias: 1n },
  { kind: "closeSession", session: 1 },
  { kind: "expireSessions", leaderTerm: 1, sessions: [{ session: 1, renewals: 0 }] },
])("a $kind of many keys runs in steps, and is invisible until it is applied", (command) => {
  const log = createLog();
  log.run({ kind: "openAliasedSession", ttlMs: 10_000, alias: 1n });
  for (let from = 0; from < 1_000; from += 100) {
    const put = { ...write, alias: 1n, expiry: { ttlMs: 1 } };
    log.run({
      ...empty,
      onSuccess: Array.from({ length: 100 }, (_, n) => ({ ...put, key: `k${from + n}` })),
    });
  }
  log.run({ kind: "addUser", name: "root", roles: ["admin"], hashes: [] });
  const principal = { user: "root", via: "certificate", id: log.entries.length } as const;
  const proposal = encodeProposal({ origin: { kind: "anonymous" }, command });
  const { machine, store } = createMachineHost();
  const entryOf = (data: Uint8Array, at: number) =>
    ({ index: asIndex(at + 1), term: asTerm(1), kind: "command", data }) as const;
  for (const [at, { data }] of log.entries.entries()) machine.apply(entryOf(data, at));
  const data = command.kind === "expireSessions" ? proposal : asPrincipal(proposal, principal);
  const entry = entryOf(data, log.entries.length);
  const before = hashState(store);
  const preparation = machine.prepare?.(entry);
  const views: StoreState[] = [];
  while (preparation?.next().done === false) views.push(viewOf(store));
  expect(views.length).toBeGreaterThan(3);
  expect(machine.apply(entry)).toEqual(log.run(command));
  expect(store.pairs.count(deleteAll.range)).toBe(0);
  expect([store.revision, hashState(store)]).toEqual([11, hashState(log.state)]);
  expect(new Set(views.map(hashState))).toEqual(new Set([before]));
});

it("a forced break runs in steps if it ends a session with many keys", () => {
  const { machine } = createMachineHost();
  let index = 0;
  const entryOf = (command: Command) => {
    const origin = index === 0 ? { kind: "anonymous" as const } : inSession(1, index);
    return {
      index: asIndex(++index),
      term: asTerm(1),
      kind: "command",
      data: encodeProposal({ origin, command }),
    } as const;
  };
  machine.apply(entryOf({ kind: "openSession", ttlMs: Infinity }));
  machine.apply(entryOf(acquireCommand(["x"], "a")));
  for (let n = 0; n < 1_000; n += 1) machine.apply(entryOf({ ...put(`k${n}`), attached: true }));
  expect(
    machine.prepare?.(entryOf({ kind: "breakLease", name: "x", force: true, afterMs: 0 })),
  ).toBeDefined();
});
