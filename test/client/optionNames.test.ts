import { type Cluster, connect } from "@quorate/client";
import { clientOptions } from "@quorate/client/internal";
import { describe, expect, it } from "vitest";
import { joinOptions, nodeOptions } from "../../packages/node/src/options.ts";

/** The endpoint is unreachable. Options are validated before anything is sent. */
function opened() {
  return connect({ endpoints: ["ws://127.0.0.1:1"], requestTimeoutMs: 50 });
}

/** Bypasses type checks, as a JavaScript caller would. */
type Loose = Record<string, (...given: readonly unknown[]) => unknown>;

function looseLock(cluster: Cluster): (...given: readonly unknown[]) => unknown {
  return cluster.lock as never;
}

async function refusalOf(call: () => unknown): Promise<string> {
  try {
    await call();
  } catch (error) {
    return `${(error as { code: string }).code}: ${(error as Error).message}`;
  }
  return "nothing was refused";
}

it("the API has at most 110 option names", () => {
  const sets = [...Object.values(clientOptions), ...Object.values(nodeOptions), joinOptions];
  const names = new Set(sets.flatMap(({ entries }) => Object.keys(entries)));
  expect(names.size, "Reuse a name that has the same meaning, or remove an option").toBeLessThanOrEqual(110);
});

describe("an unknown option", () => {
  it.each([
    ["election.lead", { ttlMs: 5 }, "pass it to cluster.election()"],
    ["election.lead", { holder: "a" }, "pass it to cluster.election()"],
    ["election.campaign", { rejoin: false }, "pass it to election.lead()"],
    ["lock.acquire", { exitOnLossMs: 5 }, "pass it to lock.run()"],
    ["lock.acquire", { delayMs: 5 }, "use lockDelayMs instead"],
    ["lock.acquire", { timeout: 5 }, "the closest match is timeoutMs"],
    ["kv.get", { ifRevision: 5 }, "pass it to kv.put()"],
    ["kv.get", { requestTimeoutMs: 5 }, "pass it to connect()"],
    ["kv.get", { priority: 5 }, "valid options are signal, timeoutMs, consistency, revision"],
    ["kv.get", { nonsense: 5 }, "valid options are signal, timeoutMs, consistency, revision"],
  ])("of %s, such as %j, is rejected with a hint", async (call, options, place) => {
    await using cluster = opened();
    const [subject, method] = call.split(".") as [string, string];
    const subjects: Readonly<Record<string, unknown>> = {
      election: cluster.election("x"),
      lock: cluster.lock("x"),
      kv: cluster.kv,
    };
    const target = subjects[subject] as Loose;
    const before = subject === "kv" ? ["key"] : method === "lead" ? [() => {}] : [];
    const name = Object.keys(options)[0];
    expect(await refusalOf(() => target[method]?.(...before, options))).toBe(
      `INVALID_ARGUMENT: Unknown option ${name} for ${call}(): ${place}.`,
    );
  });

  it("makes synchronous calls throw", () => {
    const cluster = opened();
    const election = (): unknown => cluster.election("x", { rejoin: false } as never);
    expect(election).toThrow(
      /Unknown option rejoin for cluster.election\(\): pass it to election.lead\(\)\./,
    );
    const lock = (): unknown => looseLock(cluster)("x", { ttlMs: 5 });
    expect(lock).toThrow(/Unknown option ttlMs for cluster.lock\(\): pass it to lock.acquire\(\)\./);
    const connecting = (): unknown => connect({ endpoints: [], ttlMs: 5 } as never);
    expect(connecting).toThrow(/Unknown option ttlMs for connect\(\): use sessionTtlMs instead\./);
  });

  it("is ignored if it is undefined", async () => {
    await using cluster = opened();
    expect(looseLock(cluster)("x", { ttlMs: undefined })).toBeDefined();
    expect(looseLock(cluster)("x", undefined)).toBeDefined();
  });

  it.each([
    [5_000, "a number"],
    [null, "null"],
    [["x"], "an array"],
  ])("is reported as a type error if the options argument is %j", async (options, what) => {
    await using cluster = opened();
    expect(await refusalOf(() => cluster.lock("x").acquire(options as never))).toBe(
      `INVALID_ARGUMENT: The options of lock.acquire() must be an object, but got ${what}.`,
    );
  });
});

/** The arguments that precede the options of each call. */
const calls: Readonly<Record<string, readonly unknown[]>> = {
  "kv.get": ["k"],
  "kv.put": ["k", 1],
  "kv.putSequential": ["k", 1],
  "kv.increment": ["k"],
  "kv.delete": ["k"],
  "kv.list": [""],
  "kv.pages": [""],
  "kv.update": ["k", () => 1],
  "kv.cache": [""],
  "kv.count": [""],
  "kv.deleteRange": ["k"],
  "kv.watch": ["k"],
  "kv.limit": [{}],
  "kv.compact": [1],
  "kv.raiseRevision": [1],
  "cluster.election": ["x"],
  "election.lead": [() => {}],
  "election.campaign": [],
  "election.candidates": [],
  "election.leader": [],
  "election.watch": [],
  "election.proclaim": [1],
  "election.resign": [],
  "cluster.lock": ["x"],
  "lock.acquire": [],
  "lock.tryAcquire": [],
  "lock.run": [() => {}],
  "cluster.readWriteLock": ["x"],
  "cluster.semaphore": ["x"],
  "semaphore.acquire": [],
  "semaphore.tryAcquire": [],
  "semaphore.run": [() => {}],
  "cluster.shards": ["x"],
  "shards.run": [() => {}],
  "shards.close": [],
  "shards.setKeys": [[]],
  "shards.status": [],
  "shards.remove": [],
  "cluster.once": ["x", () => 1],
  "cluster.lease.acquire": ["x"],
  "cluster.lease.tryAcquire": ["x"],
  "cluster.lease.get": ["x"],
  "cluster.lease.list": [],
  "cluster.lease.candidates": ["x"],
  "cluster.lease.verify": ["x:exclusive:1"],
  "cluster.lease.history": ["x"],
  "cluster.lease.watch": ["x"],
  "cluster.lease.break": ["x"],
  "cluster.lease.skipGracePeriod": [],
  "cluster.lease.requestHandover": ["x"],
  "cluster.schedule": ["x", "* * * * *", () => {}],
  "schedule.info": [],
  "schedule.history": [],
  "schedule.trigger": [],
  "schedule.pause": [],
  "schedule.resume": [],
  "schedule.cancel": ["x"],
  "schedule.close": [],
  "schedule.remove": [],
  "group.join": [],
  "group.members": [],
  "group.watch": [],
  "barrier.set": [],
  "barrier.remove": [],
  "barrier.isSet": [],
  "barrier.wait": [],
  "cluster.doubleBarrier": ["x"],
  "doubleBarrier.enter": [],
  "cluster.queue": ["x"],
  "queue.send": [1],
  "queue.process": [() => {}],
  "queue.close": [],
  "worker.close": [],
  "queue.receive": [],
  "queue.tryReceive": [],
  "queue.receiveMany": [1],
  "queue.cancel": ["1"],
  "queue.pause": [],
  "queue.resume": [],
  "queue.stats": [],
  "queue.peek": ["dead"],
  "queue.redrive": [],
  "queue.purge": ["dead"],
  "members.list": [],
  "members.promote": ["a"],
  "members.demote": ["a"],
  "members.remove": ["a"],
  "members.move": ["a", "ws://127.0.0.1:1"],
  "members.setTargetVoters": [3],
  "members.change": [[]],
  "sessions.list": [],
  "sessions.close": [1],
  "users.list": [],
  "users.add": ["a"],
  "users.remove": ["a"],
  "users.grant": ["a", "all"],
  "users.revoke": ["a", "all"],
  "users.rotate": ["a"],
  "users.revokeToken": ["a", "all"],
  "roles.list": [],
  "roles.add": ["a"],
  "roles.remove": ["a"],
  "roles.grant": ["a"],
  "roles.revoke": ["a", "all"],
  "cluster.close": [],
  "cluster.status": [],
  "cluster.health": [],
  "cluster.snapshot": [],
  "cluster.upgrade": [],
  "cluster.transferLeadership": [],
};

/** These calls need a running cluster, so the kv tests cover them. */
const held = /^(cache|lease|machine|message|participant|registration|run|shared|txn|watch)\./;

describe("every client call", () => {
  it("that accepts options is covered here or in the kv tests", () => {
    const untried = Object.keys(clientOptions).filter((call) => !held.test(call) && call !== "connect");
    expect(untried).toEqual(Object.keys(calls));
  });

  it.each(Object.entries(calls))("rejects an unknown option: %s", async (call, before) => {
    await using cluster = opened();
    const path = call.replace(/^cluster\./, "").split(".");
    const roots: Readonly<Record<string, unknown>> = {
      ...cluster,
      ...(path.length > 1 && !call.startsWith("cluster.")
        ? {
            schedule: cluster.schedule("x", "@yearly", () => {}),
            group: cluster.group("x"),
            barrier: cluster.barrier("x"),
            doubleBarrier: cluster.doubleBarrier("x", { parties: 2 }),
            election: cluster.election("x"),
            semaphore: cluster.semaphore("x", { capacity: 1 }),
            shards: cluster.shards("x"),
            queue: cluster.queue("x"),
            worker: path[0] === "worker" && cluster.queue("idle").process(() => {}),
            lock: cluster.lock("x"),
          }
        : {}),
    };
    const owner = path.length > 1 ? roots[path[0] as string] : roots;
    const hint = /^cluster\.(lock|readWriteLock)$/.test(call)
      ? "it accepts no options"
      : "valid options are ";
    const act = (owner as Loose)[path.at(-1) as string] as Loose[string];
    expect(await refusalOf(() => act?.(...before, { strangeOption: 5 }))).toMatch(
      `INVALID_ARGUMENT: Unknown option strangeOption for ${call}(): ${hint}`,
    );
  });
});

describe("an unknown property of an argument", () => {
  it.each<[string, (cluster: Cluster) => unknown, string]>([
    [
      "a limit",
      ({ kv }) => kv.limit({ quotaByte: 5 } as never),
      "Unknown option quotaByte for the limits of kv.limit(): the closest match is quotaBytes.",
    ],
    [
      "a condition of an operation",
      ({ kv }) =>
        kv
          .txn()
          .then({ put: "k", value: 1, ifRevision: 7 } as never)
          .commit(),
      "Unknown option ifRevision for a put in a transaction: pass conditions to if().",
    ],
    [
      "a part of an operation",
      ({ kv }) =>
        kv
          .txn()
          .then({ list: { prefix: "k" }, limits: 7 } as never)
          .commit(),
      "Unknown option limits for a list in a transaction: the closest match is limit.",
    ],
    [
      "a part of a compare",
      ({ kv }) =>
        kv
          .txn()
          .if({ key: "k", version: 0, modRevison: 7 } as never)
          .commit(),
      "Unknown option modRevison for a compare: the closest match is modRevision.",
    ],
    [
      "a bound of keys",
      ({ kv }) => kv.list({ prefix: "k", until: "l" } as never),
      "Unknown option until for a key set: valid options are key, prefix, from, to.",
    ],
  ])("is rejected: %s", async (_what, call, message) => {
    await using cluster = opened();
    expect(await refusalOf(() => call(cluster))).toBe(`INVALID_ARGUMENT: ${message}`);
  });
});
