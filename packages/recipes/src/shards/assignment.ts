/**
 * The stored state of a shard set, under `quorate/shards/NAME#`:
 *
 *     assignment       a key that stores the shards, and the worker that should own each
 *     checkpoint/KEY   a key that stores the last checkpoint of a shard
 *     workers          a shared lease with one grant per worker; the grant's term is the worker's id
 *     shard/KEY        a lease that the shard's owner holds
 *
 * The assignment only tells workers which leases to request. Safety depends on the leases alone.
 */

import { backoffMs, sleep } from "@quorate/base";
import type { FencedOptions, RequestOptions } from "@quorate/client-base";
import { type Assignment, maxLeaseCapacity, maxTransactionOps, recipeKey } from "@quorate/protocol";
import { waitFor } from "../group/presence.ts";
import { forReads, type RecipePorts } from "../recipe.ts";
import { areEqual, type KeyChange, without } from "./keys.ts";

export interface StoredAssignment extends Assignment {
  /** The revision of the last change to the assignment, or 0 if the shard set does not exist. */
  readonly modRevision: number;
}

/** After a conflict, a change waits for up to this many times the duration of its attempt. */
const maxBackoffFactor = 16;
const pollMs = 100;
const maxIdDigits = String(Number.MAX_SAFE_INTEGER).length;

interface WorkerInfo {
  readonly id: number;
  readonly holder: string;
  readonly session: number;
  readonly concurrency: number;
}

/** Returns the assignment that is stored in `entry`. If the entry is missing, returns an empty assignment. */
export function assignmentIn(
  entry: { readonly value: unknown; readonly modRevision: number } | undefined,
): StoredAssignment {
  if (entry === undefined) return { keys: [], owners: [], substitutes: [], isInitial: true, modRevision: 0 };
  return { ...(entry.value as Assignment), modRevision: entry.modRevision };
}

/**
 * Returns an owner for each key. Moves as few shards as possible. Among workers that are below their limit, the shard
 * counts differ by at most one.
 */
function balance(keys: readonly string[], before: Assignment, workers: readonly WorkerInfo[]): number[] {
  const ownerOf = new Map(before.keys.map((key, at) => [key, before.owners[at] ?? 0]));
  const loads = new Map(workers.map((worker) => [worker.id, { ...worker, held: 0, room: 0 }]));
  const previous = keys.map((key) => loads.get(ownerOf.get(key) ?? 0));
  for (const load of previous) if (load !== undefined) load.held += 1;
  // If the shards do not divide evenly, the extra shards go to the workers that already hold the most, so that fewer
  // shards move.
  let round = [...loads.values()].sort((a, b) => b.held - a.held || a.id - b.id);
  for (let left = keys.length; round.length > 0; left -= round.length) {
    round = round.filter(({ room, concurrency }) => room < concurrency).slice(0, left);
    for (const load of round) load.room += 1;
  }
  const kept = previous.map((load) => {
    if (load === undefined || load.room === 0) return undefined;
    load.room -= 1;
    return load.id;
  });
  const vacancies = [...loads.values()].flatMap(({ id, room }) => Array<number>(room).fill(id));
  return kept.map((id) => id ?? vacancies.pop() ?? 0);
}

/** Returns the worker that should run each shard. */
export function runnersOf({ owners, substitutes }: Assignment): number[] {
  return owners.map((owner, at) => substitutes[at] || owner);
}

/** Moves a shard away from `worker`, to the next substitute or back to its owner. */
export interface Move {
  readonly worker: number;
  readonly to: "next" | "owner";
}

/**
 * Returns a substitute for each key. A shard still counts as load of its owner, so that a broken worker does not
 * receive other shards in its place. A shard that keeps failing visits each worker in turn.
 */
function substitute(
  { keys, owners }: Pick<Assignment, "keys" | "owners">,
  before: Assignment,
  workers: readonly WorkerInfo[],
  moves: ReadonlyMap<string, Move>,
): number[] {
  const indexOf = new Map(before.keys.map((key, at) => [key, at]));
  const room = new Map(workers.map(({ id, concurrency }) => [id, concurrency]));
  const take = (id: number): unknown => room.has(id) && room.set(id, (room.get(id) as number) - 1);
  const hasRoom = (id: number): boolean => (room.get(id) ?? 0) > 0;
  for (const owner of owners) take(owner);
  return keys.map((key, at) => {
    const was = indexOf.get(key) ?? -1;
    const owner = owners[at];
    let chosen = before.owners[was] === owner ? (before.substitutes[was] ?? 0) : 0;
    const move = moves.get(key);
    if (move !== undefined && move.worker === (chosen || owner)) {
      const others = [...room.keys()].filter((id) => id !== owner);
      // Each shard starts at another worker, so that the shards of a broken worker spread out.
      const order = [...others.splice(at % others.length), ...others];
      chosen = move.to === "owner" ? 0 : (order.slice(order.indexOf(chosen) + 1).find(hasRoom) ?? 0);
    }
    if (!hasRoom(chosen)) return 0;
    take(chosen);
    return chosen;
  });
}

export class AssignmentStore {
  readonly name: string;
  readonly key: string;
  readonly workersLease: string;
  readonly shardPrefix: string;
  readonly checkpointPrefix: string;
  readonly #ports: RecipePorts;

  constructor(ports: RecipePorts, name: string) {
    this.#ports = ports;
    this.name = name;
    this.key = recipeKey("shards", name, "assignment");
    this.workersLease = recipeKey("shards", name, "workers");
    this.shardPrefix = recipeKey("shards", name, "shard/");
    this.checkpointPrefix = recipeKey("shards", name, "checkpoint/");
  }

  async read(options: RequestOptions): Promise<StoredAssignment> {
    return assignmentIn(await this.#ports.kv.get(this.key, options));
  }

  /** Returns the live workers. Each worker stores its `concurrency` as its `priority` for the `workers` lease. */
  async workers(options: RequestOptions): Promise<readonly WorkerInfo[]> {
    const all = await this.#ports.lease.candidates(this.workersLease, {
      ...options,
      limit: maxLeaseCapacity,
    });
    return all
      .filter(({ state }) => state === "held")
      .map(({ term, holder, session, priority }) => ({
        id: term ?? 0,
        holder,
        session,
        concurrency: priority,
      }));
  }

  /** Applies `change`, if there is one, and balances the shards over the live workers. */
  async update(
    change: KeyChange | undefined,
    options: FencedOptions,
    moves: ReadonlyMap<string, Move> = new Map(),
  ): Promise<StoredAssignment> {
    const { clock, random, hold } = this.#ports;
    for (let conflicts = 0; ; conflicts += 1) {
      const startMs = clock.nowMs();
      const before = await this.read(forReads(options));
      const changed = change?.(before.modRevision === 0 ? undefined : before);
      if (change !== undefined && changed === undefined) return before;
      const { keys, isInitial, hasAddedKeys, lacksInitialKeys } = changed ?? before;
      if (changed !== undefined) await this.#endEarlierShards(without(keys, before.keys), before, options);
      const workers = await this.workers(forReads(options));
      const owners = balance(keys, before, workers);
      const substitutes = substitute({ keys, owners }, before, workers, moves);
      const isSame = areEqual(owners, before.owners) && areEqual(substitutes, before.substitutes);
      if (changed === undefined && isSame) return before;
      const flags = { ...(hasAddedKeys && { hasAddedKeys }), ...(lacksInitialKeys && { lacksInitialKeys }) };
      const next = { keys, owners, substitutes, isInitial, ...flags };
      const { succeeded, revision } = await this.#replace(before, next, options);
      if (succeeded) return { ...next, modRevision: revision };
      // A rebalancing does not wait, because shards may have no owner meanwhile.
      if (change === undefined) continue;
      // A large set takes longer to write, so its callers must spread further.
      const firstMs = Math.max(1, clock.nowMs() - startMs);
      const waitMs = backoffMs(random, { firstMs, capMs: maxBackoffFactor * firstMs }, conflicts);
      await sleep(clock, waitMs, options.signal).finally(hold());
    }
  }

  /** The work of a removed shard may still save a checkpoint, which a new shard with its key must not get. */
  async #endEarlierShards(
    added: readonly string[],
    before: StoredAssignment,
    options: FencedOptions,
  ): Promise<void> {
    if (added.length === 0) return;
    const { clock, lease } = this.#ports;
    const start = added.length === 1 ? (added[0] as string) : "";
    const names = new Set(added.map((key) => this.shardPrefix + key));
    const subject = `the work of a removed shard of ${JSON.stringify(this.name)} to stop`;
    const isRunning = async (): Promise<boolean> => {
      const leases = await lease.list({
        ...forReads(options),
        prefix: (this.shardPrefix + start).replace(/\*+$/, ""),
      });
      return leases.some(({ name, holders }) => holders > 0 && names.has(name));
    };
    if (await isRunning()) {
      await waitFor(this.#ports, subject, forReads(options), async (signal) => {
        // Another caller may add the key meanwhile, whose work then keeps the lease.
        const isUnchanged = async () => (await this.read({ signal })).modRevision === before.modRevision;
        while ((await sleep(clock, pollMs, signal)) && (await isUnchanged()) && (await isRunning()));
      });
    }
    await this.sweep(before, options);
  }

  #replace({ modRevision }: StoredAssignment, next: Assignment, options: FencedOptions) {
    // Pad the value so that its size does not depend on the owners. If the value could grow, a full store would reject
    // the write, and the shards could not be rebalanced.
    const ids = [...next.owners, ...next.substitutes];
    const padding = " ".repeat(maxIdDigits * ids.length - ids.join("").length);
    const value = { total: next.keys.length, ...next, padding };
    return this.#ports.kv.txn(
      { if: [{ key: this.key, modRevision }], then: [{ put: this.key, value }] },
      options,
    );
  }

  /** Deletes the checkpoints of all shards that are not in the set. */
  async sweep(assignment: StoredAssignment, options: FencedOptions): Promise<void> {
    const prefix = this.checkpointPrefix;
    const keys = new Set(assignment.keys);
    for await (const { entries } of this.#ports.kv.pages(
      { prefix },
      { ...forReads(options), keysOnly: true },
    )) {
      const removed = entries.map(({ key }) => key.slice(prefix.length)).filter((key) => !keys.has(key));
      await this.deleteCheckpoints(removed, assignment, options);
    }
  }

  /**
   * Deletes the checkpoints of removed shards. Does nothing if the assignment has changed, because the shards may have
   * been added again.
   */
  async deleteCheckpoints(
    keys: readonly string[],
    { modRevision }: StoredAssignment,
    options: FencedOptions,
  ): Promise<void> {
    for (let at = 0; at < keys.length; at += maxTransactionOps) {
      const deletes = keys
        .slice(at, at + maxTransactionOps)
        .map((key) => ({ delete: this.checkpointPrefix + key }));
      await this.#ports.kv.txn({ if: [{ key: this.key, modRevision }], then: deletes }, options);
    }
  }
}
