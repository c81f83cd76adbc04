/** Upgrades a cluster to a test-only cluster version, one node at a time, in virtual time. */

import { hashState } from "@quorate/kv/machine";
import { encodeProposal, latestClusterVersion, peekCommandKind } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { toMessage } from "../harness/notices.ts";
import { Fleet, idleFleet } from "../harness/simulated/fleet.ts";
import { onStage } from "../harness/simulated/stage.ts";
import { useNextVersion } from "../kv/machine/harness/nextVersion.ts";

const pending = { code: "UPGRADE_PENDING", retryable: true, outcome: "none" };
const nextVersion = latestClusterVersion + 1;
const oldRelease = { supportedVersion: 1 };
const newRelease = { supportedVersion: nextVersion };

class Upgrade extends Fleet {
  readonly client = this.world.connect("client", { requestTimeoutMs: 5_000 });
  /** The kind of each applied entry or its command, in log order. It is undefined for an unknown command. */
  readonly kinds: (string | undefined)[] = [];

  /** Returns the commands that the node has applied although the old release lacks them. */
  newKinds(name: string): (string | undefined)[] {
    const applied = this.kinds.slice(0, this.host(name).member?.appliedIndex);
    return applied.filter((kind) => ["raiseVersion", "skipGracePeriod", undefined].includes(kind));
  }

  get versions(): readonly number[] {
    return this.running.map(({ host }) => host.store.version);
  }
}

function upgrade(seed: number, script: (fleet: Upgrade) => Promise<void>): Promise<void> {
  return onStage({ ...idleFleet, seed }, (world, stage) => {
    const fleet = new Upgrade(world, stage);
    stage.cluster.checks.application.onFirst = ({ kind, data }) =>
      fleet.kinds.push(kind === "command" ? peekCommandKind(data) : kind);
    return script(fleet);
  });
}

useNextVersion(nextVersion);

describe("a new cluster", () => {
  it.each([
    [[3, 3, 3], 3],
    [[3, 2, 3], 2],
    [[2, 3, 3], 2],
    [[3, 3, 1], 1],
  ])("of peers that support %j runs its first command at version %i", (supported, version) =>
    upgrade(7, async (fleet) => {
      const first = fleet.client.kv.put("first", 1);
      await Promise.all(
        supported.map((supportedVersion, at) => fleet.start(`${at + 1}`, { supportedVersion })),
      );
      await first;
      await fleet.settled();
      expect(fleet.versions).toEqual([version, version, version]);
      expect(fleet.kinds.find((kind) => kind !== "noop") === "raiseVersion").toBe(version > 1);
    }),
  );

  it("starts at that version even if all nodes crash before the first election, and refuses an old release", () =>
    upgrade(8, async (fleet) => {
      await fleet.start("123", newRelease);
      await fleet.until(() => fleet.running.every(({ raft }) => raft.status().clusterId !== undefined));
      expect(fleet.running.map(({ raft }) => raft.status().lastIndex)).toEqual([0, 0, 0]);
      fleet.kill("123");
      await fleet.start("2", newRelease);
      expect((await fleet.client.status()).version).toBe(nextVersion);
      await fleet.start("1", oldRelease);
      await fleet.until(() =>
        /supports only cluster version 1/.test(fleet.node("n1").node.status().warnings.map(toMessage).join()),
      );
      await fleet.stop("1");
      await fleet.start("3", newRelease);
      expect(await fleet.client.skipGracePeriod()).toBe(false);
      await fleet.settled();
      expect(fleet.versions).toEqual([nextVersion, nextVersion]);
    }));
});

describe("a rolling upgrade", () => {
  it("rejects new commands until every member is upgraded", async () => {
    for (const seed of [1, 2, 3]) {
      await upgrade(seed, async (fleet) => {
        await fleet.start("123", oldRelease);
        for (const [at, name] of fleet.world.nodes.entries()) {
          await fleet.client.kv.put(`before ${name}`, at);
          await expect(fleet.client.skipGracePeriod()).rejects.toMatchObject(pending);
          await fleet.settled();
          expect(fleet.versions).toEqual([1, 1, 1]);
          for (const each of fleet.world.nodes) expect(fleet.newKinds(each)).toEqual([]);
          await fleet.stop(name);
          await expect(fleet.client.skipGracePeriod()).rejects.toMatchObject({
            code: pending.code,
          });
          await fleet.start(name, newRelease);
        }
        await fleet.world.sleep(10_000);
        expect(fleet.versions, "nothing has needed the new version").toEqual([1, 1, 1]);
        expect(await fleet.client.skipGracePeriod()).toBe(false);
        await fleet.settled();
        expect(new Set(fleet.running.map(({ host }) => hashState(host.store))).size).toBe(1);
        expect(fleet.newKinds("n1")).toEqual(["raiseVersion", "skipGracePeriod"]);
      });
    }
  });

  it("completes when the last old member is removed, and then refuses an old release", () =>
    upgrade(4, async (fleet) => {
      await fleet.start("12", newRelease);
      await fleet.start("n3", oldRelease);
      await fleet.lead("n1");
      await expect(fleet.client.skipGracePeriod()).rejects.toMatchObject({
        ...pending,
        message: expect.stringContaining("n3 supports only version 1"),
      });
      await expect(fleet.client.upgrade()).rejects.toMatchObject(pending);
      expect(await fleet.client.status()).toMatchObject({
        version: 1,
        nodes: [nextVersion, nextVersion, 1].map((supportedVersion) => ({ supportedVersion })),
      });
      await fleet.client.members.remove("n3");
      expect(await fleet.client.upgrade()).toBe(nextVersion);
      await fleet.until(() =>
        ["n1", "n2"].every((name) => fleet.node(name).host.store.version === nextVersion),
      );
      expect(await fleet.client.skipGracePeriod()).toBe(false);
      expect(fleet.newKinds("n3")).toEqual([]);
      await fleet.stop("n3");

      await fleet.start("n3", oldRelease);
      await fleet.until(() =>
        /supports only cluster version 1/.test(fleet.node("n3").node.status().warnings.map(toMessage).join()),
      );
      await fleet.stop("n3");
      fleet.wipe("n3");
      await fleet.start("n3", { joins: { votes: true, replaces: undefined } });
      expect(fleet.host("n3").stopReason).toMatch(/^MEMBERSHIP_CHANGE_REJECTED.*\bversion \d/);
      expect(fleet.host("n3").isSpare, "the refusal is not retryable").toBe(true);
      expect((await fleet.client.members.list()).members).toHaveLength(2);
    }));

  it("waits for a member that is down, because it may be rolled back", () =>
    upgrade(5, async (fleet) => {
      await fleet.start("123", oldRelease);
      await fleet.settled();
      await fleet.stop("123");
      await fleet.start("123", newRelease);
      await fleet.settled();
      await fleet.stop("n3");
      await fleet.world.sleep(1_000);
      await expect(fleet.client.skipGracePeriod()).rejects.toMatchObject({
        ...pending,
        message: expect.stringContaining("n3 is not connected"),
      });
      await fleet.world.sleep(5_000);
      expect(fleet.versions).toEqual([1, 1]);
      await fleet.start("n3", newRelease);
      await fleet.settled();
      expect(await fleet.client.upgrade()).toBe(nextVersion);
      await fleet.until(() => fleet.versions.every((version) => version === nextVersion));
    }));

  it("to an unsupported version stops the node at every start", () =>
    upgrade(6, async (fleet) => {
      await fleet.start("123", newRelease);
      await fleet.settled();
      const { raft } = fleet.node(fleet.world.leader!);
      const leaderTerm = raft.status().term;
      const later = encodeProposal({
        origin: { kind: "anonymous" },
        command: { kind: "raiseVersion", leaderTerm, version: nextVersion + 1, release: "3.0.0" },
      });
      raft.propose(later).catch(() => {});
      const refusal = new RegExp(
        `^UNSUPPORTED_VERSION.*has cluster version ${nextVersion + 1}.*Use Quorate 3.0.0`,
      );
      // The last node may never learn that the entry is committed, because it has no quorum.
      const reasons = (): string[] => fleet.hosts("123").flatMap(({ stopReason }) => stopReason ?? []);
      await fleet.until(() => reasons().length >= 2);
      for (const reason of reasons()) expect(reason).toMatch(refusal);
      for (const name of fleet.world.nodes) await fleet.stop(name);
      await fleet.start("123", newRelease);
      await fleet.until(() => reasons().length >= 2);
      for (const reason of reasons()) expect(reason).toMatch(refusal);
    }));
});
