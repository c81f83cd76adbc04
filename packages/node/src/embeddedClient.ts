/**
 * The client of an application that embeds a node. If that application stops or crashes, a voter goes with it, so its
 * jobs and its `close()` take the quorum into account. It adds phases 2 and 3 to the shutdown of a client, which
 * packages/client/README.md shows.
 */

import { AbortScope, type Clock, type Network, sleep, whenAborted, within, withTimeout } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import {
  abandonAfterMs,
  type ClientCluster,
  CloseLimit,
  type ClusterOptions,
  type ClusterPorts,
  createCluster,
  nextBatchMs,
  publicClient,
  signalSkewMs,
} from "@quorate/client/internal";
import type { JobState, ReportedStatus } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import { hasQuorum } from "@quorate/raft/quorum";
import type { DepartureOptions } from "./lifecycle.ts";
import { type CloseOptions, checkNodeOptions } from "./options.ts";
import type { WordedStatus } from "./status/observable.ts";

/** The embedded node, which may run in another thread or process. */
export interface OwnNode {
  readonly address: string;
  status(): WordedStatus;
  setJobState(state: JobState): void;
  /** Stops the client, and then the node. */
  close(departure: DepartureOptions): Promise<void>;
}

/** What the other members have reported. */
interface OtherMembers {
  /** True if the other voters that are ready and not stopping form a quorum. */
  readonly haveQuorum: boolean;
  readonly isVoterMissing: boolean;
  /** Closing voters leave in the order of their ids. Like `haveQuorum`, but counts those after this node. */
  readonly haveQuorumForNow: boolean;
  readonly jobs: readonly JobState[];
}

const statusTimeoutMs = 1_000;
const drainPollMs = 50;

export class EmbeddedClient {
  readonly cluster: ClientCluster;
  readonly #clock: Clock;
  readonly #node: OwnNode;
  #fetching: Promise<OtherMembers> | undefined;
  /** The limit is that of this replica's own drain. */
  readonly #limit: CloseLimit;
  #leaves = false;
  #closing: Promise<void> | undefined;
  /** The last step of `#closing`. */
  #stopping: Promise<void> | undefined;

  constructor(ports: ClusterPorts, options: ClusterOptions, node: OwnNode) {
    this.#clock = ports.clock;
    this.#node = node;
    this.#limit = new CloseLimit(ports.clock);
    const embedded = {
      onJobState: node.setJobState,
      isQuorumAtRisk: () => this.#isQuorumAtRisk(),
      whenClosed: () => Promise.allSettled([this.#stopping]),
    };
    this.cluster = createCluster({ ...ports, node: embedded }, options);
  }

  /** Returns the methods that the application gets. */
  publicMethods(): Cluster {
    return {
      ...publicClient(this.cluster),
      close: (options) => this.#close(options),
      [Symbol.asyncDispose]: () => {
        this.cluster.noteDisposal();
        return this.#close({});
      },
    };
  }

  /** The jobs drain first, here and on the other members, because they may need the node to record their results. */
  async #close(given: CloseOptions | undefined): Promise<void> {
    // If `close` is used as a signal handler, its argument is the name of the signal.
    const options = checkNodeOptions<CloseOptions>(
      "cluster.close",
      typeof given === "string" ? {} : (given ?? {}),
    );
    this.#limit.apply(options);
    const draining = this.cluster.drain(options);
    this.#leaves ||= options.leave === true;
    this.#closing ??= this.#stopNode(draining, this.#limit.scope);
    if (!this.cluster.returnsEarly()) await this.#closing;
  }

  async #stopNode(draining: Promise<unknown> | undefined, limit: AbortScope): Promise<void> {
    const startMs = this.#clock.nowMs();
    try {
      using staying = this.#shortlyAfter(limit);
      if (draining !== undefined) await draining;
      if (this.#node.status().peers.some(({ connected }) => connected)) await this.#stay(staying, startMs);
      // The departure has its own scope, so that a job that used up the limit cannot prevent it.
      using departing = this.#shortlyAfter(limit);
      this.#stopping = this.#node.close({ leave: this.#leaves, signal: departing.signal });
      await this.#stopping;
    } finally {
      limit.abort();
    }
  }

  /** Returns a scope that ends 2 s after `limit`, or 2 s from now if `limit` has ended. */
  #shortlyAfter(limit: AbortScope): AbortScope {
    const scope = new AbortScope();
    void whenAborted(limit)
      .then(() => sleep(this.#clock, abandonAfterMs, scope))
      .then(() => scope.abort());
    return scope;
  }

  async #stay(staying: AbortScope, startMs: number): Promise<void> {
    if (staying.ended) return;
    // After this response, the others see that this node is closing. Two voters can thus not both count on the other.
    await withTimeout(
      this.#clock,
      statusTimeoutMs,
      this.cluster.raw.status(this.#node.address),
      staying.signal,
    );
    let isGroupStop = false;
    while (!staying.ended) {
      const others = await within(this.#fetchOthers(), staying);
      if (others === undefined || others.haveQuorum) return;
      isGroupStop ||= others.jobs.some(isStopping);
      const graceMs = isGroupStop && !others.haveQuorumForNow ? nextBatchMs : signalSkewMs;
      const maySoonDrain = others.jobs.includes("running") && this.#clock.nowMs() - startMs < graceMs;
      if (!others.jobs.includes("draining") && !maySoonDrain) return;
      await sleep(this.#clock, drainPollMs, staying);
    }
  }

  async #isQuorumAtRisk(): Promise<boolean> {
    if (this.#node.status().standing !== "voter") return false;
    this.#fetching ??= this.#fetchOthers().finally(() => {
      this.#fetching = undefined;
    });
    const { haveQuorum, isVoterMissing } = await this.#fetching;
    return isVoterMissing && !haveQuorum;
  }

  /** Asks each member itself, because work can move before this node has noticed that the member is gone. */
  async #fetchOthers(): Promise<OtherMembers> {
    const { member: self, peers, configuration } = this.#node.status();
    const statuses = new Map<MemberId, ReportedStatus | undefined>();
    const fetches = peers
      .filter(({ connected }) => connected)
      .map(async ({ member, address }) => {
        statuses.set(
          member,
          await withTimeout(this.#clock, statusTimeoutMs, this.cluster.raw.status(address)),
        );
      });
    await Promise.all(fetches);
    const jobsOf = (id: MemberId): JobState => statuses.get(id)?.jobs ?? "none";
    const isAvailable = (id: MemberId): boolean =>
      statuses.get(id)?.notReadyReason === "" && !isStopping(jobsOf(id));
    const isQuorum = (has: (id: MemberId) => boolean): boolean =>
      !configuration || hasQuorum(configuration, has);
    const voters = configuration?.voters ?? [];
    return {
      haveQuorum: isQuorum(isAvailable),
      isVoterMissing: voters.some(({ id }) => id !== self && !isAvailable(id)),
      haveQuorumForNow: isQuorum((id) => isAvailable(id) || (id > self && jobsOf(id) === "closed")),
      jobs: [...statuses.keys()].map(jobsOf),
    };
  }
}

/** Returns a network that uses `loopback` to dial the local node's address, and `network` for everything else. */
export function withLoopback(address: string, loopback: Pick<Network, "dial">, network: Network): Network {
  return {
    dial: (to, hello, options) => (to === address ? loopback : network).dial(to, hello, options),
    listen: (at, accept) => network.listen(at, accept),
  };
}

function isStopping(state: JobState): boolean {
  return state === "draining" || state === "closed";
}
