/**
 * Runs production clients that use leases, each on its own host. The clients acquire, release and break leases. They
 * also request handovers and make fenced writes. The workload subjects the clients to pauses, partitions, clock faults
 * and crashes. `LeaseOracle` checks every grant.
 */

import { unreachable } from "@quorate/base";
import type { Cluster, ConnectOptions, Lease } from "@quorate/client";
import { connectClient } from "../../cluster/client.ts";
import type { SimulatedCluster } from "../../cluster/cluster.ts";
import type { SimulatedProcess } from "../../environment/process.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import { acceptError, fenceErrors } from "../../invariants/errors.ts";
import { depart } from "../departure.ts";
import { LeaseCandidate } from "../leaseCandidate.ts";
import type { NodeClocks } from "../nodeClocks.ts";
import { cutDirections, type LeaseOperation } from "../operation.ts";
import { observeChannels } from "../sentFrames.ts";
import type { LeaseLiveness } from "../workload.ts";
import { LeaseOracle, leaseNames } from "./oracle.ts";

const maxInFlight = 3;
const sessionTtlsMs = [1_300, 2_000, 4_000] as const;

interface LeaseClient {
  readonly name: string;
  readonly process: SimulatedProcess;
  readonly cluster: Cluster;
  readonly sessionTtlMs: number;
  /**
   * If true, the client releases a lease when a handover is requested or the lease is being broken. If false, the
   * client ignores both events.
   */
  readonly honoursHandover: boolean;
  /** The normal clock rate, which is within the drift that leases tolerate. */
  readonly rate: number;
  sentMs: number;
  inFlight: number;
  /** The most recently acquired lease. */
  last: Lease | undefined;
}

/** The operations that are faults rather than requests. */
type ClientFault = OperationOf<"leaseLeave" | "leaseStall" | "leaseCut" | "leaseDrift">;
type OperationOf<Kind extends LeaseOperation["kind"]> = Extract<LeaseOperation, { kind: Kind }>;
/** Sends a put with a fence, and checks its result. */
type FencedWrite = (name: string, cluster: Cluster, key: string, fence: Lease) => void;

export class LeaseClients implements LeaseLiveness {
  readonly oracle: LeaseOracle;
  readonly #cluster: SimulatedCluster;
  readonly #generator: DeterministicRandom;
  readonly #random: DeterministicRandom;
  readonly #slots: number;
  readonly #write: FencedWrite;
  readonly #clients: (LeaseClient | undefined)[] = [];
  /** The holder of each lease according to the story, which omits releases and further grants to the same client. */
  readonly #toldHolders = new Map<string, string>();
  #clientCount = 0;

  constructor(cluster: SimulatedCluster, clocks: NodeClocks, slots: number, write: FencedWrite) {
    this.#write = write;
    const { checks, world } = cluster;
    this.#cluster = cluster;
    this.#slots = slots;
    this.#generator = world.random("leases");
    this.#random = world.random("clients with leases");
    this.oracle = new LeaseOracle(checks.history, clocks);
  }

  get isEnabled(): boolean {
    return this.#slots > 0;
  }

  generate(): LeaseOperation | undefined {
    const generator = this.#generator;
    const client = generator.below(this.#slots);
    const choice = generator.fraction();
    const name = generator.pick(leaseNames);
    const forMs = generator.between(50, 1_000) * generator.pick([1, 1, 4]);
    if (choice < 0.54) return this.#generateAcquire(client, name);
    if (choice < 0.74) return { kind: "fencedPut", client };
    if (choice < 0.78) return { kind: "requestHandover", client, name };
    if (choice < 0.81) {
      const afterMs = generator.pick([0, 0, 500]);
      return { kind: "breakLease", client, name, afterMs, force: generator.happens(0.3) };
    }
    if (choice < 0.88) {
      const suspended = generator.happens(0.3);
      const timersFirst = generator.happens(0.5);
      return { kind: "leaseStall", client, suspended, timersFirst, forMs };
    }
    if (choice < 0.95) return { kind: "leaseCut", client, lost: generator.pick(cutDirections), forMs };
    if (choice < 0.96) {
      return { kind: "leaseDrift", client, rate: generator.pick([0.5, 0.991, 1.009, 2]), forMs };
    }
    return { kind: "leaseLeave", client, graceful: generator.happens(0.4), silent: generator.happens(0.5) };
  }

  perform(operation: LeaseOperation): void {
    const place = operation.client;
    if (this.#clients[place]?.process.isAlive !== true) {
      this.#clients[place] = this.#connect(this.#random.happens(0.2) ? "connection" : "witness");
    }
    const client = this.#clients[place] as LeaseClient;
    switch (operation.kind) {
      case "leaseLeave":
        this.#leave(client, operation);
        return;
      case "leaseStall":
        this.#stall(client, operation);
        return;
      case "leaseCut":
        this.#cut(client, operation);
        return;
      case "leaseDrift":
        this.#changeClock(client, operation);
        return;
      default:
        // A paused client sends the request when it resumes.
        client.process.clock.defer(() => this.#request(client, operation));
    }
  }

  #request(client: LeaseClient, operation: Exclude<LeaseOperation, ClientFault>): void {
    const { cluster } = client;
    // A write in the same turn shares a batch with the lease command.
    if (operation.kind === "fencedPut" || this.#random.happens(0.2)) this.#fencedPut(client);
    switch (operation.kind) {
      case "acquire":
        void this.#acquire(client, operation);
        return;
      case "breakLease": {
        const { afterMs, force, name } = operation;
        const guard = client.last && this.#random.happens(0.3) && { ifTerm: client.last.term };
        const options = { ...(force ? { force } : { delayMs: afterMs }), ...guard };
        void this.#attempt(client, () => cluster.lease.break(name, options));
        return;
      }
      case "requestHandover":
        void this.#attempt(client, () => cluster.lease.requestHandover(operation.name));
        return;
      case "fencedPut":
        return;
      default:
        unreachable(operation);
    }
  }

  candidate(): LeaseCandidate {
    // The liveness checks must exercise the expiry, which a failure detector would hide.
    return new LeaseCandidate(this.#cluster, this.#connect("ttl"));
  }

  leftOver(): string | undefined {
    const leases = this.#cluster.leader()?.running?.store?.host.store.leases;
    if (leases === undefined) return "there is no leader with a running store";
    for (const name of leaseNames) {
      const { grants, queue } = leases.get(name) ?? { grants: [], queue: [] };
      const [grant] = grants;
      if (grant === undefined && queue.length > 0) return `${name} has ${queue.length} waiters and no holder`;
      if (grant !== undefined && !this.#isAlive(grant.holder)) {
        return `departed client ${grant.holder} still holds ${name}`;
      }
    }
    return undefined;
  }

  #isAlive(name: string): boolean {
    return this.#clients.some((client) => client?.name === name && client.process.isAlive);
  }

  #generateAcquire(client: number, name: string): LeaseOperation | undefined {
    const generator = this.#generator;
    const isBoth = generator.happens(0.15);
    const timeoutMs = generator.pick([0, 300, 2_000, 6_000]);
    const holdMs = Math.ceil(generator.exponential(generator.pick([200, 2_000, 6_000])));
    const ttlMs = generator.pick([0, 0, 0, 1_400, 3_000]);
    const priority = generator.pick([0, 0, 0, 1]);
    const lockDelayMs = generator.pick([0, 0, 0, 0, 400]);
    if ((this.#clients[client]?.inFlight ?? 0) >= maxInFlight) return undefined;
    const names = isBoth ? leaseNames : [name];
    return { kind: "acquire", client, names, timeoutMs, holdMs, ttlMs, priority, lockDelayMs };
  }

  #connect(failureDetector: ConnectOptions["failureDetector"]): LeaseClient {
    const { hosts, world } = this.#cluster;
    this.#clientCount += 1;
    const name = `l${this.#clientCount}`;
    const process = world.process(name);
    const rate = 1 + 0.009 * (2 * this.#random.fraction() - 1);
    process.clock.setRate(rate);
    const sent = (): void => {
      client.sentMs = process.clock.bootMs();
    };
    const sessionTtlMs = this.#random.pick(sessionTtlsMs);
    if (failureDetector === "connection") this.oracle.mayOverlap.add(name);
    const cluster = connectClient(world, process, {
      wrap: (network) => observeChannels(network, { send: sent }),
      endpoints: this.#random.shuffled(hosts).map((host) => host.address),
      requestTimeoutMs: this.#random.pick([300, 1_000, 5_000]),
      sessionTtlMs,
      session: true,
      failureDetector,
      witnesses: hosts.filter(() => this.#random.happens(0.3)).map((host) => host.name),
    });
    const client: LeaseClient = {
      name,
      process,
      cluster,
      sessionTtlMs,
      honoursHandover: this.#random.happens(0.7),
      rate,
      sentMs: -Infinity,
      inFlight: 0,
      last: undefined,
    };
    return client;
  }

  async #acquire(client: LeaseClient, request: OperationOf<"acquire">): Promise<void> {
    const { holdMs, lockDelayMs, names, timeoutMs, priority } = request;
    const ttlMs = request.ttlMs === 0 ? client.sessionTtlMs : request.ttlMs;
    const options = { ttlMs, priority, lockDelayMs, holder: client.name };
    const requestHandover = priority > 0 || this.#random.happens(0.2);
    const { lease: leases } = client.cluster;
    const { clock } = client.process;
    client.inFlight += 1;
    await this.#attempt(client, async () => {
      const lease =
        timeoutMs === 0
          ? await leases.tryAcquire(names, options)
          : await leases.acquire(names, { ...options, timeoutMs, requestHandover });
      if (lease === undefined) return;
      this.#acquired(client, lease, ttlMs);
      const release = (): void => {
        if (this.#random.happens(0.3)) this.#fencedPut(client);
        void this.#attempt(client, () => lease.release());
      };
      clock.after(holdMs, release);
      if (this.#random.happens(0.2)) void this.#attempt(client, () => lease.proclaim(holdMs));
      if (!client.honoursHandover) return;
      lease.handoverSignal.addEventListener("abort", () => clock.after(1, release), { once: true });
    });
    client.inFlight -= 1;
  }

  #acquired(client: LeaseClient, lease: Lease, ttlMs: number): void {
    const { checks, world } = this.#cluster;
    const { name, process } = client;
    const what = `lease ${lease.names.join(" and ")} with term ${lease.term}`;
    world.trace.note(name, `acquires ${what}`);
    if (lease.names.some((each) => this.#toldHolders.get(each) !== name)) {
      world.trace.tell(`${name} acquires ${what}`);
    }
    for (const each of lease.names) this.#toldHolders.set(each, name);
    client.last = lease;
    const onLost = (): void => {
      const { reason } = lease.signal.reason as { readonly reason: string };
      world.trace.note(name, `no longer holds ${what}: ${reason}`);
      checks.history.probe(`lease lost: ${reason}`);
      if (reason === "released") return;
      world.trace.tell(`${name} loses ${what}: ${reason}`);
      for (const each of lease.names) this.#toldHolders.delete(each);
    };
    if (lease.signal.aborted) onLost();
    else lease.signal.addEventListener("abort", onLost, { once: true });
    this.oracle.acquired({ name, process, lease, ttlMs, sentMs: () => client.sentMs });
  }

  #fencedPut(client: LeaseClient): void {
    const { name, cluster, last: fence } = client;
    if (fence === undefined) return;
    this.oracle.verifyCheck(fence);
    this.#write(name, cluster, `fenced/${fence.name}`, fence);
    const queue = cluster.queue("fenced");
    const others = [
      () => queue.send(name, { fence, deduplicationId: fence.name, replace: true }),
      () => queue.cancel({ deduplicationId: fence.name }, { fence }),
      () => cluster.kv.deleteRange({ prefix: "fenced-range/" }, { fence }),
    ];
    if (this.#random.happens(0.5)) void this.#attempt(client, this.#random.pick(others));
  }

  /** Runs a request. An accepted error is only written to the trace, because the oracle reads outcomes from the log. */
  async #attempt(client: LeaseClient, request: () => Promise<unknown>): Promise<void> {
    try {
      await request();
    } catch (error) {
      if (!acceptError(this.#cluster.checks.history, client.name, error, fenceErrors)) return;
      this.#cluster.world.trace.note(client.name, `request failed with ${error.code}`);
    }
  }

  /** The story has a client's fault only if it can cost a lease. */
  #tellOfHolder({ name, last }: LeaseClient, fault: string): void {
    if (last?.signal.aborted === false) this.#cluster.world.trace.tell(`${name} ${fault}`);
  }

  #leave(client: LeaseClient, { client: place, graceful, silent }: OperationOf<"leaseLeave">): void {
    this.#clients[place] = undefined;
    if (!graceful) this.#tellOfHolder(client, "is killed");
    depart(this.#cluster, client, "lease client", graceful, silent);
  }

  #stall(client: LeaseClient, { forMs, suspended, timersFirst }: OperationOf<"leaseStall">): void {
    const { name, process } = client;
    const { checks, world } = this.#cluster;
    if (process.isPaused) return;
    world.trace.note(name, suspended ? "suspended" : "paused");
    checks.history.probe(suspended ? "lease client suspended" : "lease client paused");
    this.#tellOfHolder(client, `is paused for ${forMs} ms`);
    if (suspended) process.suspend();
    else process.pause();
    world.scheduler.schedule(forMs, undefined, () => {
      world.trace.note(name, "resumed");
      process.resume(timersFirst);
    });
  }

  #cut(client: LeaseClient, { forMs, lost }: OperationOf<"leaseCut">): void {
    const { name, process } = client;
    const { checks, hosts, world } = this.#cluster;
    world.trace.note(name, `cut off, loses ${lost}`);
    this.#tellOfHolder(client, `is cut off for ${forMs} ms`);
    checks.history.probe(`lease client cut off: ${lost}`);
    const paths = hosts.flatMap((host): (readonly [string, string])[] => [
      ...(lost === "replies" ? [] : [[name, host.name] as const]),
      ...(lost === "requests" ? [] : [[host.name, name] as const]),
    ]);
    for (const [from, to] of paths) world.network.cut(from, to);
    if (this.#random.happens(0.3)) world.network.resetPeersOf(process);
    world.scheduler.schedule(forMs, undefined, () => {
      for (const [from, to] of paths) world.network.heal(from, to);
    });
  }

  #changeClock(
    { name, process, rate: ordinary }: LeaseClient,
    { forMs, rate }: OperationOf<"leaseDrift">,
  ): void {
    const { world } = this.#cluster;
    world.trace.note(name, `clock runs at ${rate}`);
    process.clock.setRate(rate);
    world.scheduler.schedule(forMs, undefined, () => process.clock.setRate(ordinary));
  }
}
