/**
 * One user cannot take more than its share of a limit.
 * See also `test/node/processes/sharedLimits.alone.full.test.ts`.
 */

import { QuorateError, Scheduler, type WorkQueue } from "@quorate/base";
import { defaultServerLimits } from "@quorate/kv";
import {
  hashState,
  quotaWarning,
  restoreContent,
  storeUsage,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import { asPrincipal, type Command, type CommandResult, type Origin } from "@quorate/protocol";
import { beforeEach, describe, expect, it } from "vitest";
import { type Account, Accounts } from "../../../packages/kv/src/server/access/accounts.ts";
import { UnsentResponses } from "../../../packages/kv/src/server/connections/unsentResponses.ts";
import { noticeWith } from "../../harness/notices.ts";
import { acquireOf } from "../../harness/real/hostileUser.ts";
import { settle } from "../../transport/harness.ts";
import { execute, Fixture, inSession, put } from "./fixture.ts";

const quotaBytes = 1_048_576;
let fixture: Fixture;

beforeEach(() => {
  fixture = new Fixture();
  fixture.addRoleAndUser("other", "write", "app/");
  fixture.commit({ kind: "setLimits", limits: { quotaBytes } });
});

function run(user: string, command: Command, origin?: Origin): CommandResult {
  const principal = { user, via: "token", id: fixture.ids.get(user) ?? 0 } as const;
  return fixture.node.commit(asPrincipal(execute(command, origin).proposal, principal)).result;
}

/** Returns a function that runs commands in a new session, and never acknowledges their responses. */
function sessionOf(user: string): (command: Command) => CommandResult {
  const { session } = run(user, { kind: "openSession", ttlMs: 60_000 }) as { session: number };
  let sequence = 0;
  return (command) => run(user, command, { kind: "session", session, sequence: ++sequence, ackedBelow: 1 });
}

/** Returns how often `attempt` has the result `kind`, and its first other result. */
function repeat(kind: string, attempt: (count: number) => CommandResult): [number, CommandResult] {
  for (let count = 0; ; count += 1) {
    const result = attempt(count);
    if (result.kind !== kind) return [count, result];
  }
}

function heldBy(user: string): Record<string, number> {
  const held = storeUsage(fixture.host.store).map(({ name, users }) => [
    name,
    users.get(fixture.ids.get(user) ?? 0),
  ]);
  return Object.fromEntries(held.filter(([, amount]) => amount !== undefined));
}

const putOf = (key: string, bytes: number): Command => ({ ...put(key), value: new Uint8Array(bytes) });
const get: Command = {
  kind: "transaction",
  compares: [],
  onSuccess: [{ kind: "get", key: "app/k" }],
  onFailure: [],
};

describe("in a full store", () => {
  const record = (n: number, bytes = 40_000): Command => putOf(`quorate/schedule/app/${n}`, bytes);
  beforeEach(() => {
    fixture.addRoleAndUser("hostile", "write", "app/");
    fixture.commit(putOf("filler", quotaBytes - 100));
  });

  it("a user has a quarter of the headroom for records, and regains what it deletes", () => {
    for (const key of ["app/k", "quorate/once/app/k", "quorate/checkpoint/app/k"]) {
      expect(run("hostile", putOf(key, 100)).kind).toBe("quotaExceeded");
    }
    expect(repeat("put", (n) => run("hostile", record(n)))).toMatchObject([26, { kind: "quotaExceeded" }]);
    expect(run("other", record(100)).kind).toBe("put");
    expect(run("other", record(0, 0)).kind).toBe("put");
    expect(run("hostile", record(101)).kind).toBe("quotaExceeded");
    expect(run("hostile", record(1, 0)).kind).toBe("put");
    expect(run("hostile", record(101)).kind).toBe("put");
  });

  it("the history of schedules leaves room for groups", () => {
    expect(repeat("put", (n) => run("other", putOf(`quorate/run/app/${n}`, 40_000)))[0]).toBe(13);
    expect(run("other", putOf("quorate/group/app/g#a#1", 40_000)).kind).toBe("put");
  });

  it("the headroom is bounded for all callers, and returns when the store has room", () => {
    const fill = (from: number) =>
      repeat("put", (n) => fixture.node.commit(execute(record(from + n)).proposal).result)[0];
    expect(fill(1_000)).toBe(104);
    expect(run("other", putOf("quorate/group/app/g#a#1", 40_000)).kind).toBe("quotaExceeded");
    fixture.commit({ kind: "setLimits", limits: { quotaBytes: 8 * quotaBytes } });
    expect(run("other", record(1_000, 0)).kind).toBe("put");
    fixture.commit({ kind: "setLimits", limits: { quotaBytes: 65_536 } });
    expect(fill(2_000)).toBe(104);
  });
});

describe("in the store", () => {
  it("a user has a quarter of the sessions, and its etcd leases leave room for the session that revokes them", async () => {
    const open = { kind: "openSession", ttlMs: 60_000 } as const;
    const [aliased] = repeat("sessionOpened", (n) =>
      run("reader", { ...open, kind: "openAliasedSession", alias: BigInt(n + 1) }),
    );
    const [plain, refusal] = repeat("sessionOpened", () => run("reader", open));
    expect([aliased, plain]).toEqual([24_936, 64]);
    expect(refusal).toMatchObject({ reason: expect.stringContaining("share of 25000 sessions") });
    expect(run("other", open).kind).toBe("sessionOpened");
    fixture.commit({ kind: "grantRole", name: "reader", role: "admin" });
    expect(run("reader", open).kind).toBe("sessionOpened");
    await settle();
    fixture.commit({ kind: "removeUser", name: "reader" });
    await expect.poll(() => heldBy("reader"), { timeout: 20_000 }).toEqual({});
    expect(fixture.node.proposed.length).toBeGreaterThan(40);
    expect([heldBy("reader"), fixture.host.store.sessions.size, fixture.host.store.aliases.size]).toEqual([
      {},
      2,
      0,
    ]);
  });

  it("stored responses make only their own user wait, even if its reserves exceed the total", () => {
    run("admin", putOf("app/k", 100_000));
    const hostile = sessionOf("reader");
    expect(repeat("transacted", () => hostile(get))).toEqual([21, { kind: "responsesFull" }]);
    run("admin", putOf("app/k", 300));
    while (fixture.host.store.responseBytes < 8 * 1_048_576) sessionOf("reader")(get);
    run("admin", putOf("app/k", 1_000));
    expect([sessionOf("reader")(get).kind, sessionOf("other")(get).kind]).toEqual([
      "responsesFull",
      "transacted",
    ]);
  });

  it("only an administrator learns which queues fill the store, also from a restored snapshot", () => {
    const body = { value: new Uint8Array(250_000), format: "bytes", maxMessages: 9 } as const;
    for (const name of ["secret", "secret", "other"]) run("admin", { kind: "sendMessage", name, ...body });
    run("admin", { ...putOf("quorate/once/app/a", 100_000), ttlMs: 1_000 } as Command);
    const largestFor = (user: string) => {
      const result = run(user, putOf("app/k", 300_000));
      return result.kind === "quotaExceeded" && result.largest.map(({ kind, queue }) => queue || kind);
    };
    expect(largestFor("admin")).toEqual(["secret", "other", "once"]);
    expect(largestFor("writer")).toEqual(["messages", "once"]);
    const { store } = fixture.host;
    const restoration = restoreContent();
    for (const chunk of writeContent(viewOf(store))) restoration.add(chunk);
    expect(quotaWarning(restoration.finish())).toEqual(quotaWarning(store) ?? "a warning");
  });

  it("a user that fills the store with keys, messages and leases leaves room for others", () => {
    const [, refusal] = repeat("put", (n) => run("writer", putOf(`app/${n}`, 1_000)));
    expect(refusal.kind).toBe("quotaExceeded");
    expect(fixture.host.store.bytes / quotaBytes).toBeCloseTo(13 / 16, 2);
    const body = { value: new Uint8Array(1_000), format: "bytes" } as const;
    const send: Command = { kind: "sendMessage", name: "app/q", ...body, maxMessages: 9 };
    expect(run("writer", send).kind).toBe("quotaExceeded");
    const hostile = sessionOf("writer");
    expect(repeat("leaseGranted", (n) => hostile(acquireOf([`app/${n}`], 1_000)))[1].kind).toBe(
      "quotaExceeded",
    );
    expect(run("other", putOf("app/other", 50_000)).kind).toBe("put");
    expect(sessionOf("other")(acquireOf(["app/lock"])).kind).toBe("leaseGranted");
  });

  it("a user is not charged for keys that others have deleted since", () => {
    const [count] = repeat("put", (n) => run("writer", putOf(`app/${n}`, 1_000)));
    for (let n = 0; n < 100; n += 1) {
      run("other", { kind: "delete", key: `app/${n}`, condition: { kind: "none" } });
    }
    expect(heldBy("writer")).toEqual({ sessions: 1 });
    expect(repeat("put", (n) => run("writer", putOf(`app/${count + n}`, 1_000)))[0]).toBe(100);
  });

  it("a user cannot take the whole reserve for leases from a full store", () => {
    repeat("put", (n) => run("admin", putOf(`app/${n}`, 1_000)));
    const hostile = sessionOf("writer");
    expect(repeat("leaseGranted", (n) => hostile(acquireOf([`app/${n}`], 1_000)))[0]).toBe(12);
    expect(sessionOf("other")(acquireOf(["app/lock"], 1_000)).kind).toBe("leaseGranted");
  });

  it("a lock delay counts for the user that started it, and all accounts survive a snapshot", () => {
    repeat("put", (n) => run("writer", putOf(`app/${n}`, 1_000)));
    const hostile = sessionOf("writer");
    const [delays, refusal] = repeat("leaseDone", (n) => {
      const result = hostile({ ...acquireOf([`app/${n}`.padEnd(500)]), lockDelayMs: 60_000 });
      if (result.kind !== "leaseGranted") return result;
      return hostile({ kind: "loseLease", lease: { name: `app/${n}`.padEnd(500), term: result.term } });
    });
    expect([delays, refusal.kind]).toEqual([104, "quotaExceeded"]);
    sessionOf("other")(acquireOf(["app/lock"]));
    expect(run("writer", putOf("quorate/group/app/g", 70_000)).kind).toBe("put");
    const { store } = fixture.host;
    const restoration = restoreContent();
    for (const chunk of writeContent(viewOf(store))) restoration.add(chunk);
    const restored = restoration.finish();
    expect([restored.accounts, hashState(restored)]).toEqual([store.accounts, hashState(store)]);
    expect(Object.keys(heldBy("writer"))).toEqual(Object.keys(store.accounts));
  });

  it("removing a user keeps its leases and attached keys until they expire or are closed by force", async () => {
    const { store } = fixture.host;
    const holder = inSession(fixture.session);
    run("writer", acquireOf(["app/lock"]), holder);
    sessionOf("writer")({ ...put("app/attached"), attached: true });
    sessionOf("writer")(put("app/plain"));
    // An earlier leader removed the user, and the first attempt of the next leader fails.
    fixture.node.startTerm(2, false);
    fixture.commit({ kind: "removeUser", name: "writer" });
    fixture.node.onPropose = () => Promise.reject(new QuorateError("OVERLOADED", "The log is full."));
    fixture.node.startTerm(3, true);
    await settle();
    expect(store.responseBytes).toBeGreaterThan(0);
    fixture.node.onPropose = () => undefined;
    await fixture.clock.pass(200);
    await settle();
    expect(heldBy("writer")).toEqual({ sessions: 2, leases: 1, leaseBytes: 264 });
    expect([store.pairs.size, store.responseBytes]).toEqual([2, 0]);
    expect(run("admin", acquireOf(["app/lock"]), holder).kind).toBe("alreadyAcknowledged");
    expect(sessionOf("other")(acquireOf(["app/lock"])).kind).toBe("leaseUnavailable");
    run("admin", { kind: "forceCloseSession", session: fixture.session });
    expect(sessionOf("other")(acquireOf(["app/lock"])).kind).toBe("leaseGranted");
    expect(heldBy("writer")).toEqual({ sessions: 1 });
  });
});

describe("on a node", () => {
  const accountsOf = (limits = defaultServerLimits): [Account, Account, Account] => {
    const { store } = fixture.host;
    const accounts = new Accounts(store, limits);
    const [writer, other] = ["writer", "other"].map((name) =>
      accounts.of(store.access.users.get(name) as never),
    );
    return [writer as Account, other as Account, accounts.node];
  };

  it("long ranges count as several watches, and the status names the user before it reaches its share", async () => {
    const warnings = async (): Promise<unknown> => {
      const [response] = await fixture.send("monitor", { kind: "status" });
      return (
        response?.kind === "status" &&
        response.status.warnings.filter(({ message }) => message.includes("share"))
      );
    };
    const wire = fixture.connect("reader");
    const from = "app/".padEnd(4_000, "k");
    const watch = async (count: number): Promise<void> => {
      for (let n = 0; n < count; n += 1) wire.watch({ range: { from, to: `${from}z` }, from: 1_000 });
      await settle();
    };
    await watch(819);
    expect(await warnings()).toEqual([]);
    await watch(1);
    expect(await warnings()).toEqual([noticeWith("LIMIT_NEAR", '"reader" holds 26240 watches')]);
    await watch(205);
    expect(wire.codes().filter((code) => code !== "watching")).toEqual(["OVERLOADED"]);
    wire.hangUp();
    await settle();
    expect(await warnings()).toEqual([]);
  });

  it("the many watches of one user delay neither the events nor the progress reports of another", async () => {
    const range = { from: "app/", to: "app0" };
    const hostile = fixture.connect("reader");
    const other = fixture.connect("other");
    for (let n = 0; n < 2_000; n += 1) hostile.watch({ range, filter: "deletes" });
    const last = hostile.watch({ range: { from: "app/last", to: "app/m" } });
    other.watch({ range: { from: "app/last", to: "app/m" } });
    await settle();
    for (let n = 0; n < 500; n += 1) fixture.commit(put("app/busy"));
    fixture.commit(put("app/last"));
    await fixture.clock.pass(1_000);
    while (!other.codes().includes("watchProgress")) await new Promise(setImmediate);
    expect(other.codes()).toEqual(["watching", "changed", "watchProgress"]);
    const reported = hostile.of(0).map((body) => body.kind === "watchProgress" && body.revision < 501);
    expect([hostile.of(last).length, reported.includes(false)]).toEqual([1, false]);
    await expect.poll(() => hostile.of(last).at(-1)?.kind, { timeout: 20_000 }).toBe("changed");
  });

  it("the reserved keep-alives of many connections are bounded", async () => {
    fixture.node.readIndex = () => new Promise(() => {});
    const keepAlives = Array.from(
      { length: 128 },
      () => ({ kind: "keepAlive", session: fixture.session }) as const,
    );
    const wires = Array.from({ length: 130 }, () => fixture.connect("writer"));
    for (const wire of wires) wire.request(...keepAlives);
    await expect.poll(() => wires.flatMap((wire) => wire.codes())).toContain("OVERLOADED");
    const { accounts } = fixture.server.access;
    expect(accounts.node.total("keepAliveBytes")).toBeLessThan(defaultServerLimits.maxKeepAliveBytes / 3);
  });

  it("a user's unsent responses pause only that user, which is also disconnected first", () => {
    const limits = { ...defaultServerLimits, maxUnsentBytes: 1_000_000 };
    const [hostile, other, node] = accountsOf(limits);
    const unsent = new UnsentResponses(fixture.clock, limits, node);
    const disconnected: unknown[] = [];
    const track = (account: Account, bytes: number): void =>
      unsent.track({ account, disconnect: () => disconnected.push(account.user) }, bytes);
    for (let n = 0; n < 9; n += 1) track(hostile, 100_000);
    expect([hostile, other].map((account) => unsent.hasRoom(0, 50_000, account))).toEqual([false, true]);
    track(other, 200_000);
    expect(disconnected).toEqual(["writer"]);
  });

  it("many connections of a user get the processor time of one, and one place in the queue for large frames", async () => {
    const [hostile, other] = accountsOf();
    const scheduler = new Scheduler({ nowMs: () => 0, defer: setImmediate }, (error) =>
      expect.unreachable(String(error)),
    );
    const queueOf = (account: Account): WorkQueue => scheduler.queue("client", undefined, () => account);
    const slots = Array.from({ length: 20 }, () => hostile.largeFrames.acquire(1, queueOf(hostile)));
    expect([slots.filter(Boolean).length, other.largeFrames.acquire(1, queueOf(other))]).toEqual([4, true]);

    const steps: unknown[] = [];
    scheduler.queue("client").add(() => {
      for (const account of [...Array(99).fill(hostile), other]) {
        queueOf(account).repeat(() => steps.push(account.user) < 1_000);
      }
    });
    await settle();
    expect(steps.slice(0, 1_000).filter((user) => user === "other")).toHaveLength(500);
  });
});
