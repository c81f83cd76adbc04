/** Three nodes in virtual time, which a test can restart with other releases and other machines. */

import { type QuorateError, silentLogger } from "@quorate/base";
import type { AnyMachineDefinition, Cluster } from "@quorate/client";
import { createCluster } from "@quorate/client/internal";
import { hashState } from "@quorate/kv/machine";
import { type AssembledNode, assembleNode } from "@quorate/node/internal";
import { type Command, peekCommandKind } from "@quorate/protocol";
import type { NodeId } from "@quorate/raft";
import * as sim from "@quorate/sim";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { loadMachines } from "../../../packages/node/src/hosting/runner.ts";
import type { World } from "../../../packages/sim/src/world.ts";
import { nextVersion } from "../../kv/machine/harness/nextVersion.ts";
import { outcomeIn } from "./outcome.ts";

export const initialNodes = ["a", "b", "c"];

export interface Running {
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
  readonly machines?: readonly AnyMachineDefinition[];
  readonly priority?: number;
}

export class Fleet {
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

  async start(
    name: string,
    { isOld = false, seeds, machines = [], priority = 1 }: StartOptions = {},
  ): Promise<Running> {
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
        machines: await loadMachines(machines, silentLogger, process.clock),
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
        raft: { heartbeatMs: 50, electionTimeoutMinMs: 150, electionTimeoutMaxMs: 300, priority },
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
