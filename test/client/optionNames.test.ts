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

it("the API has at most 114 option names", () => {
  const sets = [...Object.values(clientOptions), ...Object.values(nodeOptions), joinOptions];
  const names = new Set(sets.flatMap(({ entries }) => Object.keys(entries)));
  expect(names.size, "Reuse a name that has the same meaning, or remove an option").toBeLessThanOrEqual(114);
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

describe("an unknown property of an argument", () => {
  it.each<[string, (cluster: Cluster) => unknown, string]>([
    [
      "a limit",
      (cluster) => cluster.setLimits({ quotaByte: 5 } as never),
      "Unknown option quotaByte for the limits of cluster.setLimits(): the closest match is quotaBytes.",
    ],
    [
      "a condition of an operation",
      ({ kv }) => kv.txn({ then: [{ put: "k", value: 1, ifRevision: 7 } as never] }),
      "Unknown option ifRevision for a put in a transaction: pass conditions in `if`.",
    ],
    [
      "a part of an operation",
      ({ kv }) => kv.txn({ then: [{ list: { prefix: "k" }, limits: 7 } as never] }),
      "Unknown option limits for a list in a transaction: the closest match is limit.",
    ],
    [
      "a part of a compare",
      ({ kv }) => kv.txn({ if: [{ key: "k", version: 0, modRevison: 7 } as never] }),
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
