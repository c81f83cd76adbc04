import { beginGrace } from "@quorate/kv/machine";
import { asPrincipal, type Command, encodeProposal } from "@quorate/protocol";
import { expire, TestSession } from "./leaseFixture.ts";
import { anonymous, createLog, type Log, put, remove } from "./log.ts";
import { nextVersion } from "./nextVersion.ts";

/** Returns a log whose store has records in every snapshot section. */
export function fullStore(): Log {
  const log = createLog(nextVersion);
  for (const command of [put("a", "1"), put("a", "2"), put("b", "3"), remove("b")]) log.run(command);
  log.run({ kind: "setLimits", limits: { historyRevisions: 50 } });
  log.run({ kind: "compact", revision: 2 });
  log.run({ kind: "publishEtcdUrl", node: "n", url: "http://n" });
  log.run({ kind: "addRole", name: "r", permissions: [{ prefix: "", access: "write" }] });
  log.run({ kind: "addUser", name: "u", roles: ["r"], hashes: ["h".repeat(32)] });
  const principal = { user: "u", via: "token", id: log.entries.length } as const;
  const open = encodeProposal({ origin: anonymous, command: { kind: "openSession", ttlMs: 9 } });
  log.append(asPrincipal(open, principal));
  log.state.accounts.keyBytes.set(principal.id, 8);
  log.state.accounts.headroomBytes.set(0, 7);
  addLeases(log);
  addQueue(log);
  log.run({ kind: "openAliasedSession", alias: -5n, ttlMs: 70 });
  const aliased = { ...put("e", "6"), alias: -5n };
  log.run({ kind: "transaction", compares: [], onSuccess: [aliased], onFailure: [] } as Command);
  log.run({ ...put("t", "5"), ttlMs: 60 } as Command);
  log.run({ kind: "advanceKeyClock", leaderTerm: 1, clockMs: 7, revision: log.state.revision });
  const data = Uint8Array.of(0x31);
  for (const _ of [1, 2]) log.run({ kind: "machineCommand", name: "m", version: 1, maxResultBytes: 9, data });
  log.run({ kind: "machineImage", leaderTerm: 1, name: "m", offset: 257, bytes: 1, pieceOffset: 0, data });
  beginGrace(log.state, 20_000);
  log.run({ kind: "raiseVersion", leaderTerm: 1, version: nextVersion, release: "1.2.3" });
  const addUser = { kind: "addUser", name: "again", roles: [], hashes: [] } as const;
  log.run(addUser);
  log.append(
    encodeProposal({ origin: anonymous, command: { kind: "removeUser", name: "again" }, timeMs: 9 }),
  );
  log.run(addUser);
  return log;
}

function addQueue(log: Log): void {
  const name = "q";
  const send = {
    kind: "sendMessage",
    name,
    value: Uint8Array.of(7),
    format: "bytes",
    maxMessages: 9,
  } as const;
  const limits = {
    max: 1,
    visibilityTimeoutMs: 100,
    maxAttempts: 2,
    maxCrashes: 6,
    crashDelaysMs: [0],
    retentionMs: 5,
  };
  log.run({ ...send, orderingKey: "k" });
  log.run({ ...send, orderingKey: "k", delayMs: 50 });
  new TestSession(log).run({ kind: "receiveMessages", name, ...limits, holder: "h" });
  log.run({ kind: "pauseQueue", name, isPaused: true });
}

function addLeases(log: Log): void {
  const holder = new TestSession(log);
  const waiter = new TestSession(log);
  const expired = new TestSession(log);
  holder.run({ ...put("c", "4"), attached: true } as Command);
  holder.acquire("x");
  waiter.acquire(["x", "w"], { priority: 1, preempt: true });
  for (const session of [holder, waiter]) session.acquire("s", { capacity: 2 });
  log.run({ kind: "breakLease", name: "s", force: false, afterMs: 30 });
  expired.acquire("y", { lockDelayMs: 500 });
  const term = log.state.revision;
  expire(log, expired);
  const timers = [{ what: "endDelay", name: "y", term, remainingMs: 9 }] as const;
  log.run({ kind: "recordTimers", leaderTerm: 1, timers });
}
