/**
 * Runs random lease operations while clients are partitioned and closed, and the leader changes. Every
 * promise must settle, every rejection must be a `QuorateError`, holders must not overlap, and no state may
 * leak.
 */

import { AbortScope, QuorateError } from "@quorate/base";
import type { Cluster, Lease, LeaseOptions } from "@quorate/client";
import type { VirtualWorld } from "@quorate/sim";
import { describe, expect } from "vitest";
import { itWithSeeds } from "../../harness/seeds.ts";
import { killLeader, type Leases, resigning, withLeases } from "../../harness/simulated/leases.ts";
import { metWithin } from "../../harness/simulated/stage.ts";

const names = ["a", "b", "c"];
const sessionTtlMs = 2_000;
const fast = { ttlMs: 2_500, renewDeadlineMs: 1_800, renewIntervalMs: 500 };

type LeaseClient = Cluster & { readonly name: string };

class LeaseStress {
  readonly #leases: Leases;
  readonly world: VirtualWorld;
  readonly clients: LeaseClient[];
  readonly stop = new AbortController();
  /** The calls that have not settled. */
  readonly pending: Set<string> = new Set();
  /** Rejections that are not a `QuorateError`. */
  readonly unexpectedErrors: unknown[] = [];
  readonly #held: Lease[] = [];
  readonly #below: (bound: number) => number;
  #count = 0;

  constructor(leases: Leases) {
    this.#leases = leases;
    this.world = leases.world;
    this.clients = Array.from({ length: 6 }, () => this.#connect());
    const random = leases.stage.world.random("crowd");
    this.#below = (bound) => random.uint32() % bound;
  }

  async step(): Promise<void> {
    const at = this.#below(this.clients.length);
    const client = this.clients[at] as LeaseClient;
    const name = names[this.#below(names.length)] as string;
    const actions: (() => void)[] = [
      () => this.#acquire(client, name),
      () => this.#acquire(client, name),
      () => this.#acquire(client, this.#below(2) === 0 ? ["a", "b"] : ["c", "b", "a"]),
      () => this.#track("try", this.#taken(client, client.lease.tryAcquire(name, this.#options()))),
      () => this.#onHeld("release", (lease) => lease.release()),
      () => this.#onHeld("proclaim", async (lease) => lease.status === "held" && lease.proclaim(name)),
      () => this.#track("break", client.lease.break(name, { delayMs: this.#below(3) * 200 })),
      () => this.#track("handover", client.lease.requestHandover(name)),
      () => this.#lead(client, name),
      () => this.world.inject({ kind: "partition", groups: [[client.name]], forMs: this.#below(4_000) }),
      () => this.#use(client, name),
      () => this.#replace(at, client),
      () => {
        if (this.world.leader !== undefined) killLeader(this.world, 200 + this.#below(600));
      },
    ];
    actions[this.#below(actions.length)]?.();
    await this.world.sleep(this.#below(300));
  }

  waitForAll(): void {
    for (const client of this.clients) {
      this.#acquire(client, names);
      for (const name of names) {
        this.#acquire(client, name);
        this.#lead(client, name);
        this.#use(client, name);
      }
    }
  }

  #options(): LeaseOptions {
    return {
      ...(this.#below(3) === 0 ? { ttlMs: [1_500, 3_000][this.#below(2)] as number } : {}),
      ...(this.#below(4) === 0 ? { priority: this.#below(3), requestHandover: true, preempt: true } : {}),
      ...(this.#below(6) === 0 ? { lockDelayMs: 300 } : {}),
    };
  }

  #acquire(client: LeaseClient, which: string | readonly string[]): void {
    const stop = new AbortScope(this.stop.signal);
    if (this.#below(3) === 0) void this.#pause(client, this.#below(600)).then(() => stop.abort());
    const { signal } = stop;
    const acquiring = client.lease.acquire(which, { ...this.#options(), signal });
    this.#track("acquire", this.#taken(client, acquiring));
  }

  async #taken(client: LeaseClient, acquiring: Promise<Lease | undefined>): Promise<void> {
    const lease = await acquiring;
    if (lease === undefined) return;
    this.#leases.grants.push({ client: client.name, lease });
    this.#held.push(lease);
    await this.#pause(client, this.#below(1_500));
    await lease.release();
  }

  #lead(client: LeaseClient, name: string): void {
    const election = client.election(name, fast);
    const work = async (lease: Lease): Promise<void> => {
      this.#leases.grants.push({ client: client.name, lease });
      await this.#pause(client, this.#below(800), lease.signal);
      if (this.#below(3) === 0) lease.check();
    };
    this.#track("lead", election.lead(resigning(work), { signal: this.stop.signal }));
  }

  #use(client: LeaseClient, name: string): void {
    const work = ({ signal }: Lease): Promise<void> => this.#pause(client, this.#below(500), signal);
    this.#track("run", client.lock(name).run(work, { signal: this.stop.signal }));
  }

  #onHeld(what: string, action: (lease: Lease) => Promise<unknown>): void {
    const lease = this.#held[this.#below(this.#held.length || 1)];
    if (lease !== undefined) this.#track(what, action(lease));
  }

  /** Closes a client and connects a new one. */
  #replace(at: number, client: LeaseClient): void {
    this.#track("close", client.close());
    this.clients[at] = this.#connect();
  }

  #connect(): LeaseClient {
    const name = `client${++this.#count}`;
    return { ...this.world.connect(name, { sessionTtlMs, requestTimeoutMs: 5_000 }), name };
  }

  #pause(client: LeaseClient, delayMs: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      this.world.clockOf(client.name).after(delayMs, resolve);
      signal?.addEventListener("abort", () => resolve(), { once: true });
    });
  }

  #track(what: string, promise: Promise<unknown>): void {
    this.#count += 1;
    const id = `${what} ${this.#count}`;
    this.pending.add(id);
    promise
      .catch((error: unknown) => {
        if (!(error instanceof QuorateError)) this.unexpectedErrors.push(error);
      })
      .finally(() => this.pending.delete(id));
  }
}

describe("random concurrent lease operations", () => {
  itWithSeeds("leak nothing", { count: 4, sizes: [150] }, (seed, steps) =>
    withLeases({ seed, withinMs: 120_000 }, async (leases) => {
      const { world, connect } = leases;
      const stress = new LeaseStress(leases);
      for (let step = 0; step < steps; step += 1) await stress.step();
      world.heal();
      await world.sleep(5_000);
      // All clients queue behind another holder, and then abort.
      const keeper = connect("keeper", 60_000);
      for (const name of names) await keeper.lease.acquire(name);
      stress.waitForAll();
      await world.sleep(500);
      stress.stop.abort();
      await metWithin(world, 30_000, () => stress.pending.size === 0);
      expect([[...stress.pending], stress.unexpectedErrors]).toEqual([[], []]);
      await world.sleep(200);
      for (const name of names) {
        expect((await keeper.lease.get(name))?.waiting ?? 0).toBe(0);
      }
      const sessions = stress.clients.map((client) => client.metrics().sessions.open.length);
      expect(Math.max(...sessions), "only the write session remains").toBeLessThanOrEqual(1);

      await keeper.close();
      // Let the sessions expire whose clients closed during a partition.
      await world.sleep(2 * sessionTtlMs);
      const cluster = connect("observer", 60_000);
      for (const name of names) {
        expect((await cluster.lease.get(name))?.session ?? null).toBeNull();
      }
      await Promise.all(stress.clients.map((client) => client.close()));
      expect(await cluster.sessions.list()).toEqual([]);
    }),
  );
});
