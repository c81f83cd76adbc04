import {
  applyEntry,
  createStore,
  getLease,
  getPair,
  restoreContent,
  revision,
  type StoreState,
  sessions,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import {
  type DirectoryStore,
  formatNewCluster,
  makeNewCluster,
  type NewCluster,
  type NewClusterOptions,
  readDirectoryStore,
} from "@quorate/node/restore";
import { type Command, type CommandResult, encodeProposal, type Origin } from "@quorate/protocol";
import { asIndex, asTerm, type NodeId, votersOnly } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";
import { acquireCommand } from "../../kv/machine/harness/leaseFixture.ts";

interface OldStore {
  readonly store: StoreState;
  index: number;
  apply(command: Command, origin?: Origin): CommandResult;
}

/**
 * Builds a store with a plain key, a session that holds lease x and has an attached key, and a session that
 * waits for x.
 */
function oldStore(ttlMs: number = 60_000): OldStore {
  const store = createStore();
  const old: OldStore = {
    store,
    index: 0,
    apply(command, origin = { kind: "anonymous" }) {
      old.index += 1;
      const data = encodeProposal({ origin, command });
      return applyEntry(store, { index: old.index, term: 3, kind: "command", data });
    },
  };
  const { apply } = old;
  const write = { format: "text", condition: { kind: "none" } } as const;
  apply({ kind: "put", key: "plain", value: new TextEncoder().encode("kept"), ...write });
  apply({ kind: "openSession", ttlMs });
  const session = old.index;
  const value = new TextEncoder().encode("here");
  apply({ kind: "put", key: "alive", value, ...write, attached: true } as Command, {
    kind: "session",
    session,
    sequence: 1,
    ackedBelow: 1,
  });
  apply(acquireX, { kind: "session", session, sequence: 2, ackedBelow: 1 });
  apply({ kind: "openSession", ttlMs: 5_000 });
  apply(acquireX, { kind: "session", session: old.index, sequence: 1, ackedBelow: 1 });
  return old;
}

const acquireX = acquireCommand(["x"], "");

async function madeOf(
  { store, index }: OldStore,
  skipGracePeriod?: boolean,
  options: Partial<NewClusterOptions> = {},
): Promise<{ made: NewCluster; found: DirectoryStore }> {
  const directory = temporaryDirectory();
  const made = await makeNewCluster(
    {
      store,
      lastIncluded: { index: asIndex(index), term: asTerm(3) },
      clusterId: "c".repeat(32),
      configuration: votersOnly([]),
    },
    {
      ...options,
      directory,
      nodeId: "n" as NodeId,
      address: "ws://127.0.0.1:7101",
      ...(skipGracePeriod === undefined ? {} : { skipGracePeriod }),
    },
  );
  return { made, found: await readDirectoryStore(directory) };
}

describe("a restored cluster", () => {
  it("keeps plain keys, drops sessions and attached keys, and raises the revision", async () => {
    const old = oldStore();
    const { store, index } = old;
    expect([sessions(store).size, getPair(store, "alive")?.version]).toEqual([2, 1]);
    const first = (Date.now() - Date.UTC(2026, 0)) * 100;
    const { made, found } = await madeOf(old);
    expect(made).toMatchObject({ sessionsEnded: 2, member: expect.stringMatching(/^n\./) });
    expect(found.clusterId).toBe(made.clusterId);
    expect(sessions(found.store).size).toBe(0);
    expect(getPair(found.store, "alive")).toBeUndefined();
    expect(getPair(found.store, "plain")?.modRevision).toBe(1);
    expect(revision(found.store)).toBeGreaterThanOrEqual(first);
    expect(found.lastIncluded.index).toBeGreaterThan(index);
    expect(found.lastIncluded.term).toBe(3);
  });

  it.each([
    [2, 1_500, "1500 keys have expired", 2],
    [1, null, "The TTLs of keys continue where they stopped", 1_502],
  ])(
    "counts the age of the data towards TTLs at version %i, and says so",
    async (version, keysExpired, line, left) => {
      const old = oldStore();
      old.apply({ kind: "raiseVersion", leaderTerm: 3, version, release: "0.2.0" });
      const put = {
        kind: "put",
        value: new Uint8Array(),
        format: "text",
        condition: { kind: "none" },
      } as const;
      for (let at = 0; at < 1_500; at += 1) old.apply({ ...put, key: `code/${at}`, ttlMs: 60_000 });
      old.apply({ ...put, key: "lasting", ttlMs: 120_000 });
      const wallMs = version === 2 ? Date.now() - 90_000 : undefined;
      for (const _ of [1, 2]) {
        old.apply({
          kind: "advanceKeyClock",
          leaderTerm: 3,
          clockMs: 5,
          revision: old.store.revision,
          wallMs,
        });
      }
      const { made, found } = await madeOf(old);
      expect([made.keysExpired, found.store.pairs.size]).toEqual([keysExpired, left]);
      expect(formatNewCluster(made).join(" ")).toContain(line);
    },
  );

  it("grants no lease during the restore or for the longest old TTL", async () => {
    const { made, found } = await madeOf(oldStore());
    expect(made).toMatchObject({ graceMs: 60_000, infiniteSessionsEnded: 0 });
    expect(found.store.graceMs).toBe(60_000);
    expect(getLease(found.store, "x")).toMatchObject({ state: "delayed", transitions: 1, waiting: 0 });
    expect(formatNewCluster(made).join(" ")).toContain("The cluster grants no lease until 60 s after");
  });

  it("can skip the grace period, and reports sessions with an infinite TTL", async () => {
    const { made, found } = await madeOf(oldStore(Infinity), true);
    expect(made).toMatchObject({ graceMs: 0, infiniteSessionsEnded: 1 });
    expect(found.store.graceMs).toBe(0);
    expect(getLease(found.store, "x")).toMatchObject({ state: "free", transitions: 1 });
    const reported = formatNewCluster(made).join(" ");
    expect(reported).toContain("1 of the ended sessions had an infinite TTL");
    expect(reported).toContain("The cluster grants leases immediately");
  });

  it("starts at the wall clock, or at minRevision if that is higher", async () => {
    const start = async (options: Partial<NewClusterOptions>) =>
      (await madeOf(oldStore(), true, options)).found.store.revision;
    expect(await start({ now: new Date(Date.UTC(2026, 0) + 50) })).toBe(5_000);
    expect(await start({ now: new Date(Date.UTC(2026, 0) + 60), minRevision: 100 })).toBe(6_000);
    expect(await start({ now: new Date(0), minRevision: 7e15 })).toBe(7e15);
  });

  it.each([undefined, 2])("rejects a clock behind the backup with minRevision %s", async (minRevision) => {
    await expect(madeOf(oldStore(), true, { now: new Date(0), minRevision })).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining("not above the store's revision 3"),
    });
  });

  it("never reuses a term that the old cluster granted before or after the backup", async () => {
    const old = oldStore();
    const saved = restoredFrom(old.store);
    const { found } = await madeOf({ ...old, store: saved }, true);
    let newest = getLease(old.store, "x").term;
    for (let n = 0; n < 100; n += 1) {
      old.apply({ kind: "breakLease", name: "x", afterMs: 0, force: true });
      old.apply({ kind: "openSession", ttlMs: 5_000 });
      old.apply(acquireX, { kind: "session", session: old.index, sequence: 1, ackedBelow: 1 });
      newest = Math.max(newest, getLease(old.store, "x").term);
    }
    expect(newest).toBeGreaterThan(90);
    const renewed: OldStore = oldStore();
    Object.assign(renewed.store, found.store);
    renewed.index = found.lastIncluded.index;
    renewed.apply({ kind: "openSession", ttlMs: 5_000 });
    const session = renewed.index;
    const granted = renewed.apply(acquireX, { kind: "session", session, sequence: 1, ackedBelow: 1 });
    expect(granted).toMatchObject({ kind: "leaseGranted" });
    expect(getLease(renewed.store, "x").term).toBeGreaterThan(newest);
  });
});

function restoredFrom(store: StoreState): StoreState {
  const restoration = restoreContent();
  for (const piece of writeContent(viewOf(store))) restoration.add(piece);
  return restoration.finish();
}

it("an aliased session survives a restore with its keys and a full TTL, and does not extend the grace period", async () => {
  const old = oldStore();
  old.apply({ kind: "openAliasedSession", alias: -7n, ttlMs: 9e12 });
  const session = old.index;
  const op = { kind: "put", key: "lock", value: Uint8Array.of(), format: "bytes", alias: -7n } as const;
  old.apply({ kind: "transaction", compares: [], onSuccess: [op], onFailure: [] });
  old.apply({ kind: "recordIdleTimes", leaderTerm: 3, sessions: [{ session, renewals: 0, idleMs: 9 }] });
  const { made, found } = await madeOf(old);
  expect(made).toMatchObject({ sessionsEnded: 2, graceMs: 60_000 });
  expect(made.lastIncluded.index).toBeGreaterThan(session);
  expect(found.store.sessions.toArray()).toMatchObject([[session, { alias: -7n, idleMs: 0 }]]);
  expect(getPair(found.store, "lock")).toMatchObject({ session, alias: -7n });
});
