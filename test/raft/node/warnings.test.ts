import type { LocalStatus, NodeId } from "@quorate/raft";
import { expect, it } from "vitest";
import { RecentWarnings } from "../../../packages/raft/src/node/recentWarnings.ts";
import { virtualClock } from "../../harness/virtualClock.ts";

it("a node warns from 30 s without a leader until it has one", () => {
  const clock = virtualClock();
  const warnings = new RecentWarnings(clock);
  const codesAfter = (seconds: number, leader?: string): string => {
    for (let second = 0; second < seconds; second += 1) {
      warnings.followLeader({ leader, standing: "voter" } as LocalStatus);
      clock.stall(1_000);
    }
    return warnings.all.map(({ code }) => code).join();
  };
  const codes = [codesAfter(29), codesAfter(1, "a"), codesAfter(29), codesAfter(1), codesAfter(1, "a")];
  expect(codes).toEqual(["", "", "", "NO_LEADER", ""]);
});

it("a node warns of a peer's latest refusal until the refusals end", () => {
  const clock = virtualClock();
  const warnings = new RecentWarnings(clock);
  for (const reason of ["first", "second"]) {
    const refusal = { code: "REFUSED_BY_PEER", peer: "b" as NodeId, reason, change: undefined } as const;
    warnings.refusedBy(refusal);
    clock.stall(19_000);
    expect(warnings.all).toEqual([refusal]);
  }
  clock.stall(1_000);
  expect(warnings.all).toEqual([]);
});
