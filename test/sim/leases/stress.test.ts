/**
 * Runs random lease operations while clients are partitioned and closed, and the leader changes. Every
 * promise must settle, every rejection must be a `QuorateError`, holders must not overlap, and no state may
 * leak.
 */

import { AbortScope, QuorateError } from "@quorate/base";
import type { Lease, LeaseOptions } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { type LeaseClient, LeaseWorld } from "../harness/leaseWorld.ts";
import { verdict } from "../harness/scenarios.ts";
import * as sim from "../harness/simulator.ts";

const names = ["a", "b", "c"];
const sessionTtlMs = 2_000;
const fast = { ttlMs: 2_500, renewDeadlineMs: 1_800, renewIntervalMs: 500 };
const steps = 150;

class LeaseStress {
  readonly world: LeaseWorld;
  readonly clients: LeaseClient[];
  readonly stop = new AbortController();
  /** The calls that have not settled. */
  readonly pending: Set<string> = new Set();
  /** Rejections that are not a `QuorateError`. */
  readonly unexpectedErrors: unknown[] = [];
  readonly #held: Lease[] = [];
  readonly #below: (bound: number) => number;
  #count = 0;

  constructor(world: LeaseWorld) {
    this.world = world;
    this.clients = Array.from({ length: 6 }, () => world.connect(sessionTtlMs));
    const random = world.simulation.world.random("crowd");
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
      () => this.#track("try", this.#taken(client, client.cluster.lease.tryAcquire(name, this.#options()))),
      () => this.#onHeld("release", (lease) => lease.release()),
      () => this.#onHeld("proclaim", async (lease) => lease.status === "held" && lease.proclaim(name)),
      () => this.#track("break", client.cluster.lease.break(name, { afterMs: this.#below(3) * 200 })),
      () => this.#track("handover", client.cluster.lease.requestHandover(name)),
      () => this.#lead(client, name),
      () => this.#cutOff(client),
      () => this.#use(client, name),
      () => this.#replace(at, client),
      () => {
        if (this.world.simulation.cluster.leader() !== undefined)
          this.world.killLeader(200 + this.#below(600));
      },
    ];
    actions[this.#below(actions.length)]?.();
    await this.world.run(this.#below(300));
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
    const acquiring = client.cluster.lease.acquire(which, { ...this.#options(), signal });
    this.#track("acquire", this.#taken(client, acquiring));
  }

  async #taken(client: LeaseClient, acquiring: Promise<Lease | undefined>): Promise<void> {
    const lease = await acquiring;
    if (lease === undefined) return;
    this.world.grants.push({ client, lease });
    this.#held.push(lease);
    await this.#pause(client, this.#below(1_500));
    await lease.release();
  }

  #lead(client: LeaseClient, name: string): void {
    const election = client.cluster.election(name, fast);
    const work = async (lease: Lease): Promise<void> => {
      this.world.grants.push({ client, lease });
      await this.#pause(client, this.#below(800), lease.signal);
      if (this.#below(3) === 0) lease.check();
    };
    this.#track("lead", election.lead(work, { signal: this.stop.signal }));
  }

  #use(client: LeaseClient, name: string): void {
    const work = (signal: AbortSignal): Promise<void> => this.#pause(client, this.#below(500), signal);
    this.#track("using", client.cluster.using(name, sessionTtlMs, work, { signal: this.stop.signal }));
  }

  #onHeld(what: string, action: (lease: Lease) => Promise<unknown>): void {
    const lease = this.#held[this.#below(this.#held.length || 1)];
    if (lease !== undefined) this.#track(what, action(lease));
  }

  #cutOff(client: LeaseClient): void {
    this.world.blackHole(client);
    void this.#pause(client, this.#below(4_000)).then(() => this.world.heal(client));
  }

  /** Closes a client and connects a new one. */
  #replace(at: number, client: LeaseClient): void {
    this.#track("close", client.cluster.close());
    this.clients[at] = this.world.connect(sessionTtlMs);
  }

  #pause(client: LeaseClient, delayMs: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      client.process.clock.after(delayMs, resolve);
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
  it.each([1, 2, 3, 4])("leak nothing, seed %s", { timeout: 60_000 }, async (seed) => {
    const world = await LeaseWorld.open(sim, seed);
    const stress = new LeaseStress(world);
    for (let step = 0; step < steps; step += 1) await stress.step();
    for (const client of stress.clients) world.heal(client);
    await world.run(5_000);
    // All clients queue behind another holder, and then abort.
    const keeper = world.connect(60_000);
    for (const name of names) await world.outcome(world.acquire(keeper, name));
    stress.waitForAll();
    await world.run(500);
    stress.stop.abort();
    await world.run(30_000, () => stress.pending.size === 0);
    expect([[...stress.pending], stress.unexpectedErrors, world.overlaps]).toEqual([[], [], []]);
    await world.run(200);
    for (const name of names) {
      expect(await world.outcome(keeper.cluster.lease.get(name))).toMatchObject({ waiting: 0 });
    }
    const sessions = stress.clients.map((client) => client.cluster.metrics().sessions.open.length);
    expect(Math.max(...sessions), "only the write session remains").toBeLessThanOrEqual(1);

    await world.outcome(keeper.cluster.close());
    // Let the sessions expire whose clients closed during a partition.
    await world.run(2 * sessionTtlMs);
    const { cluster } = world.connect(60_000);
    for (const name of names) {
      expect(await world.outcome(cluster.lease.get(name))).toMatchObject({ session: null });
    }
    await world.outcome(Promise.all(stress.clients.map((client) => client.cluster.close())));
    expect(await world.outcome(cluster.sessions.list())).toEqual([]);
    expect(verdict(world.simulation)).toBe("nothing violated");
  });
});
