import { asTerm, memberId, type NodeId, type Role } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { RoleLogger } from "../../../packages/raft/src/node/status/roleLogger.ts";

const leader = memberId("a" as NodeId, "00000000000000aa");

describe("RoleLogger", () => {
  it("logs repeated leaderless rounds once, until the leader or term changes", () => {
    const reported: string[] = [];
    const none = (): void => {};
    const info = (info: unknown): unknown => reported.push(JSON.stringify(info));
    const notes = new RoleLogger({ debug: none, info, warn: none, error: none } as never);
    const change = (role: Role, term: number, led = false): void =>
      notes.changed({ role, term: asTerm(term), leader: led ? leader : undefined });
    const rounds = (term: number): void => {
      for (let round = 0; round < 100; round += 1) {
        change("preCandidate", term);
        change("follower", term);
      }
    };
    change("follower", 1, true);
    rounds(1);
    expect(reported).toHaveLength(3);
    change("follower", 1, true);
    change("follower", 1, true);
    rounds(1);
    expect(reported).toHaveLength(7);
    rounds(2);
    expect(reported).toHaveLength(9);
  });
});
