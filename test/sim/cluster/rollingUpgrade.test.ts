/** Upgrades a cluster to a test-only state machine version, one node at a time, in virtual time. */

import { type Command, encodeProposal } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { nextVersion, useNextVersion } from "../../kv/machine/harness/nextVersion.ts";
import { Fleet, initialNodes, type Running } from "../harness/fleet.ts";

const pending = { code: "UPGRADE_PENDING", retryable: true, outcome: "none" };

const newKinds: readonly (Command["kind"] | undefined)[] = [
  "raiseVersion",
  "skipGracePeriod",

  undefined,
];

useNextVersion();

describe("a rolling upgrade", () => {
  it("rejects new commands until every member is upgraded", async () => {
    for (const seed of [1, 2, 3]) {
      const fleet = new Fleet(seed);
      await Promise.all(initialNodes.map((name) => fleet.start(name, { isOld: true })));
      for (const [at, name] of initialNodes.entries()) {
        await fleet.outcome(fleet.client.kv.put(`before ${name}`, at));
        await expect(fleet.outcome(fleet.client.lease.skipGracePeriod())).rejects.toMatchObject(pending);
        await fleet.settled();
        expect(fleet.versions).toEqual([1, 1, 1]);
        for (const { kinds } of fleet.running.values()) {
          expect(kinds.filter((kind) => newKinds.includes(kind))).toEqual([]);
        }
        await fleet.stop(name);
        // A stopped member still counts with its last reported version.
        await expect(fleet.outcome(fleet.client.lease.skipGracePeriod())).rejects.toMatchObject({
          code: pending.code,
        });
        await fleet.start(name);
      }
      await fleet.until("the version is raised", () =>
        fleet.versions.every((version) => version === nextVersion),
      );
      expect(await fleet.outcome(fleet.client.lease.skipGracePeriod())).toBe(false);
      await fleet.settled();
      expect(fleet.hashes.size).toBe(1);
      const [newest] = fleet.running.values();
      expect(newest?.kinds.filter((kind) => newKinds.includes(kind))).toEqual([
        "raiseVersion",
        "skipGracePeriod",
      ]);
    }
  });

  it("completes when the last old member is removed, and then refuses an old release", async () => {
    const fleet = new Fleet(4);
    const [, , c] = await Promise.all(initialNodes.map((name) => fleet.start(name, { isOld: name === "c" })));
    await fleet.lead("a");
    await expect(fleet.outcome(fleet.client.lease.skipGracePeriod())).rejects.toMatchObject({
      ...pending,
      message: expect.stringContaining("c supports version 1"),
    });
    const { nodes } = await fleet.outcome(fleet.client.status());
    const reported = nodes.flatMap(({ warnings }) => warnings);
    expect(reported.join(" ")).toContain("Some members support only an older state machine version: c (1)");
    await fleet.outcome(fleet.client.members.remove("c"));
    await fleet.until("the version is raised", () =>
      ["a", "b"].every((name) => fleet.running.get(name)?.node.host.store.version === nextVersion),
    );
    expect(await fleet.outcome(fleet.client.lease.skipGracePeriod())).toBe(false);
    expect(c?.kinds.filter((kind) => newKinds.includes(kind))).toEqual([]);
    await fleet.stop("c");

    const restarted = await fleet.start("c", { isOld: true });
    await fleet.until("the node reports the refusal", () =>
      restarted.node.raft
        .status()
        .warnings.some((each) => each.includes("supports only version 1 of the state machine")),
    );
    await fleet.stop("c");
    fleet.wipe("c");
    await expect(fleet.start("c", { isOld: true, seeds: ["a", "b"] })).rejects.toMatchObject({
      code: "MEMBERSHIP_CHANGE_REJECTED",
      retryable: false,
      message: expect.stringContaining("Start it with a newer release"),
    });
    expect((await fleet.outcome(fleet.client.members.list())).members).toHaveLength(2);
  });

  it("waits for a member whose version is unknown", async () => {
    const fleet = new Fleet(5);
    await Promise.all(initialNodes.map((name) => fleet.start(name, { isOld: true })));
    await fleet.settled();
    for (const name of initialNodes) await fleet.stop(name);
    await fleet.start("a");
    await fleet.start("b");
    await expect(fleet.outcome(fleet.client.lease.skipGracePeriod())).rejects.toMatchObject({
      ...pending,
      message: expect.stringContaining("c has not reported its version"),
    });
    await fleet.run(5_000);
    expect(fleet.versions).toEqual([1, 1]);
    await fleet.start("c");
    await fleet.until("the version is raised", () =>
      fleet.versions.every((version) => version === nextVersion),
    );
  });

  it("to an unsupported version stops the node at every start", async () => {
    const fleet = new Fleet(6);
    await Promise.all(initialNodes.map((name) => fleet.start(name)));
    await fleet.settled();
    const leader = [...fleet.running.values()].find(({ node }) => node.raft.status().role === "leader");
    const leaderTerm = leader?.node.raft.status().term ?? 0;
    const later = encodeProposal({
      origin: { kind: "anonymous" },
      command: { kind: "raiseVersion", leaderTerm, version: nextVersion + 1 },
    });
    leader?.node.raft.propose(later).catch(() => {});
    const refusal = {
      code: "UNSUPPORTED_VERSION",
      message: expect.stringContaining(`has state machine version ${nextVersion + 1}`),
    };
    // The last node may never learn that the entry is committed, because it has no quorum.
    const haveStopped = (): Running[] =>
      [...fleet.running.values()].filter((each) => each.stopped !== undefined);
    await fleet.until("a majority has stopped", () => haveStopped().length >= 2);
    for (const { stopped } of haveStopped()) expect(stopped).toMatchObject(refusal);
    for (const name of initialNodes) await fleet.stop(name);
    for (const name of initialNodes) await fleet.start(name);
    await fleet.until("a majority has stopped again", () => haveStopped().length >= 2);
    for (const { stopped } of haveStopped()) expect(stopped).toMatchObject(refusal);
  });
});
