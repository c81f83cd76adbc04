/**
 * The last phase of a run: a cluster is destroyed and replaced at the same addresses while its clients keep running.
 *
 * The Raft invariants hold only within one cluster, so they cannot be checked across a replacement. This phase
 * therefore starts its own nodes and has its own checker. The phase uses the production code for nodes, clients and
 * restores.
 */

import { firstRevision } from "@quorate/kv";
import { restoreContent, viewOf, writeContent } from "@quorate/kv/machine";
import {
  type AssembledNode,
  assembleNode,
  bootstrapFromStore,
  type Predecessor,
  replayStore,
} from "@quorate/node/internal";
import { decodeBatch, peekCommandKind } from "@quorate/protocol";
import { asIndex, type LogStore, type NodeId, votersOnly } from "@quorate/raft";
import { openLog, verifiedChunks } from "@quorate/storage/internal";
import { traceLogger } from "../../cluster/nodeFactory.ts";
import { SimulatedDirectory } from "../../environment/disk/directory.ts";
import { healthyDisk, openDirectory } from "../../environment/disk/stores.ts";
import { addressOf } from "../../environment/network/network.ts";
import type { SimulatedProcess } from "../../environment/process.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import type { World } from "../../environment/world.ts";
import type { ReplacementKind } from "../../faults/fault.ts";
import type { History } from "../../invariants/history.ts";
import { runFor, type Simulation } from "../../setup.ts";
import { type Generation, ReplacementChecker } from "./checker.ts";
import { Survivor } from "./survivor.ts";

const names = ["ra", "rb", "rc"] as NodeId[];
const peers = Object.fromEntries(names.map((name) => [name, addressOf(name)]));
/** The wall clock at virtual time 0. */
const epochMs = 1_800_000_000_000;
/**
 * The time limit for making progress after a replacement. It is long enough for the 15-second grace period to pass, and
 * for each client to reconnect and hold the lease once.
 */
const progressWithinMs = 60_000;

interface Host {
  readonly name: NodeId;
  readonly directory: SimulatedDirectory;
  readonly process: SimulatedProcess;
  node?: AssembledNode;
}

/** Injects the profile's `replacements` in order, and records violations in the simulation's history. */
export async function checkReplacements({ world, history, profile }: Simulation): Promise<void> {
  const { replacements = [] } = profile;
  if (replacements.length === 0) return;
  // Pause the processes from the earlier phases. Pausing adds no events and does not change the recorded state of those
  // processes.
  for (const process of world.processes) process.pause();
  world.trace.tell("replacement phase: new clusters follow, which only the trace shows", "phase");
  const phase = new ReplacementPhase(world, history);
  await phase.replace("wipeCluster");
  for (const kind of replacements) {
    if (history.violations.length > 0) return;
    world.trace.note("##", kind);
    history.probe(`fault ${kind}`);
    await phase.replace(kind);
  }
}

class ReplacementPhase {
  readonly #world: World;
  readonly #history: History;
  readonly #random: DeterministicRandom;
  readonly #checker: ReplacementChecker;
  readonly #clients: readonly Survivor[];
  #hosts: readonly Host[] = [];
  #generation: Generation | undefined;
  /**
   * Loads the only backup that this phase takes. Every `restoreBackup` fault uses this backup, so the restored clusters
   * all start at the same log index and reuse the indexes after it.
   */
  #backup: (() => Predecessor) | undefined;

  constructor(world: World, history: History) {
    this.#world = world;
    this.#history = history;
    this.#random = world.random("replacement");
    this.#checker = new ReplacementChecker(history);
    this.#clients = ["s1", "s2", "s3"].map(
      (name) => new Survivor(world, history, this.#checker, name, Object.values(peers)),
    );
  }

  async replace(kind: ReplacementKind): Promise<void> {
    const random = this.#random;
    if (this.#generation !== undefined) await this.#destroy(this.#generation);
    const generation: Generation = {
      number: (this.#generation?.number ?? 0) + 1,
      hasGracePeriod: kind !== "wipeCluster" && random.happens(0.2),
      keepsTermOrder: kind !== "wipeCluster" || random.happens(0.3),
      destroyedMs: Infinity,
    };
    this.#generation = generation;
    this.#create(kind, generation).catch((error: unknown) => this.#stopped(error));
    const lagging = (): string[] =>
      [
        ...this.#clients.filter(({ last }) =>
          [last.write, last.event, last.grant].some((one) => one !== generation),
        ),
        ...this.#hosts.filter(({ node }) => node === undefined || node.host.store.revision === 0),
      ].map(({ name }) => name);
    if (await this.#run(progressWithinMs, () => lagging().length === 0)) this.#backup ??= this.#save();
    else if (this.#history.violations.length === 0) {
      this.#history.fail(
        "liveness",
        `${lagging().join(", ")} made no progress for ${progressWithinMs} ms after ${kind}`,
      );
    }
  }

  #run(durationMs: number, isDone: () => boolean = () => false): Promise<boolean> {
    return runFor({ world: this.#world, history: this.#history }, durationMs, () => {
      this.#checker.checkLeases();
      return isDone();
    });
  }

  #save(): () => Predecessor {
    const { host, raft } = this.#random.pick(this.#hosts.flatMap(({ node }) => node ?? []));
    const chunks = Array.from(writeContent(viewOf(host.store)), (chunk) => chunk.slice());
    const { appliedIndex: index, term, clusterId = "", configuration = votersOnly([]) } = raft.status();
    return () => {
      const restoration = restoreContent();
      for (const chunk of chunks) restoration.add(chunk);
      return { store: restoration.finish(), lastIncluded: { index, term }, clusterId, configuration };
    };
  }

  async #destroy(generation: Generation): Promise<void> {
    const { network, scheduler } = this.#world;
    const random = this.#random;
    // Block the responses to some clients, so that their writes are still pending when the cluster is destroyed. By the
    // time a client reconnects, the new cluster may have given that client's session id to another client.
    for (const client of this.#clients.filter(() => random.happens(0.5))) {
      for (const name of names) network.cut(name, client.name);
      scheduler.schedule(random.between(300, 2_000), undefined, () => {
        for (const name of names) network.heal(name, client.name);
      });
    }
    await this.#run(random.between(1, 300));
    for (const { process } of this.#hosts) {
      process.kill();
      network.processEnded(process, random.happens(0.2));
    }
    generation.destroyedMs = scheduler.nowMs;
    await this.#run(random.between(1, 300));
  }

  async #create(kind: ReplacementKind, generation: Generation): Promise<void> {
    const world = this.#world;
    const previous = this.#hosts;
    const now = new Date(epochMs + world.scheduler.nowMs);
    this.#hosts = names.map((name) => ({
      name,
      directory: new SimulatedDirectory(this.#random),
      process: world.process(name),
    }));
    if (kind === "wipeCluster") {
      const minRevision = generation.keepsTermOrder ? firstRevision(now.getTime(), 0) : 0;
      await Promise.all(this.#hosts.map((host) => this.#start(host, generation, { peers, minRevision })));
      return;
    }
    const from =
      kind === "restoreBackup" ? this.#backup?.() : await this.#replay(this.#random.pick(previous));
    if (from === undefined) throw new Error(`There is no store for ${kind}.`);
    const first = this.#random.pick(this.#hosts);
    const address = addressOf(first.name);
    const log = await this.#open(first);
    await bootstrapFromStore(log, this.#random, from, {
      address,
      now,
      skipGracePeriod: !generation.hasGracePeriod,
    });
    await log.close();
    const seeds = { endpoints: [address], votes: true };
    await Promise.all(
      this.#hosts.map((host) =>
        this.#start(host, generation, host === first ? { peers } : { peers: undefined, seeds }),
      ),
    );
  }

  async #replay(host: Host): Promise<Predecessor | undefined> {
    const log = await this.#open({ ...host, process: this.#world.process("recover") });
    const { lifecycle } = log;
    if (lifecycle.kind !== "initialized") return undefined;
    const { snapshot, lastIncluded, lastIndex } = lifecycle.restored;
    const base = snapshot?.lastIncluded ?? lastIncluded;
    const entries = await log.read(asIndex(base.index + 1), lastIndex, Infinity);
    const content =
      snapshot && verifiedChunks(snapshot, (at, bytes) => log.snapshots.read(snapshot, at, bytes));
    const store = await replayStore(content, [entries]);
    const { index, term } = entries.at(-1) ?? base;
    const { clusterId, configuration } = lifecycle.bootstrap;
    return { store, lastIncluded: { index, term }, clusterId, configuration };
  }

  #open({ name, directory, process }: Host): Promise<LogStore> {
    const { scheduler, trace } = this.#world;
    const stores = openDirectory(
      { scheduler, trace, random: this.#random },
      process,
      directory,
      healthyDisk(0.5),
    );
    return openLog({ ...stores, nodeId: name, random: this.#random });
  }

  async #start(
    host: Host,
    generation: Generation,
    options: Pick<Parameters<typeof assembleNode>[1], "peers" | "seeds" | "minRevision">,
  ): Promise<void> {
    const { name, process } = host;
    host.node = await assembleNode(
      {
        log: await this.#open(host),
        network: this.#world.network.portOf(process, name),
        clock: process.clock,
        random: this.#random,
        logger: traceLogger(this.#world, name),
        wrap: {
          transport: (transport) => transport,
          machine: ({ machine, store }) => ({
            ...machine,
            apply: (entry) => {
              const result = machine.apply(entry);
              const kind = entry.kind === "command" && peekCommandKind(entry.data);
              if (kind) this.#history.probe(`command ${kind}`);
              for (const data of decodeBatch(entry.data) ?? [entry.data]) {
                this.#checker.applied(generation, { ...entry, data }, store);
              }
              return result;
            },
          }),
        },
      },
      {
        ...options,
        id: name,
        listen: addressOf(name),
        raft: { heartbeatMs: 50, electionTimeoutMinMs: 150, electionTimeoutMaxMs: 300 },
        client: { requestTimeoutMs: 2_000, sessionTtlMs: 5_000, session: false },
        pid: generation.number,
      },
    );
    host.node.node.closed.catch((error: unknown) => this.#stopped(error));
  }

  #stopped(error: unknown): void {
    this.#history.fail(
      "no unexpected stop",
      `a node of a replacement cluster failed: ${String(error)}`,
      error,
    );
  }
}
