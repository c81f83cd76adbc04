import { asIndex, type Configuration, votersOnly } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { LocalMembership } from "../../../packages/raft/src/node/joinAndLeave/localMembership.ts";
import { member } from "../../transport/harness.ts";

const [a, b, c] = ["a", "b", "c"].map((name) => ({ id: member(name), address: `ws://${name}:1` }));
const withC = votersOnly([a!, b!, c!]);
const withoutC = votersOnly([a!, b!]);
const jointly: Configuration = { ...withoutC, outgoing: withC.voters };

function followed(bootstrap: Configuration): {
  follow(commitIndex: number, ...configurations: readonly (readonly [number, Configuration])[]): void;
  readonly own: LocalMembership;
} {
  const lifecycle = { kind: "initialized", bootstrap: { clusterId: "0", configuration: bootstrap } } as never;
  const own = new LocalMembership(c!.id, { lifecycle });
  return {
    own,
    follow: (commitIndex, ...configurations) =>
      own.follow({
        commitIndex: asIndex(commitIndex),
        log: {
          configurations: configurations.map(([index, configuration]) => ({
            index: asIndex(index),
            configuration,
          })),
        } as never,
      }),
  };
}

describe("LocalMembership", () => {
  it("reports a removal after it is committed", () => {
    const { follow, own } = followed(withC);
    follow(4, [0, withC]);
    follow(4, [0, withC], [5, jointly]);
    follow(5, [0, withC], [5, jointly], [6, withoutC]);
    expect(own.removedAt).toBeUndefined();
    follow(6, [5, jointly], [6, withoutC]);
    follow(9, [6, withoutC]);
    expect(own.removedAt).toBe(6);
  });

  it("detects the removal of an initial member from a snapshot", () => {
    const { follow, own } = followed(withC);
    follow(20, [20, withoutC]);
    expect(own.removedAt).toBe(20);
  });

  it("reports no removal before the node's addition is committed", () => {
    const { follow, own } = followed(withoutC);
    follow(3, [0, withoutC]);
    // An older leader added the node, and that entry was overwritten.
    follow(3, [0, withoutC], [4, withC]);
    follow(4, [0, withoutC]);
    follow(8, [0, withoutC], [8, withC]);
    expect(own.removedAt).toBeUndefined();
    follow(9, [8, withC], [9, withoutC]);
    expect(own.removedAt).toBe(9);
  });

  it("reports a second removal after the node was added again", () => {
    const { follow, own } = followed(withC);
    follow(6, [6, withoutC]);
    expect(own.removedAt).toBe(6);
    follow(7, [6, withoutC], [7, withC]);
    expect(own.removedAt).toBeUndefined();
    follow(8, [7, withC], [8, withoutC]);
    expect(own.removedAt).toBe(8);
  });
});
