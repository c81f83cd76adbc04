/**
 * Creates a new cluster from the store of an old cluster. The old cluster may have granted leases that this store does
 * not contain, so the new cluster takes these precautions:
 *
 * - The new cluster gets a new id, so that old clients cannot mistake it for the old cluster. The old sessions end,
 *   except for aliased sessions (etcd leases). An aliased session continues with a full TTL, because etcd clients use
 *   its attached keys as locks.
 * - The revision rises to that of a new cluster, so that new fencing tokens are higher than all old ones.
 * - No lease is granted during a grace period, because old holders may use their leases for one more TTL.
 *
 * The time since the store was saved counts as an outage, so keys may expire.
 */

import { extendChecksum, invalidArgument, type Random, randomHex, successorId } from "@quorate/base";
import { firstRevision, targetVoters, withVersionCheck } from "@quorate/kv";
import {
  applyEntry,
  beginGrace,
  bumpRevision,
  createStore,
  hasTimerBacklog,
  outageReading,
  requiredGraceMs,
  restoreContent,
  type StoreState,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import { type Command, encodeProposal } from "@quorate/protocol";
import {
  asIndex,
  type Configuration,
  type Directives,
  type Entry,
  type LastIncluded,
  type LogStore,
  memberId,
  type NodeId,
  type SnapshotHeader,
  votersOnly,
} from "@quorate/raft";
import { noDirectives } from "../autopilot/policy.ts";

/** A store and the last entry applied to it. */
export interface StoreAt {
  readonly store: StoreState;
  readonly lastIncluded: LastIncluded;
}

/** The store of the cluster that a new cluster replaces. */
export interface Predecessor extends StoreAt {
  readonly clusterId: string;
  readonly configuration: Configuration;
  /** See `LocalStatus.initialVoters`. Default: the number of voters in `configuration`. */
  readonly initialVoters?: number | undefined;
}

/** Reports how many bytes of a snapshot have been processed in `step`. `totalBytes` may be unknown. */
export type OnProgress = (
  step: "Saving" | "Verifying" | "Restoring",
  bytes: number,
  totalBytes?: number,
) => void;

export interface NewClusterOptions {
  /** The advertised address of the new cluster's first member. */
  readonly address: string;
  /**
   * Lets the new cluster grant leases immediately. This is safe only if no client of the old cluster still uses a
   * lease.
   */
  readonly skipGracePeriod?: boolean;
  /** The time that decides the first revision, and which keys have expired. Default: the current time. */
  readonly now?: Date;
  /**
   * A lower bound for the first revision. Required if that of a new cluster is not above the store's revision.
   */
  readonly minRevision?: number | undefined;
  readonly onProgress?: OnProgress | undefined;
}

export interface NewCluster {
  readonly clusterId: string;
  readonly member: string;
  readonly revision: number;
  readonly sessionsEnded: number;
  /** The number of ended sessions with an infinite TTL. Their owners might keep using their leases indefinitely. */
  readonly infiniteSessionsEnded: number;
  /** The number of keys whose TTL has ended since the store was saved. Null at cluster version 1. */
  readonly keysExpired: number | null;
  readonly targetVoters: number;
  /** The length of the grace period, counted from the first election. 0 if the grace period was skipped. */
  readonly graceMs: number;
  readonly lastIncluded: LastIncluded;
}

/** Bootstraps a single-node cluster in `log`, which must be uninitialized. Modifies `from.store`. */
export async function bootstrapFromStore(
  log: LogStore,
  random: Random,
  from: Predecessor,
  options: NewClusterOptions,
): Promise<NewCluster> {
  const { address, skipGracePeriod = false, now = new Date() } = options;
  const { store } = from;
  const ttls = [...store.sessions.values()]
    .filter(({ alias }) => alias === undefined)
    .map(({ ttlMs }) => ttlMs);
  const { lastIncluded, keysExpired } = resetStore(
    from,
    skipGracePeriod,
    startRevision(store, options),
    now.getTime(),
  );
  const member = memberId(log.identity.nodeId, log.identity.incarnation);
  const configuration = votersOnly([{ id: member, address }]);
  const clusterId = successorId(randomHex(random, 32), from.clusterId);
  await log.initialize({ clusterId, configuration });
  const directives = directivesFor(log.identity.nodeId, from);
  const { bytes, checksum } = measure(writeContent(viewOf(store)));
  const header: SnapshotHeader = {
    lastIncluded,
    chain: 0,
    configuration: { index: asIndex(0), configuration: { ...configuration, directives } },
    bytes,
    checksum,
  };
  const receiver = await log.snapshots.receive(header);
  for (const chunk of writeContent(viewOf(store))) {
    await receiver.write(receiver.offset, chunk);
    options.onProgress?.("Restoring", receiver.offset, bytes);
  }
  await receiver.finish();
  await log.install(header);
  await log.requireVersion?.(store);
  return {
    clusterId,
    member,
    revision: store.revision,
    sessionsEnded: ttls.length,
    infiniteSessionsEnded: ttls.filter((ttlMs) => ttlMs === Infinity).length,
    keysExpired,
    targetVoters: lastingDirectives(from).targetVoters,
    graceMs: store.graceMs,
    lastIncluded,
  };
}

/** Returns the directives that do not refer to incarnations, with the target that is in effect. */
export function lastingDirectives({
  configuration,
  initialVoters = configuration.voters.length,
}: Pick<Predecessor, "configuration" | "initialVoters">): Directives {
  const { pinnedVoters, pinnedLearners } = configuration.directives ?? noDirectives;
  return {
    ...noDirectives,
    targetVoters: targetVoters({ configuration, initialVoters }),
    pinnedVoters,
    pinnedLearners,
  };
}

/** The first member must vote. The default target stays a default, so that a single node is not asked to reach it. */
function directivesFor(first: NodeId, from: Predecessor): Directives {
  const kept = lastingDirectives(from);
  const isDefault = kept.targetVoters === targetVoters({ configuration: undefined, initialVoters: 1 });
  const pinnedLearners = kept.pinnedLearners.filter((id) => id !== first);
  return { ...kept, targetVoters: isDefault ? 0 : kept.targetVoters, pinnedLearners };
}

/** Returns the first revision of the new cluster. Throws if that revision is not above the revision of `store`. */
export function startRevision(
  store: StoreState,
  { now = new Date(), minRevision = 0 }: NewClusterOptions,
): number {
  const revision = firstRevision(now.getTime(), minRevision);
  if (revision > store.revision) return revision;
  throw invalidArgument(
    `The new cluster would start at revision ${revision}, which is not above the store's revision ${store.revision}. ` +
      `Correct the clock (${now.toISOString()}), or set a minimum revision above every fencing token in use.`,
  );
}

/**
 * Renews the etcd leases, expires all other sessions, and deletes expired keys. The necessary commands are applied
 * directly to the store, without a log. The function then raises the revision. The grace period starts before any
 * session expires, so that no lease is granted to a waiter whose session is about to expire too.
 */
function resetStore(
  { store, lastIncluded }: StoreAt,
  skipGracePeriod: boolean,
  revision: number,
  timeMs: number,
): Pick<NewCluster, "lastIncluded" | "keysExpired"> {
  const { term } = lastIncluded;
  let { index } = lastIncluded;
  const apply = (command: Command): void => {
    index = asIndex(index + 1);
    const data = encodeProposal({ origin: { kind: "anonymous" }, command, timeMs });
    applyEntry(store, { index, term, kind: "command", data });
  };
  const graceMs = requiredGraceMs(store);
  beginGrace(store, graceMs);
  for (const [session, { alias }] of store.sessions.toArray()) {
    apply(
      alias === undefined
        ? { kind: "expireSession", session, term }
        : { kind: "renewSessions", sessions: [session] },
    );
  }
  const keys = store.pairs.size;
  if (store.version >= 2) {
    do {
      apply(outageReading(store, term, { earliestMs: timeMs, latestMs: timeMs + 1 }));
    } while (hasTimerBacklog(store, store.revision));
  }
  const keysExpired = store.version >= 2 ? keys - store.pairs.size : null;
  store.etcdUrls = new Map();
  if (skipGracePeriod) beginGrace(store, 0);
  bumpRevision(store, Math.max(revision, store.revision + 1));
  return { lastIncluded: { index: asIndex(index + 1), term }, keysExpired };
}

/** Explains to the operator what happened to keys, sessions and leases. */
export function formatNewCluster({
  revision,
  sessionsEnded,
  infiniteSessionsEnded,
  keysExpired,
  targetVoters,
  graceMs,
}: NewCluster): readonly string[] {
  const infinite =
    infiniteSessionsEnded === 0
      ? []
      : [
          `${infiniteSessionsEnded} of the ended sessions had an infinite TTL, so the processes that opened them ` +
            "might still use their leases. Stop those processes.",
        ];
  const grants =
    graceMs === 0
      ? "The cluster grants leases immediately, even if leases of the old cluster are still in use."
      : `The cluster grants no lease until ${graceMs / 1_000} s after it elects a leader, because leases of the old ` +
        "cluster may still be in use. A session that was opened after this data was saved may have a TTL that is " +
        "longer than this period. If so, delay the start of the new cluster by the difference.";
  return [
    `${sessionsEnded} sessions were ended. The revision continues at ${revision}.`,
    ...infinite,
    keysExpired === null
      ? "The TTLs of keys continue where they stopped, because data of cluster version 1 does not record the time."
      : `${keysExpired} keys have expired since the data was saved.`,
    `The target number of voters is ${targetVoters}.`,
    grants,
  ];
}

/** Rebuilds the store from the content of a snapshot, if there is one, and all later entries, committed or not. */
export async function replayStore(
  snapshot: AsyncIterable<Uint8Array> | undefined,
  entries: AsyncIterable<readonly Entry[]> | Iterable<readonly Entry[]>,
): Promise<StoreState> {
  const store = snapshot === undefined ? createStore() : await restoredStore(snapshot);
  for await (const some of entries) {
    for (const entry of some) withVersionCheck(() => applyEntry(store, entry));
  }
  return store;
}

async function restoredStore(snapshot: AsyncIterable<Uint8Array>): Promise<StoreState> {
  const restoration = restoreContent();
  for await (const piece of snapshot) withVersionCheck(() => restoration.add(piece));
  return restoration.finish();
}

function measure(content: Iterable<Uint8Array>): Pick<SnapshotHeader, "bytes" | "checksum"> {
  let bytes = 0;
  let checksum = 0;
  for (const piece of content) {
    bytes += piece.length;
    checksum = extendChecksum(checksum, piece);
  }
  return { bytes, checksum };
}
