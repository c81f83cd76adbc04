/** A series of power cuts of one cluster, from empty disks on. */
import { join } from "node:path";
import { type Cluster, connect } from "@quorate/client";
import { createRandom, type DeterministicRandom } from "@quorate/sim-cluster/random";
import type { Report } from "@quorate/storage";
import { durabilityViolations, tally } from "../harness/real/history.ts";
import type { RealCluster } from "../harness/real/realCluster.ts";
import { pause, until } from "../harness/real/waiting.ts";
import { type LoadPhase, loadAims, type Phase, startAim, triggerFor } from "./aims.ts";
import type { MountNamespace } from "./mountNamespace.ts";
import type { Volumes } from "./volumes.ts";
import { keyPrefix, Workload } from "./workload.ts";

export interface Setup {
  readonly cluster: RealCluster;
  readonly namespace: MountNamespace;
  readonly volumes: Volumes;
  /** The path of the `quorate` command. */
  readonly command: string;
  readonly counts: Counts;
}

/** The cuts in total and by phase, the cuts that dropped or tore a write, and what the checks have covered. */
export type Counts = Record<"cuts" | Phase | "dropped" | "journalReplays" | "writes" | "tokens", number>;

/** The checks read all the data, so they get slower with each cut. */
const cutsPerSeries = 8;
/** The nodes outlive the disks by this time, so that an acknowledgement that comes too early reaches the client. */
const survivalMs = 30;
const lossWarnings: readonly string[] = ["RECOVERING", "ROLLED_BACK", "QUORUM_LOST"];

export class Series {
  readonly #setup: Setup;
  readonly #random: DeterministicRandom;
  readonly #ids: readonly string[];
  readonly #client: Cluster;
  readonly #workload: Workload;
  /** The leader's term at the latest check. It is 0 until the cluster has formed. */
  #term = 0;

  constructor(setup: Setup, random: DeterministicRandom) {
    this.#setup = setup;
    this.#random = random;
    this.#ids = setup.cluster.nodes.map(({ id }) => id);
    this.#client = connect({ endpoints: setup.cluster.endpoints, failureDetector: "ttl" });
    this.#workload = new Workload(this.#client, this.#fork());
  }

  /** Rejects at the first violation. */
  async run(): Promise<void> {
    const { volumes, counts } = this.#setup;
    try {
      await volumes.format(this.#ids);
      for (let cut = 0; cut < cutsPerSeries; cut += 1) {
        const phase = await this.#runUntilCut(cut === 0 || this.#random.happens(0.6));
        counts.cuts += 1;
        counts[phase] += 1;
        await this.#killNodes();
        if (await volumes.restart(this.#fork())) counts.dropped += 1;
        if (this.#term > 0) await Promise.all(this.#ids.map((id) => this.#checkDirectory(id)));
      }
      await this.#start();
      await this.#checkCluster();
    } finally {
      counts.writes += tally(this.#workload.records).acknowledged;
      counts.tokens += this.#workload.leases.length;
      await this.#client.close();
      await this.#killNodes();
    }
  }

  /** If a start ends before the request that was chosen for the cut, the rarest phase so far gets the cut. */
  async #runUntilCut(aimsAtStart: boolean): Promise<Phase> {
    const { volumes, counts } = this.#setup;
    if (aimsAtStart) volumes.trigger = triggerFor(startAim, this.#ids, this.#random);
    await this.#start();
    if (volumes.isCut) return this.#term === 0 ? "firstStart" : "recovery";
    volumes.trigger = undefined;
    await this.#checkCluster();
    const phase = (Object.keys(loadAims) as LoadPhase[]).sort((a, b) => counts[a] - counts[b])[0]!;
    const abort = new AbortController();
    if (phase === "reopen") await this.#makeReopenDue();
    volumes.trigger = triggerFor(loadAims[phase], this.#ids, this.#random);
    const load = this.#workload.run(loadAims[phase].sizes, abort.signal);
    try {
      await this.#untilCutOr(`the power is cut in the phase "${phase}"`, async () => false);
    } finally {
      abort.abort();
      await load;
    }
    return phase;
  }

  /** A node reopens LevelDB after its next snapshot if the file `LOG` is large. */
  async #makeReopenDue(): Promise<void> {
    const files = this.#ids.map((id) => join(this.#dataDirOf(id), "log/LOG"));
    await this.#setup.namespace.run(["truncate", "--size=2M", ...files]);
  }

  async #start(): Promise<void> {
    const { cluster, namespace, command } = this.#setup;
    const environment = {
      QUORATE_SNAPSHOTS_EVERY_ENTRIES: String(this.#random.pick([20, 60, 150])),
      QUORATE_SNAPSHOTS_TRAILING_ENTRIES: "5",
    };
    for (const node of cluster.nodes) {
      node.start({
        dataDir: this.#dataDirOf(node.id),
        environment,
        wrap: (commandLine) => namespace.wrap(commandLine.with(1, command)),
      });
    }
    await this.#untilCutOr("all nodes have a leader", async () => {
      const views = await cluster.views();
      return views.filter(({ leader }) => leader !== "").length === this.#ids.length;
    });
  }

  /** Rejects if a node has exited. */
  async #untilCutOr(what: string, isDone: () => Promise<boolean>): Promise<void> {
    const { cluster, volumes } = this.#setup;
    const exited = () => cluster.nodes.find(({ isRunning }) => !isRunning);
    await until(what, () => volumes.isCut || exited() !== undefined || isDone(), { withinMs: 60_000 });
    if (volumes.isCut) await pause(survivalMs);
    const node = exited();
    if (node !== undefined) throw new Error(`Node ${node.id} has exited:\n${node.log}`);
  }

  /** The signals are sent before the disks answer again, so no node acts on a write that came after the cut. */
  async #killNodes(): Promise<void> {
    const killed = Promise.all(this.#setup.cluster.nodes.map((node) => node.kill()));
    this.#setup.volumes.release();
    await killed;
  }

  /** The command itself fails if the log or a snapshot is damaged. */
  async #checkDirectory(id: string): Promise<void> {
    const { namespace, command, counts } = this.#setup;
    const output = await namespace.run([process.execPath, command, "doctor", "--json", this.#dataDirOf(id)]);
    const { startupOutcome, sequence } = JSON.parse(output) as Report;
    if (startupOutcome !== "voter") throw new Error(`Node ${id} would not start as a voter: ${output}`);
    if (sequence.journal.length > 0) counts.journalReplays += 1;
  }

  async #checkCluster(): Promise<void> {
    const { cluster } = this.#setup;
    const views = await cluster.agree(this.#ids);
    const violations: string[] = [];
    for (const { id, term, warnings } of views) {
      const found = await cluster.readAll(id, keyPrefix);
      const own = durabilityViolations(this.#workload.records, found);
      if (term <= this.#term) own.push(`the term ${term} is not above ${this.#term}`);
      for (const { code, message } of warnings) {
        if (lossWarnings.includes(code)) own.push(`${code}: ${message}`);
      }
      violations.push(...own.map((violation) => `Node ${id}: ${violation}`));
    }
    if (violations.length === 0) violations.push(...(await this.#workload.violations()));
    if (violations.length > 0) throw new Error(violations.join("\n"));
    this.#term = views[0]!.term;
  }

  /** For choices whose number depends on timing. They must not shift the choices of later cuts. */
  #fork(): DeterministicRandom {
    return createRandom(this.#random.uint32(), "fork");
  }

  /** The node creates this directory itself, which must survive a cut too. */
  #dataDirOf(id: string): string {
    return join(this.#setup.volumes.pathOf(id), "data");
  }
}
