import { type Notice, notice, silentLogger, type WarningCode } from "@quorate/base";
import { finish } from "@quorate/kv/machine";
import type { AssembledNode } from "@quorate/node/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { NodeMetrics } from "../../packages/node/src/http/metrics.ts";
import { WarningLog } from "../../packages/node/src/status/warningLog.ts";
import { virtualClock } from "../harness/virtualClock.ts";

const codesOf = (warnings: readonly Notice[]): string[] => warnings.map(({ code }) => code);

/** Returns the codes in each place that shows the node's warnings, other than the log. */
async function shownCodes(world: VirtualWorld): Promise<string[][]> {
  const node = world.node("n1") as AssembledNode;
  const metrics = finish(new NodeMetrics({ ...node, clock: world.clockOf("n1") }, node.alarms).text());
  return [
    codesOf((await node.health()).warnings),
    codesOf((await node.status()).nodes.flatMap(({ warnings }) => warnings)),
    codesOf(node.node.status().warnings),
    [...metrics.matchAll(/^quorate_warning\{code="(\w+)"\} 1$/gm)].map(([, code]) => String(code)),
  ];
}

it("a store warns at 80% of its quota in every place, and again when it is full", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const client = world.connect("a");
    const { kv } = client;
    await client.setLimits({ quotaBytes: 100_000 });
    for (const [bytes, codes] of [
      [79_000, []],
      [80_000, ["QUOTA_LOW"]],
      [89_000, ["QUOTA_LOW"]],
      [99_000, ["WRITES_REFUSED", "QUOTA_LOW"]],
      [1, []],
    ] as const) {
      await kv.put("k", new Uint8Array(bytes));
      expect(await shownCodes(world)).toEqual([codes, codes, codes, codes]);
    }
  }));

describe("a node's wall clock", () => {
  it("causes a warning for an hour if it jumps, even if it is corrected at once", () =>
    virtualCluster({ nodes: 1, startsAt: new Date("2030-01-01"), withinMs: 4_000_000 }, async (world) => {
      const warnings = () => world.node("n1").node.status().warnings.join();
      const byMs = Date.parse("2099-01-01") - Date.parse("2030-01-01");
      for (const stepMs of [byMs, -byMs]) {
        world.setWallClock("n1", world.clockOf("n1").wallMs() + stepMs);
        await world.sleep(3_000);
      }
      expect(warnings()).toMatch(/^CLOCK_JUMPED: .* from 2030-01-01\S+ to 2099-01-01/);
      world.suspend("n1", 3_500_000);
      await world.sleep(3_501_000);
      expect(warnings()).toMatch(/^CLOCK_JUMPED/);
      world.suspend("n1", 100_000);
      await world.sleep(101_000);
      expect(warnings()).toBe("");
    }));

  it("causes no warning after a small correction or a pause", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      world.setWallClock("n1", world.clockOf("n1").wallMs() - 9_000);
      world.pause("n1", 60_000);
      await world.sleep(62_000);
      expect(world.node("n1").node.status().warnings).toEqual([]);
    }));
});

describe("the log of warnings", () => {
  function setUp(code: WarningCode) {
    const clock = virtualClock();
    const lines: string[] = [];
    const write = (_: unknown, message: string): void => void lines.push(message);
    const log = new WarningLog(clock, { ...silentLogger, info: write, warn: write });
    /** Returns the lines that are logged while the node has `messages` for `seconds`. */
    const linesOf = (seconds: number, ...messages: readonly string[]): string[] => {
      for (let second = 0; second < seconds; second += 1) {
        clock.stall(1_000);
        log.update(messages.map((message) => notice(code, message)));
      }
      return lines.splice(0);
    };
    return { linesOf };
  }

  it("has each new warning, a reminder every hour, and the end, but no changed figure or short gap", () => {
    const { linesOf } = setUp("LIMIT_NEAR");
    expect(linesOf(1, "80 sessions")).toEqual(["80 sessions"]);
    expect(linesOf(9, "81 sessions")).toEqual([]);
    expect(linesOf(9, "81 sessions", "90 watches")).toEqual(["90 watches"]);
    expect(linesOf(3_600, "82 sessions")).toEqual(["82 sessions"]);
    expect([linesOf(9), linesOf(1, "80 sessions"), linesOf(9)].flat()).toEqual([]);
    expect(linesOf(1)).toEqual(["The warning LIMIT_NEAR has ended."]);
  });

  it("has a risk to the quorum only if it outlasts a restart", () => {
    const { linesOf } = setUp("QUORUM_AT_RISK");
    const counts = [25, 25, 100, 31].map((seconds) => [linesOf(seconds, "risk"), linesOf(10)].flat().length);
    expect(counts).toEqual([0, 0, 2, 2]);
  });
});
