/**
 * Implements `cluster.barrier` and `cluster.doubleBarrier`.
 *
 * A participant of a double barrier holds a shared lease. The queue of that lease orders participants by arrival. Each
 * participant writes the keys `present/TERM` and `waiting/TERM`, where TERM is its lease term. A round is one set of
 * participants that enter the barrier together. The oldest waiter starts a round by deleting the `waiting` keys of all
 * the round's participants in one transaction. A slow participant cannot miss the start, because its `waiting` key
 * stays deleted. All keys are attached to sessions, so a crash leaves nothing behind. Their value is `parties`.
 *
 * A participant that leaves writes its `present` key once more before it deletes it. One that is lost does not.
 */

import { AbortScope, invalidArgument, QuorateError, within } from "@quorate/base";
import type { KeyValue, KeyValueCache, Lease, RequestOptions } from "@quorate/client-base";
import { LeaseLostError, lostDuringWork } from "@quorate/client-base/internal";
import { recipeKey } from "@quorate/protocol";
import type { Barrier, DoubleBarrier, DoubleBarrierOptions, Participant } from "../api/barrier.ts";
import { checkOptions } from "../options.ts";
import { type RecipePorts, requireRecipeName, retrying } from "../recipe.ts";
import { follow, Presence, unlimited, waitFor } from "./presence.ts";

export function createBarrier(ports: RecipePorts, name: string): Barrier {
  requireRecipeName("barrier name", name);
  const { kv } = ports;
  const key = recipeKey("barrier", name, "set");
  const meter = ports.meters.of("barrier", name);
  async function untilRemoved(signal: AbortSignal): Promise<void> {
    let setAt: number | undefined;
    for await (const [entry] of follow(ports, key, signal)) {
      setAt ??= entry?.createRevision;
      if (entry === undefined || entry.createRevision !== setAt) return;
    }
  }
  return {
    name,
    async set(options) {
      const { succeeded: created, revision } = await ports.kv.write(
        "barrier.set",
        options,
        ({ attached = false, ...request }) =>
          kv.txn({ if: [{ key, version: 0 }], then: [{ put: key, value: "", attached }] }, request),
      );
      const clusterId = ports.kv.clusterId();
      if (created) meter.count("set");
      return {
        created,
        async [Symbol.asyncDispose]() {
          if (ports.kv.clusterId() !== clusterId) return;
          const removal = { if: [{ key, createRevision: revision }], then: [{ delete: key }] };
          if (created && (await kv.txn(removal)).succeeded) meter.count("removed");
        },
      };
    },
    async remove(options) {
      const deleted = await ports.kv.write("barrier.remove", options, (request) => kv.delete(key, request));
      if (deleted) meter.count("removed");
      return deleted;
    },
    isSet: async (options = {}) => (await kv.get(key, checkOptions("barrier.isSet", options))) !== undefined,
    async wait(options = {}) {
      const request = { ...checkOptions("barrier.wait", options), outcome: "none" } as const;
      await waitFor(ports, `barrier ${JSON.stringify(name)}`, request, untilRemoved).finally(
        meter.track("waiting"),
      );
      meter.count("passed");
    },
  };
}

export function createDoubleBarrier(
  ports: RecipePorts,
  name: string,
  options: DoubleBarrierOptions,
): DoubleBarrier {
  requireRecipeName("barrier name", name);
  const { parties } = checkOptions("cluster.doubleBarrier", options);
  return {
    name,
    enter: async (request = {}) => enter(ports, name, parties, checkOptions("doubleBarrier.enter", request)),
  };
}

function keyOf(name: string, part?: string): string {
  return recipeKey("double-barrier", name, part);
}

async function enter(
  ports: RecipePorts,
  name: string,
  parties: number,
  request: RequestOptions,
): Promise<Participant> {
  const meter = ports.meters.of("double_barrier", name);
  let acquiring: Promise<Lease> | undefined;
  let opening: Promise<KeyValueCache<number>> | undefined;
  const arrive = async (signal: AbortSignal): Promise<Participant> => {
    acquiring = ports.lease.acquire(keyOf(name, `parties/${parties}`), { capacity: parties, signal });
    const lease = await acquiring;
    const keys = ["present", "waiting"].map((part) => keyOf(name, `${part}/${lease.term}`));
    const presence = new Presence(ports, lease, keys);
    using scope = new AbortScope(signal, lease.signal);
    opening = ports.kv.cache<number>(keyOf(name, ""), { ...unlimited, signal: scope.signal });
    const cache = await opening.finally(() => lease.check());
    const left = whoLeaves(name, lease.term, cache);
    await within(presence.write(parties), scope);
    const terms = await untilStarted(ports, name, parties, lease, scope.signal).finally(() => lease.check());
    return participantOf(ports, ports.lease.forApplication(lease), presence, {
      name,
      parties,
      terms,
      cache,
      left,
    });
  };
  try {
    const subject = `${parties} parties to enter barrier ${JSON.stringify(name)}`;
    const participant = await waitFor(ports, subject, request, arrive).finally(meter.track("waiting"));
    meter.count("entered");
    return participant;
  } catch (error) {
    void Promise.allSettled([
      acquiring?.then((lease) => lease.release()),
      opening?.then((cache) => cache.close()),
    ]);
    throw error instanceof LeaseLostError ? lostDuringWork(error) : error;
  }
}

/**
 * Returns the lease terms of the waiters (`waiting`) and of the current round's participants (`inside`). Both lists are
 * in order of arrival.
 */
function stateOf(
  name: string,
  entries: readonly KeyValue<number>[],
): { waiting: number[]; inside: number[] } {
  const termsOf = (part: string): number[] =>
    entries
      .filter(({ key }) => key.startsWith(keyOf(name, part)))
      .sort((a, b) => a.createRevision - b.createRevision)
      .map(({ key }) => Number(key.slice(keyOf(name, part).length)));
  const waiting = termsOf("waiting/");
  return { waiting, inside: termsOf("present/").filter((term) => !waiting.includes(term)) };
}

/**
 * Waits until this participant's round starts. Returns the lease terms of the participants that are still in the round.
 */
async function untilStarted(
  ports: RecipePorts,
  name: string,
  parties: number,
  lease: Lease,
  signal: AbortSignal,
): Promise<readonly number[]> {
  for await (const entries of follow<number>(ports, keyOf(name, ""), signal)) {
    const { waiting, inside } = stateOf(
      name,
      entries.filter(({ value }) => value === parties),
    );
    if (inside.includes(lease.term)) return inside;
    if (!waiting.includes(lease.term)) break;
    const oldest = entries.reduce((a, b) => (a.createRevision <= b.createRevision ? a : b));
    if (oldest.value !== parties) {
      throw invalidArgument(`The barrier is in use with ${oldest.value} parties, but parties is ${parties}.`);
    }
    if (inside.length > 0 || waiting.length < parties || waiting[0] !== lease.term) continue;
    // If the transaction's conditions hold, they also prove that no other round has started, because starting a round
    // would have deleted this waiter's key.
    const keys = waiting.slice(0, parties).map((term) => keyOf(name, `waiting/${term}`));
    const start = {
      if: keys.map((key) => ({ key, version: 1 })),
      then: keys.map((key) => ({ delete: key })),
    };
    await retrying(ports, signal, () => ports.kv.txn(start, { signal }));
  }
  throw new LeaseLostError(lease.name, lease.term, "expired");
}

/**
 * Returns a set that receives the terms of those who leave the round of `term`. Their keys do not last, so `cache` must
 * be older than that round. If it has to reload, it may miss a participant, which then counts as lost.
 */
function whoLeaves(name: string, term: number, cache: KeyValueCache<number>): ReadonlySet<number> {
  const has = (part: string): boolean => cache.getValue(keyOf(name, `${part}/${term}`)) !== undefined;
  const left = new Set<number>();
  let round: readonly number[] | undefined;
  cache.onChange((changes) => {
    if (has("present") && !has("waiting")) round ??= stateOf(name, cache.list()).inside;
    const rewritten = changes.flatMap(({ entry }) => (entry !== undefined && entry.version > 1 ? entry : []));
    for (const each of stateOf(name, rewritten).inside) if (round?.includes(each)) left.add(each);
  });
  return left;
}

interface Round {
  readonly name: string;
  readonly parties: number;
  /** The participants that were still in the round when this one learnt of its start. */
  readonly terms: readonly number[];
  readonly cache: KeyValueCache<number>;
  readonly left: ReadonlySet<number>;
}

/** Returns the number of participants that were lost. */
async function untilEnded(ports: RecipePorts, presence: Presence, round: Round): Promise<number> {
  const { name, parties, terms, left } = round;
  await using cache = round.cache;
  await presence.removed;
  for await (const entries of follow<number>(ports, keyOf(name, "present/"), undefined)) {
    if (!stateOf(name, entries).inside.some((term) => terms.includes(term))) break;
  }
  await cache.waitFor(unlimited);
  return parties - left.size;
}

function participantOf(ports: RecipePorts, lease: Lease, presence: Presence, round: Round): Participant {
  const { name, parties } = round;
  const meter = ports.meters.of("double_barrier", name);
  const subject = `the parties to leave barrier ${JSON.stringify(name)}`;
  const ended = untilEnded(ports, presence, round);
  // Only `leave` needs the result.
  void Promise.allSettled([ended]);
  let leaving: Promise<void> | undefined;
  const depart = (): Promise<void> =>
    (leaving ??= presence
      .write(parties, [keyOf(name, `present/${lease.term}`)])
      .finally(() => void lease[Symbol.asyncDispose]()));
  return {
    lease,
    term: lease.term,
    get signal() {
      return lease.signal;
    },
    check: () => lease.check(),
    async leave(options = {}) {
      const request = checkOptions("participant.leave", options);
      const left = depart().then(() => ended);
      void Promise.allSettled([left]);
      const lost = await waitFor(ports, subject, request, () => left).finally(meter.track("leaving"));
      meter.count("left");
      if (lost === 0) return;
      throw new QuorateError(
        "PARTICIPANT_LOST",
        `The round of barrier ${JSON.stringify(name)} has lost ${lost} of its ${parties} participants, so their work ` +
          "may be incomplete. Check that work, or repeat the step.",
        { outcome: "unknown" },
      );
    },
    async [Symbol.asyncDispose]() {
      const removed = waitFor(
        ports,
        subject,
        { timeoutMs: ports.kv.requestTimeoutMs },
        () => presence.removed,
      );
      // Ignore errors, because the cleanup continues in the background.
      void Promise.allSettled([depart()]);
      await Promise.allSettled([removed]);
    },
  };
}
