import { notice } from "@quorate/base";
import type { NodeId, NodeStatus } from "@quorate/raft";
import { expect, it } from "vitest";
import { Warnings } from "../../../packages/raft/src/node/status.ts";
import { virtualClock } from "../../harness/virtualClock.ts";

it("a node warns from 30 s without a leader until it has one", () => {
  const clock = virtualClock();
  const warnings = new Warnings(clock);
  const codesAfter = (seconds: number, leader?: string): string => {
    for (let second = 0; second < seconds; second += 1) {
      warnings.followLeader({ leader, standing: "voter" } as NodeStatus);
      clock.stall(1_000);
    }
    return warnings.all.map(({ code }) => code).join();
  };
  const codes = [codesAfter(29), codesAfter(1, "a"), codesAfter(29), codesAfter(1), codesAfter(1, "a")];
  expect(codes).toEqual(["", "", "", "NO_LEADER", ""]);
});

it("a node warns of a peer's latest refusal until the refusals end", () => {
  const clock = virtualClock();
  const warnings = new Warnings(clock);
  for (const reason of ["first", "second"]) {
    warnings.refusedBy("b" as NodeId, notice("REFUSED_BY_PEER", reason));
    clock.stall(19_000);
    expect(warnings.all.join()).toBe(`REFUSED_BY_PEER: ${reason}`);
  }
  clock.stall(1_000);
  expect(warnings.all).toEqual([]);
});
