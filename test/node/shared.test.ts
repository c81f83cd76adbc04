import { symlinkSync } from "node:fs";
import { setImmediate as nextTurn } from "node:timers/promises";
import { deferred, QuorateError, whenAborted } from "@quorate/base";
import { type Cluster, connect, type JoinOptions, join, type SharedCluster, shared } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { until } from "../harness/real/waiting.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

const unreachable = { endpoints: ["ws://127.0.0.1:1"] };
const handle = <C extends Cluster>(made: SharedCluster<C>): SharedCluster<C> => {
  onTestFinished(() => made.close());
  return made;
};

function warnings(): string[] {
  const seen: string[] = [];
  vi.spyOn(process, "emitWarning").mockImplementation((message) => void seen.push(String(message)));
  return seen;
}

afterEach(() => {
  vi.restoreAllMocks();
});

describe("a shared cluster", () => {
  it("starts once, on first use, for all handles and all copies of the module", async () => {
    const path = "../../packages/client/src/shared.ts?copy";
    const copy: { shared: typeof shared } = await import(path);
    expect(copy.shared).not.toBe(shared);
    const start = vi.fn(join);
    const handles = [shared, copy.shared].map((each) => handle(each("main", start, { id: "a" })));
    expect(start).not.toHaveBeenCalled();
    const [first, second] = await Promise.all(handles.map((each) => each.get()));
    expect(first).toBe(second);
    expect(start).toHaveBeenCalledOnce();
  });

  it("does not remember a failed start or its options", async () => {
    await expect(shared("main", connect, { endpoints: [] }).get()).rejects.toThrow("endpoints");
    await expect(shared("main", () => 5 as never, {}).get()).rejects.toThrow("must return a cluster");
    await handle(shared("main", connect, unreachable)).get();
  });

  it("names changed options without their values, and keeps running", async () => {
    const start = (_: object) => connect(unreachable);
    const options = { secret: "one", env: { QUORATE_ID: "a" } };
    const cluster = await handle(shared("main", start, options)).get();
    await expect(shared("main", start, { secret: "two", env: {} }).get()).rejects.toThrow(
      /^Cannot change secret, QUORATE_ID while the shared cluster "main" is running. Restart/,
    );
    const same = { ...options, logger: console, env: { QUORATE_ID: "a", OTHER: "b" } };
    expect(await shared("main", start, same).get()).toBe(cluster);
  });

  it.each(["handle", "cluster"])("stays closed after the %s closes, but frees its name", async (which) => {
    const options = { id: "a", dataDir: temporaryDirectory(), directoryWaitMs: 0 };
    const first = shared("main", join, options);
    const cluster = await first.get();
    await cluster.kv.put("key", 1);
    void (which === "handle" ? first : cluster).close();
    await expect(first.get()).rejects.toMatchObject({ code: "CLOSED" });
    const second = await handle(shared("main", join, options)).get();
    expect((await second.kv.get("key"))?.value).toBe(1);
  });

  it("ends only the wait of an aborted call, and closes a cluster that is still starting", async () => {
    const started = deferred<Cluster>();
    const main = shared("main", () => started.promise, {});
    await expect(main.get({ timeoutMs: 1 } as never)).rejects.toThrow(
      "Unknown option timeoutMs for shared.get()",
    );
    const stop = new AbortController();
    const aborted = main.get({ signal: stop.signal });
    const waiting = main.get();
    stop.abort();
    await expect(aborted).rejects.toMatchObject({ code: "ABORTED" });
    const closing = main.close();
    started.resolve(connect(unreachable));
    await expect(waiting).rejects.toMatchObject({ code: "CLOSED" });
    await closing;
    await expect((await started.promise).kv.get("key")).rejects.toMatchObject({ code: "CLOSED" });
  });

  it("reports a node that stops, and then starts it and its work again", async () => {
    const seen = warnings();
    const crashes = [deferred(), deferred()];
    const closed = crashes.map(({ promise }) => promise);
    const main = handle(
      shared("main", () => ({ ...connect(unreachable), node: { closed: closed.shift() } }), {}),
    );
    const clusters: Cluster[] = [];
    main.register("job", (cluster, _signal) => void clusters.push(cluster));
    const first = await main.get();
    crashes[0]?.reject(new QuorateError("NODE_CRASHED", "It crashed."));
    await until("a warning", () => seen.length > 0);
    expect(seen).toEqual([expect.stringContaining("the next get() starts it again: It crashed.")]);
    const second = await main.get();
    await first.close();
    await until("the work restarts", () => clusters.length === 2);
    expect(clusters[1]).toBe(second);
    expect(await main.get()).not.toBe(first);
  });
});

describe("registered work", () => {
  it("replaces a schedule and a leader of the same name", async () => {
    const seen = warnings();
    const main = handle(shared("main", join, { id: "a" }));
    const leaders = new Set<number>();
    for (const version of [1, 2]) {
      main.register("job", (cluster) => cluster.schedule("job", "0 0 1 1 *", () => version));
      main.register("leader", (cluster, signal) =>
        cluster.election("leader").lead(
          async ({ signal: stop }) => {
            leaders.add(version);
            await new Promise((resolve) => stop.addEventListener("abort", resolve));
            leaders.delete(version);
          },
          { signal },
        ),
      );
      const job = (await main.get()).schedule("job");
      await until("the new job runs", async () => (await job.trigger({ wait: true })).result === version);
      await until("the new leader leads", () => [...leaders].join() === String(version));
      expect((await job.info())?.standbys).toBe(0);
    }
    expect(seen).toEqual([]);
  });

  it.each(["handle closes", "cluster closes", "node stops"])("stops if the %s", async (event) => {
    warnings();
    const crash = deferred();
    const main = handle(
      shared("main", () => ({ ...connect(unreachable), node: { closed: crash.promise } }), {}),
    );
    const closed = vi.fn();
    const aborted = vi.fn();
    main.register("object", () => ({ close: closed }));
    main.register("loop", (_cluster, signal) => whenAborted(signal).then(aborted));
    const cluster = await main.get();
    await nextTurn();
    if (event === "node stops") crash.reject(new QuorateError("NODE_CRASHED", "It crashed."));
    else await (event === "handle closes" ? main : cluster).close();
    await nextTurn();
    expect([closed.mock.calls.length, aborted.mock.calls.length]).toEqual([1, 1]);
  });

  it("is reported if it fails, cannot be stopped or does not stop, and is never duplicated", async () => {
    const seen = warnings();
    const main = handle(shared("main", connect, unreachable));
    const stuck = deferred();
    main.register("failing", () => Promise.reject(new Error("Oops.")));
    main.register("careless", () => {});
    main.register("stuck", (_cluster, _signal) => stuck.promise);
    await main.get();
    using timers = vi.spyOn(globalThis, "setTimeout");
    await nextTurn();
    const skipped = vi.fn();
    const latest = vi.fn(() => ({ close() {} }));
    main.register("stuck", skipped);
    main.register("stuck", latest);
    await nextTurn();
    for (const [expire, , ...given] of timers.mock.calls) expire(...given);
    expect(seen.toSorted()).toEqual(
      [/"careless".* cannot be replaced/, /"failing".* failed: Oops/, /"stuck".* has not stopped/].map(
        (each) => expect.stringMatching(each),
      ),
    );
    expect(latest).not.toHaveBeenCalled();
    stuck.resolve();
    await nextTurn();
    expect([skipped.mock.calls.length, latest.mock.calls.length]).toEqual([0, 1]);
  });
});

describe("a second join() in one process", () => {
  it("fails without waiting and names shared(), unless the first node is closing", async () => {
    const dataDir = temporaryDirectory();
    const link = `${temporaryDirectory()}/link`;
    symlinkSync(dataDir, link);
    const listen = `ws://127.0.0.1:${await freePortBlock(1)}`;
    const options: JoinOptions = { id: "a", dataDir, listen, directoryWaitMs: 3_600_000 };
    const starting = join(options);
    const refused = (code: string) => ({ code, message: expect.stringContaining('shared("main", join') });
    await expect(join(options)).rejects.toMatchObject(refused("IN_USE"));
    const first = await starting;
    await expect(join({ ...options, dataDir: link })).rejects.toMatchObject(refused("IN_USE"));
    await expect(join({ id: "b", memory: true, listen })).rejects.toMatchObject(refused("IN_USE"));
    void first.close();
    await (await join(options)).close();
  });
});
