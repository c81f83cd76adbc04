/** The parts of isolation that need no thread. `test/node/processes/isolation.alone.full.test.ts` runs real ones. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { QuorateError, silentLogger, systemClock } from "@quorate/base";
import { join } from "@quorate/node";
import { memoryNetwork } from "@quorate/transport";
import { describe, expect, it } from "vitest";
import { DelayMonitor } from "../../packages/node/src/isolation/delayMonitor.ts";
import { Link, type Message } from "../../packages/node/src/isolation/link.ts";

it("rejects an unknown isolation, and options that cannot leave the thread", async () => {
  await expect(join({ id: "a", isolation: "thread" as never })).rejects.toThrow("isolation must be");
  await expect(join({ id: "a", isolation: "worker", network: memoryNetwork() })).rejects.toThrow(
    "network cannot be copied to a worker",
  );
});

describe("a link", () => {
  /** The far side reads only during `read`. */
  function pair(run: () => unknown = () => {}) {
    const unread: Message[] = [];
    const near = new Link<{ run: typeof run }>((batch) => unread.push(...structuredClone(batch)), {});
    const far = new Link((batch) => near.receive(structuredClone(batch)), { run });
    const read = async (): Promise<void> => {
      await nextTurn();
      far.receive(unread.splice(0));
      await nextTurn();
    };
    return { near, far, read };
  }

  it("reports unread bytes and messages until the other side reads", async () => {
    const { near, read } = pair();
    const channel = near.channel(1);
    for (let frame = 0; frame < 5_000; frame += 1) channel.send(new Uint8Array(100));
    await nextTurn();
    expect([channel.bufferedBytes, near.isCongested]).toEqual([500_000 - 65_536, true]);
    await read();
    expect([channel.bufferedBytes, near.isCongested]).toEqual([0, false]);
  });

  it("delivers early frames before the close, without the buffers behind them", async () => {
    const { near, far, read } = pair();
    const [sender, receiver] = [near.channel(1), far.channel(1)];
    sender.send(new Uint8Array(1_000).subarray(5, 8));
    sender.close("UNUSED", "done");
    await read();
    const events: unknown[] = [];
    receiver.open({
      frame: (bytes) => events.push(bytes.buffer.byteLength),
      closed: (...end) => events.push(end),
    });
    await nextTurn();
    expect(events).toEqual([3, ["remote", "done", "UNUSED"]]);
  });

  it("keeps the class, fields and cause of an error", async () => {
    const cause = Object.assign(new Error("full"), { code: "ENOSPC", retry: () => {} });
    const { near, read } = pair(() =>
      Promise.reject(new QuorateError("STORAGE_FAILED", "Failed.", { outcome: "unknown", cause })),
    );
    const [error] = await Promise.all([near.call("run").catch((error: unknown) => error), read()]);
    expect(error).toBeInstanceOf(QuorateError);
    expect(error).toMatchObject({ code: "STORAGE_FAILED", outcome: "unknown", cause: { code: "ENOSPC" } });
  });
});

describe("the delay monitor", () => {
  function started(isShared = true) {
    const logged: string[] = [];
    let nowMs = 0;
    let timer = (): void => {};
    let finishProbe = (): void => {};
    const after = (_: number, fn: () => void) => {
      timer = fn;
      return () => {};
    };
    const monitor = new DelayMonitor(
      { ...systemClock(), nowMs: () => nowMs, after },
      { ...silentLogger, warn: (_, message) => logged.push(message) },
      {
        shared: { eventLoop: isShared, threadPool: isShared },
        thresholdMs: 100,
        probe: (done) => {
          finishProbe = done;
        },
      },
    );
    monitor.start();
    function tick(count: number, { lateMs = 0, isPoolBusy = false } = {}): void {
      for (let index = 0; index < count; index += 1) {
        // After a blocked turn, timers run before the pool's results.
        const finish = finishProbe;
        nowMs += 100 + lateMs;
        timer();
        if (!isPoolBusy) finish();
      }
    }
    return { monitor, logged, tick };
  }

  it("warns once about repeated blocking, does not blame the pool, and recovers", () => {
    const { monitor, logged, tick } = started();
    tick(1, { lateMs: 400 });
    expect(logged).toEqual([]);
    tick(20, { lateMs: 400 });
    expect(logged).toEqual([expect.stringMatching(/400 ms.*"worker"/)]);
    expect(monitor.warnings()).toEqual([{ code: "EVENT_LOOP_DELAYED", message: logged[0] }]);
    tick(600);
    expect(monitor.warnings()).toEqual([]);
  });

  it.each([true, false])(
    "measures a pool that never responds, and warns only if it is shared (%s)",
    (isShared) => {
      const { monitor, logged, tick } = started(isShared);
      tick(15, { isPoolBusy: true });
      expect(monitor.longestMs("threadPool")).toBe(1_000);
      expect(logged).toEqual(isShared ? [expect.stringContaining('"process"')] : []);
    },
  );
});
