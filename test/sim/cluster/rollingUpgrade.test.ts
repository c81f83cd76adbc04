/** Upgrades a cluster to a test-only state machine version, one node at a time, in virtual time. */

import type { Cluster } from "@quorate/client";
import { createCluster } from "@quorate/client/internal";
import { type AssembledNode, assembleNode } from "@quorate/kv/internal";
import { hashState } from "@quorate/kv/machine";
import { type Command, encodeProposal, peekCommandKind } from "@quorate/protocol";
import { type NodeId, type QuorateError, silentLogger } from "@quorate/raft";
import type { World } from "@quorate/sim";
import * as sim from "@quorate/sim";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import { nextVersion, useNextVersion } from "../../kv/machine/harness/nextVersion.ts";
import { outcomeIn } from "../harness/outcome.ts";

const initialNodes = ["a", "b", "c"];
const pending = { code: "UPGRADE_PENDING", retryable: true, outcome: "none" };

interface Running {
  readonly node: AssembledNode;
  readonly process: ReturnType<World["process"]>;
  /** The kinds of the commands that the node has applied. */
  readonly kinds: (Command["kind"] | undefined)[];
  /** The error with which the node stopped, if any. */
  stopped: QuorateError | undefined;
}

interface StartOptions {
  /** Supports only version 1. */
  readonly isOld?: boolean;
  /** The nodes through which to join. */
  readonly seeds?: readonly string[];
}

class Fleet {
  readonly running = new Map<string, Running>();
  readonly client: Cluster;
  readonly #simulation: sim.Simulation;
  readonly #directories = new Map<string, ReturnType<typeof newDirectory>>();
  #starts = 0;

  constructor(seed: number) {
    this.#simulation = simulation(seed);
    this.client = this.#connect("client");
  }

  #connect(name: string): Cluster {
    const { world } = this.#simulation;
    const process = world.process(name);
    return createCluster(
      {
        network: world.network.portOf(process, name),
        clock: process.clock,
        random: world.random(name),
        logger: silentLogger,
      },
      {
        endpoints: initialNodes.map((each) => this.#addressOf(each)),
        requestTimeoutMs: 5_000,
        sessionTtlMs: 5_000,
        session: true,
      },
    );
  }

  #addressOf(name: string): string {
    return this.#simulation.cluster.host(name).address;
  }

  /** Advances virtual time until `promise` settles, and returns its result. */
  async outcome<T>(promise: Promise<T>, withinMs = 20_000): Promise<T> {
    return outcomeIn((forMs, isDone) => this.run(forMs, isDone), promise, withinMs);
  }

  async run(forMs: number, isDone?: () => boolean): Promise<boolean> {
    const { world, history } = this.#simulation;
    return sim.runFor({ world, history }, forMs, isDone);
  }

  async until(what: string, condition: () => boolean): Promise<void> {
    if (!condition() && !(await this.run(20_000, condition))) throw new Error(`${what}: not within 20 s`);
  }

  async start(name: string, { isOld = false, seeds }: StartOptions = {}): Promise<Running> {
    const { world } = this.#simulation;
    this.#starts += 1;
    const before = this.#directories.get(name) ?? newDirectory();
    const directory = {
      batches: new MemoryBatchStore(before.batches.contents()),
      slots: new MemorySlotFile(before.slots.contents()),
      snapshots: new MemorySnapshotFiles(before.snapshots.contents()),
    };
    this.#directories.set(name, directory);
    const process = world.process(name);
    const random = world.random(`start ${this.#starts}`);
    const network = world.network.portOf(process, name);
    const kinds: Running["kinds"] = [];
    const address = this.#addressOf(name);
    const starting = assembleNode(
      {
        log: await openLog({ ...directory, nodeId: name as NodeId, random }),
        network,
        clock: process.clock,
        random,
        logger: silentLogger,
        wrap: {
          machine: ({ machine }) => ({
            ...machine,
            apply(entry) {
              if (entry.kind === "command") kinds.push(peekCommandKind(entry.data));
              return machine.apply(entry);
            },
          }),
          transport: (transport) => transport,
        },
      },
      {
        id: name,
        listen: address,
        peers:
          seeds === undefined
            ? Object.fromEntries(initialNodes.map((each) => [each, this.#addressOf(each)]))
            : undefined,
        ...(seeds === undefined
          ? {}
          : { seeds: { endpoints: seeds.map((each) => this.#addressOf(each)), votes: true } }),
        raft: { heartbeatMs: 50, electionTimeoutMinMs: 150, electionTimeoutMaxMs: 300 },
        client: { requestTimeoutMs: 2_000, sessionTtlMs: 5_000, session: false },
        pid: this.#starts,
        machineVersion: isOld ? 1 : nextVersion,
      },
    );
    const running: Running = {
      node: await this.outcome(starting, 40_000),
      process,
      kinds,
      stopped: undefined,
    };
    running.node.node.closed.catch((error: QuorateError) => {
      running.stopped = error;
    });
    this.running.set(name, running);
    return running;
  }

  async stop(name: string): Promise<void> {
    const { node, process } = this.#named(name);
    await this.outcome(node.close());
    process.kill();
    this.#simulation.world.network.processEnded(process, false);
    this.running.delete(name);
  }

  wipe(name: string): void {
    this.#directories.delete(name);
  }

  #named(name: string): Running {
    const running = this.running.get(name);
    if (running === undefined) throw new Error(`${name} is not running`);
    return running;
  }

  /** Waits until there is one leader and all nodes have applied the whole log. */
  async settled(): Promise<void> {
    await this.until("all nodes have applied the log", () => {
      const statuses = [...this.running.values()].map(({ node }) => node.raft.status());
      const newest = Math.max(...statuses.map(({ lastIndex }) => lastIndex));
      const leads = statuses.filter(({ role }) => role === "leader").length === 1;
      return leads && statuses.every(({ appliedIndex }) => appliedIndex === newest);
    });
  }

  async lead(name: string): Promise<void> {
    await this.settled();
    if (this.#named(name).node.raft.status().role === "leader") return;
    await this.outcome(this.client.transferLeadership({ target: name }));
    await this.settled();
  }

  get versions(): readonly number[] {
    return [...this.running.values()].map(({ node }) => node.host.store.version);
  }

  get hashes(): ReadonlySet<string> {
    return new Set([...this.running.values()].map(({ node }) => hashState(node.host.store)));
  }
}

function simulation(seed: number): sim.Simulation {
  return sim.openSimulation({ seed, nodes: 3, layer: "store", profile: sim.healthyProfile });
}

function newDirectory(): {
  readonly batches: MemoryBatchStore;
  readonly slots: MemorySlotFile;
  readonly snapshots: MemorySnapshotFiles;
} {
  return {
    batches: new MemoryBatchStore(),
    slots: new MemorySlotFile(),
    snapshots: new MemorySnapshotFiles(),
  };
}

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
