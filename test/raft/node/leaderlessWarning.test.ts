import { silentLogger } from "@quorate/base";
import type { NodeStatus } from "@quorate/raft";
import { expect, it } from "vitest";
import { LeaderlessWarning } from "../../../packages/raft/src/node/leaderlessWarning.ts";
import { virtualClock } from "../../harness/virtualClock.ts";

it("a node warns once for each period of 30 s without a leader, and says when that period ends", () => {
  const clock = virtualClock();
  const levels: string[] = [];
  const logger = { ...silentLogger, info: () => levels.push("info"), warn: () => levels.push("warn") };
  let leader: string | undefined;
  const status = () => ({ leader, standing: "voter", warnings: [] }) as unknown as NodeStatus;
  const warning = new LeaderlessWarning(clock, logger, status);
  const levelsOfOutage = (seconds: number): string[] => {
    for (let second = 0; second <= seconds; second += 1) {
      leader = second === seconds ? "a" : undefined;
      warning.update();
      clock.stall(1_000);
    }
    return levels.splice(0);
  };
  expect([29, 29, 30, 600].map(levelsOfOutage)).toEqual([[], [], ["warn", "info"], ["warn", "info"]]);
  expect(clock.timers).toBe(0);
});
