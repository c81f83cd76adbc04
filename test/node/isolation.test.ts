/** The parts of isolation that need no thread. `test/node/processes/isolation.alone.full.test.ts` runs real ones. */

import { setImmediate as nextTurn } from "node:timers/promises";
import { type Clock, QuorateError } from "@quorate/base";
import { join } from "@quorate/node";
import { warningOf } from "@quorate/protocol";
import { memoryNetwork } from "@quorate/transport";
import { describe, expect, it } from "vitest";
import { DelayMonitor, type DelayOptions } from "../../packages/node/src/isolation/delayMonitor.ts";
import { Link, type Message } from "../../packages/node/src/isolation/link.ts";
import { withPorts } from "../harness/internals.ts";
import { virtualClock } from "../harness/virtualClock.ts";

it("rejects an unknown isolation, and options that cannot leave the thread", async () => {
  await expect(join({ id: "a", isolation: "thread" as never })).rejects.toThrow("isolation must be");
  await expect(
    join({ id: "a", isolation: "worker", ...withPorts({ network: memoryNetwork() }) }),
  ).rejects.toThrow("network cannot be copied to a worker");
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

  it("runs beforePost if it is flushed, and when its congestion ends", async () => {
    const received: unknown[] = [];
    const { near, read } = pair(() => received.push("run"));
    let isDue = false;
    near.beforePost = () => {
      if (!isDue || near.isCongested) return;
      isDue = false;
      near.notify("run");
    };
    near.flush();
    await read();
    expect(received).toEqual([]);
    isDue = true;
    near.flush();
    await read();
    expect(received).toEqual(["run"]);
    const channel = near.channel(1);
    for (let frame = 0; frame < 5_000; frame += 1) channel.send(new Uint8Array(1));
    isDue = true;
    await read();
    await read();
    expect(received).toEqual(["run", "run"]);
  });

  it("delivers early frames before the close, without the buffers behind them", async () => {
    const { near, far, read } = pair();
    const sender = near.channel(1);
    const receiver = far.channel(1);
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
  function started(shared: DelayOptions["shared"]) {
    const clock = virtualClock();
    const state = { firedTimers: 0, isPoolBusy: false };
    const after: Clock["after"] = (delayMs, fn) =>
      clock.after(delayMs, () => {
        state.firedTimers += 1;
        fn();
      });
    const monitor = new DelayMonitor(
      { ...clock, after },
      { shared, thresholdMs: 100, probe: (done) => state.isPoolBusy || clock.after(0, done) },
    );
    monitor.start();
    function pass(durationMs: number): void {
      for (let passedMs = 0; passedMs < durationMs; passedMs += 50) {
        clock.stall(50);
        clock.stall(0);
      }
    }
    return { monitor, clock, state, pass };
  }

  it("warns about repeated blocking, does not blame the pool, and recovers", () => {
    const { monitor, clock, pass } = started({ eventLoop: true, threadPool: true });
    // One pause is not enough for a warning, however many timers it delays.
    for (const delayMs of [150, 200]) monitor.clock.after(delayMs, () => {});
    clock.stall(500);
    expect(monitor.warnings()).toEqual([]);
    for (let n = 0; n < 20; n += 1) clock.stall(500);
    expect(monitor.warnings()).toEqual([warningOf({ code: "EVENT_LOOP_DELAYED", delayMs: 400 })]);
    pass(60_000);
    expect(monitor.warnings()).toEqual([]);
  });

  it.each([true, false])(
    "measures a pool that never responds, and warns only if it is shared (%s)",
    (threadPool) => {
      const { monitor, state, pass } = started({ eventLoop: false, threadPool });
      state.isPoolBusy = true;
      pass(1_500);
      expect(monitor.longestMs("threadPool")).toBe(1_000);
      expect(monitor.warnings()).toEqual(
        threadPool ? [warningOf({ code: "THREAD_POOL_DELAYED", delayMs: 1_000 })] : [],
      );
    },
  );

  it("wakes an event loop that is not shared only for probes, and measures it with the node's timers", () => {
    const { monitor, clock, state, pass } = started({ eventLoop: false, threadPool: true });
    pass(10_000);
    expect(state.firedTimers).toBe(20);
    monitor.clock.after(50, () => {});
    clock.stall(300);
    expect([monitor.longestMs("eventLoop"), monitor.warnings()]).toEqual([250, []]);
  });

  it("leaves no timer if it stops during a probe", () => {
    const { monitor, clock } = started({ eventLoop: true, threadPool: true });
    clock.stall(500);
    monitor.stop();
    clock.stall(0);
    expect(clock.timers).toBe(0);
  });
});
