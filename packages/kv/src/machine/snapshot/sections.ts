/**
 * The table of the replicated state, from which `writeContent`, `restoreContent` and `hashState` all work. The records
 * are typed with the state's own types, so the compiler reports a field that is neither listed nor explicitly omitted.
 *
 * A snapshot may be damaged or forged. Restoring therefore recomputes every count and index, and checks everything that
 * the invariants of the state machine rely on.
 */
import {
  boolean,
  byteArray,
  byteString,
  type Field,
  type Fields,
  flag,
  integer,
  listOf,
  nonNegative,
  oneOf,
  optional,
  orUndefined,
  positive,
  since,
  struct,
} from "@quorate/base/pure";
import {
  aliasField,
  type ByteString,
  bodyFields,
  type CommandResult,
  crashDelayField,
  deduplicationField,
  detectorFields,
  dueKinds,
  endingField,
  expiryField,
  grantFields,
  holderField,
  keyField,
  keyTtlField,
  leaseNameField,
  maxEndpointChars,
  maxFailedWorkers,
  maxIdChars,
  maxLeaseCapacity,
  maxPastGrantsPerName,
  maxSessionTtlMs,
  maxStartRevision,
  maxValueBytes,
  messageKeyField,
  messageStateField,
  pastGrantField,
  queueNameField,
  reasonField,
  removalField,
  resultField,
  roleField,
  type StoreLimits,
  sequenceField,
  storeLimitBounds,
  ttlField,
  userField,
  versionFields,
} from "@quorate/protocol";
import { storeResponse } from "../exactlyOnce.ts";
import { hostedMachine } from "../hostedCommands.ts";
import { countPair } from "../keys/writes.ts";
import { hasRoom, idleKey, isFree, leaseOf } from "../lease/waiters.ts";
import { type KeyTimer, type MessageTimer, setKeyTimer } from "../mvcc/keyTimers.ts";
import { borrowRecord, type PairRecord, writeRecord } from "../mvcc/pairRecord.ts";
import { charge } from "../quota/accounts.ts";
import { countAcquisition, countDelay } from "../quota/limits.ts";
import { type HostedMachine, type LoggedCommand, piecesOf, storeCommand } from "../state/machines.ts";
import {
  type Delivery,
  findMessage,
  hashOfContent,
  type Message,
  replaceMessage,
  setPaused,
} from "../state/queues.ts";
import {
  type Acquisition,
  comesBefore,
  createSession,
  type LeaseState,
  type SessionState,
  type StoreState,
} from "../state/store.ts";
import { setVersion } from "../version.ts";
import { history } from "./historySection.ts";
import { check, each, type Restoration, type Section, section } from "./section.ts";

const id = byteString(1, maxIdChars);

// The store

/** The cluster version. It is the first section, so that a release reads nothing that it might misread. */
const version = section({
  tag: 14,
  record: struct(versionFields),
  list: ({ version, release }) => (version === 1 ? [] : [{ version, release }]),
  restore: each(setVersion),
});

type InOtherSections =
  | keyof typeof versionFields
  | "access"
  | "etcdUrls"
  | "sessions"
  | "pairs"
  | "leases"
  | "machines";
type PartlyHere = "keyTimers" | "history" | "queues";
type Counts = "bytes" | "recordBytes" | "digest" | "leaseBytes" | "responseBytes" | "accounts" | "pastGrants";
type Indexes = "aliases" | "idleLeases";
type Local = "machineCode" | "supportedVersion" | "thresholds" | "generation";

interface StoreRecord extends Omit<StoreState, InOtherSections | PartlyHere | Counts | Indexes | Local> {
  /** The key clock, which is the replicated time that key TTLs use. */
  clockMs: number;
  /** See `KeyTimers`. Both are omitted if they are 0. */
  wallMs?: number | undefined;
  downMs?: number | undefined;
  /** The oldest revision that can be read. */
  oldestRevision: number;
}

const store = section({
  tag: 1,
  record: struct<StoreRecord>({
    // Near 2^53, the revision would stop rising, and two grants would get the same term.
    revision: integer(0, maxStartRevision + 1e15),
    compactRevision: nonNegative,
    oldestRevision: nonNegative,
    clockMs: nonNegative,
    graceMs: integer(0, maxSessionTtlMs),
    limits: struct<StoreLimits>({
      historyRevisions: integer(...storeLimitBounds.historyRevisions),
      historyBytes: integer(...storeLimitBounds.historyBytes),
      quotaBytes: integer(...storeLimitBounds.quotaBytes),
    }),
    wallMs: since(2, optional(positive)),
    downMs: since(2, optional(positive)),
  }),
  list(view) {
    const { clockMs, wallMs, downMs } = view.keyTimers;
    const { oldestRevision } = view.history;
    return [{ ...view, clockMs, wallMs: wallMs || undefined, downMs: downMs || undefined, oldestRevision }];
  },
  restore: each((state, { clockMs, wallMs = 0, downMs = 0, oldestRevision, ...rest }) => {
    Object.assign(state, rest);
    Object.assign(state.keyTimers, { clockMs, wallMs, downMs });
    state.history.oldestRevision = oldestRevision;
  }),
});

const etcdUrls = section({
  tag: 2,
  record: struct({ node: id, url: byteString(0, maxEndpointChars) }),
  list: (view) => [...view.etcdUrls].map(([node, url]) => ({ node, url })),
  restore(state) {
    const urls = new Map<string, string>();
    state.etcdUrls = urls;
    return { add: ({ node, url }) => urls.set(node, url) };
  },
});

// Users and sessions

/** Users, roles and removals are listed in creation order, which is part of the replicated state. */
function accessSection<Item extends { readonly name: string }>(
  tag: number,
  part: keyof StoreState["access"],
  record: Field<Item>,
  list: Section<Item>["list"],
): Section<unknown> {
  const restore = (state: StoreState): Restoration<Item> => {
    const items = new Map<string, Item>();
    state.access = { ...state.access, [part]: items };
    return { add: (item) => items.set(item.name, item) };
  };
  return section({ tag, record, list, restore });
}

const roles = accessSection(3, "roles", roleField, (view) => view.access.roles.values());
const users = accessSection(4, "users", userField, (view) => view.access.users.values());
const removals = accessSection(23, "removals", removalField, (view) => view.access.removals.values());

/** This account and the next cannot be recomputed. See `chargeKeys`. */
const keyAccounts = section({
  tag: 5,
  record: struct({ user: positive, bytes: positive }),
  list: (view) => byNumber(view.accounts.keyBytes).map(([user, bytes]) => ({ user, bytes })),
  restore: each((state, { user, bytes }) => charge(state, "keyBytes", user, bytes)),
});

const headroomAccounts = section({
  tag: 22,
  record: struct({ user: nonNegative, bytes: positive }),
  list: (view) => byNumber(view.accounts.headroomBytes).map(([user, bytes]) => ({ user, bytes })),
  restore: each((state, { user, bytes }) => void state.accounts.headroomBytes.set(user, bytes)),
});

/** Sorts a map whose insertion order is not replicated. */
export function byNumber<Item>(items: ReadonlyMap<number, Item>): readonly [number, Item][] {
  return [...items].sort(([a], [b]) => a - b);
}

type SessionParts = "responses" | "responseBytes" | "acquisitions" | "leaseNames" | "keys" | "attachedWeight";

const sessions = section({
  tag: 6,
  record: struct({
    id: positive,
    fields: struct<Omit<SessionState, SessionParts | "generation" | "lastSequence" | "forbidden">>({
      owner: nonNegative,
      alias: optional(aliasField),
      ...detectorFields,
      ttlMs: ttlField,
      ackedBelow: nonNegative,
      renewals: nonNegative,
      idleMs: nonNegative,
      version: nonNegative,
    }),
  }),
  *list(view) {
    for (const [id, fields] of view.sessions.entries()) yield { id, fields };
  },
  // The ids of the failure detectors are secrets. A restore ends these sessions, so it does not need them.
  *exported(view) {
    for (const [id, fields] of view.sessions.entries()) {
      yield { id, fields: { ...fields, lifeline: undefined, clientId: undefined } };
    }
  },
  restore: each((state, { id, fields }) => {
    const session = { ...createSession(fields.ttlMs, state.generation), ...fields };
    check(state.sessions.set(id, session), "a session appears twice");
    check(session.alias === undefined || state.aliases.set(session.alias, id), "an alias appears twice");
    charge(state, "sessions", session.owner, 1);
  }),
});

function restoredSession(state: StoreState, id: number): SessionState {
  const session = state.sessions.get(id);
  check(session !== undefined, "a record refers to an unknown session");
  return session;
}

function* storedResponses({ sessions }: StoreState) {
  for (const [session, { responses }] of sessions.entries()) {
    for (const [sequence, response] of byNumber(responses)) yield { session, sequence, response };
  }
}

/**
 * Clears the parts of a result in which healthy nodes may differ. A node that lacks the code of a machine stores other
 * results for the machine's commands, and another release may word a reason differently.
 */
export function comparableResult(result: CommandResult): CommandResult {
  if (result.kind === "machineResult") {
    return { ...result, failed: false, data: new Uint8Array(0), isUndone: undefined };
  }
  const isWorded = result.kind === "malformed" || result.kind === "refused" || result.kind === "tooLarge";
  return isWorded ? { ...result, reason: "" } : result;
}

/** The stored responses have their own section, which keeps the records of sessions small. */
export const responses: Section<unknown> = section({
  tag: 7,
  record: struct({ session: positive, sequence: sequenceField, response: resultField }),
  list: storedResponses,
  *hashed(state) {
    for (const { response, ...id } of storedResponses(state)) {
      yield { ...id, response: comparableResult(response) };
    }
  },
  restore: each((state, { session, sequence, response }) =>
    storeResponse(state, restoredSession(state, session), sequence, response),
  ),
});

// Keys

/** Written by hand, because a store has millions of pairs and `struct` is slower. Reading borrows the value. */
export const storedPair: Field<PairRecord> = {
  write(sink, pair) {
    sink.byteString(pair.key);
    writeRecord(sink, pair);
  },
  read: (source) => borrowRecord(source, keyField.read(source, "key")),
  validate: ({ key }) => keyField.validate(key, "key"),
};

/** Sorted by key. A restore checks and counts each pair, and stores what `keep` returns for it. */
export function pairsSection(keep: (pair: PairRecord) => PairRecord = (pair) => pair): Section<unknown> {
  return section({
    tag: 8,
    record: storedPair,
    list: (view) => view.pairs.records(),
    stored: (view) => view.pairs.stored(),
    restore(state) {
      const loading = state.pairs.load();
      let lastKey = "";
      const add = (pair: PairRecord): void => {
        check(pair.key > lastKey, "keys are not in ascending order");
        lastKey = pair.key;
        const session = pair.session === undefined ? undefined : restoredSession(state, pair.session);
        check(pair.alias === session?.alias, "a key does not have the alias of its session");
        loading.add(keep(pair));
        countPair(state, pair, 1);
      };
      return { add, end: loading.end };
    },
  });
}

const keyTimers = section({
  tag: 9,
  record: struct<KeyTimer>({
    key: keyField,
    expiry: expiryField,
    revision: nonNegative,
    dueMs: nonNegative,
    writtenMs: since(2, optional(positive)),
  }),
  list: (view) => view.keyTimers.byKey.values(),
  restore: each((state, timer) => {
    check(state.pairs.has(timer.key), "a key timer refers to an unknown key");
    setKeyTimer(state, timer.key, timer);
  }),
});

// Leases

const timer = struct<LeaseState["timers"][number]>({
  what: oneOf(dueKinds),
  term: nonNegative,
  remainingMs: nonNegative,
});

const leases = section({
  tag: 11,
  record: struct<Omit<LeaseState, "grants" | "queue">>({
    name: leaseNameField,
    term: nonNegative,
    transitions: nonNegative,
    changed: nonNegative,
    delayMs: nonNegative,
    delayOwner: nonNegative,
    // A lease has at most one timer for each grant, or one for its lock delay.
    timers: listOf(timer, maxLeaseCapacity, 0),
    past: listOf(pastGrantField, maxPastGrantsPerName, 0),
  }),
  list: (view) => view.leases.values(),
  restore: each((state, fields) => {
    const lease = { ...leaseOf(state, fields.name), ...fields };
    check(state.leases.set(lease.name, lease), "a lease appears twice");
    countDelay(state, lease, 1);
    state.pastGrants += lease.past.length;
    // If the lease has a holder or waiters, `acquisitions` later removes the lease from `idleLeases`.
    if (isFree(lease)) state.idleLeases.set(idleKey(lease), lease.name);
  }),
});

export const acquisitionFields: Fields<Acquisition> = {
  session: positive,
  owner: nonNegative,
  sequence: nonNegative,
  ...grantFields,
  ticket: nonNegative,
  capacity: integer(0, maxLeaseCapacity),
  fromMs: nonNegative,
  term: nonNegative,
  claimed: boolean,
  ending: endingField,
  breakAfterMs: optional(nonNegative),
  handover: boolean,
};

/** One record per grant or waiter, even if it covers several names. The hash covers its place in each of them. */
export const acquisitions: Section<unknown> = section({
  tag: 12,
  record: struct<Acquisition>(acquisitionFields),
  *list(view) {
    for (const { name, grants, queue } of view.leases.values()) {
      for (const one of [...grants, ...queue]) if (one.names[0] === name) yield one;
    }
  },
  *hashed(state) {
    for (const { grants, queue } of state.leases.values()) yield* [...grants, ...queue];
  },
  restore(state) {
    const queues = new Map<ByteString, Acquisition[]>();
    return {
      add(acquisition) {
        addToSession(state, acquisition);
        for (const name of acquisition.names) {
          const lease = state.leases.get(name);
          check(lease !== undefined, "an acquisition refers to an unknown lease");
          state.idleLeases.delete(idleKey(lease));
          if (acquisition.term > 0) addGrant(state, lease, acquisition);
          else if (queues.get(name)?.push(acquisition) === undefined) queues.set(name, [acquisition]);
        }
      },
      end() {
        for (const [name, queue] of queues) {
          queue.sort((a, b) => (comesBefore(a, b) ? -1 : 1));
          state.leases.set(name, { ...leaseOf(state, name), queue });
        }
      },
    };
  },
});

function addToSession(state: StoreState, acquisition: Acquisition): void {
  const { sequence, names, capacity, lockDelayMs, owner } = acquisition;
  const session = restoredSession(state, acquisition.session);
  check(owner === session.owner, "an acquisition does not have the owner of its session");
  check(new Set(names).size === names.length, "an acquisition names a lease twice");
  check(capacity === 0 || (names.length === 1 && lockDelayMs === 0), "a shared acquisition is invalid");
  // Otherwise a later command with this sequence number would run, and replace the acquisition.
  check(sequence < session.ackedBelow || session.responses.has(sequence), "an acquisition has no response");
  check(session.acquisitions.set(sequence, acquisition), "an acquisition appears twice");
  session.leaseNames += names.length;
  countAcquisition(state, acquisition, 1);
}

function addGrant(state: StoreState, lease: LeaseState, grant: Acquisition): void {
  check(hasRoom(lease, grant.capacity), "a lease has more grants than it has room for");
  check(
    grant.term > (lease.grants.at(-1)?.term ?? 0) && grant.term <= state.revision,
    "the terms of grants are out of range or not in ascending order",
  );
  state.leases.set(lease.name, { ...lease, grants: [...lease.grants, grant] });
}

// Queues

const pausedQueues = section({
  tag: 20,
  record: queueNameField,
  *list(view) {
    for (const { name, isPaused } of view.queues.byName.values()) if (isPaused) yield name;
  },
  restore: each((state, name) => setPaused(state, name, true)),
});

export type StoredMessage = Omit<Message, "hash">;

export const messageFields: Fields<StoredMessage> = {
  name: queueNameField,
  id: positive,
  ...bodyFields,
  state: messageStateField,
  orderingKey: orUndefined(messageKeyField),
  deduplication: orUndefined(deduplicationField),
  keyRevision: positive,
  dueRevision: positive,
  maxAttempts: orUndefined(positive),
  retentionMs: since(2, optional(keyTtlField)),
  keepsPlace: since(2, flag),
  attempts: integer(0, maxStartRevision),
  crashes: integer(0, maxStartRevision),
  crashesInRow: integer(0, maxStartRevision),
  crashedMs: nonNegative,
  isLastChance: boolean,
  reason: reasonField,
  failedBy: listOf(positive, maxFailedWorkers, 0),
  newSessionsFrom: nonNegative,
  atMs: nonNegative,
  delivery: orUndefined(
    struct<Delivery>({
      term: positive,
      session: positive,
      holder: holderField,
      maxAttempts: positive,
      retentionMs: keyTtlField,
      maxCrashes: positive,
      maxCrashDelayMs: crashDelayField,
      isInnocent: boolean,
      isReplaced: boolean,
      serial: nonNegative,
    }),
  ),
  timer: orUndefined(
    struct<MessageTimer>({
      key: queueNameField,
      id: positive,
      ttlMs: keyTtlField,
      revision: nonNegative,
      dueMs: nonNegative,
    }),
  ),
};

export const messages: Section<unknown> = section({
  tag: 21,
  record: struct<StoredMessage>(messageFields),
  *list(view) {
    for (const queue of view.queues.byName.values()) {
      for (const each of Object.values(queue.messages)) yield* each.values();
    }
  },
  restore: each((state, message) => {
    const { name, id, delivery, timer } = message;
    const newest = Math.max(id, message.dueRevision, message.keyRevision, delivery?.term ?? 0);
    check(newest <= state.revision, "a message has a future revision");
    check(findMessage(state, name, id) === undefined, "a message appears twice");
    check((message.state === "inFlight") === (delivery !== undefined), "a delivery does not fit its message");
    const isOwnTimer = timer === undefined ? delivery === undefined : timer.key === name && timer.id === id;
    check(isOwnTimer, "a timer does not fit its message");
    replaceMessage(state, undefined, { ...message, hash: hashOfContent(message) });
  }),
});

// Application-defined machines

/** The hash omits the machines, because a machine's representation depends on whether the node has its code. */
const hashed = (): [] => [];
const machineData = byteArray(maxValueBytes);
const pieceBytes = 65_536;

type MachineParts = "base" | "commands" | "failure" | "divergedAt" | "incoming";

/** `offset` is that of the machine's image. Restoring the later commands advances it. */
const machines = section({
  tag: 13,
  record: struct<Omit<HostedMachine, MachineParts> & { readonly name: string }>({
    name: id,
    version: nonNegative,
    offset: nonNegative,
    logged: struct({ offset: nonNegative, bytes: nonNegative }),
  }),
  list: (view) => [...view.machines].map(([name, one]) => ({ ...one, name, offset: one.base.offset })),
  hashed,
  restore: each((state, { name, ...fields }) =>
    Object.assign(hostedMachine(state, name), fields, { base: { offset: fields.offset, pieces: [] } }),
  ),
});

const machineImages = section({
  tag: 15,
  record: struct({ name: id, piece: machineData }),
  *list(view) {
    for (const [name, { base }] of view.machines) {
      for (const piece of piecesOf(base, pieceBytes)) yield { name, piece };
    }
  },
  hashed,
  restore: each((state, { name, piece }) => hostedMachine(state, name).base.pieces.push(piece)),
});

const machineCommands = section({
  tag: 16,
  record: struct({
    name: id,
    command: struct<LoggedCommand>({
      version: nonNegative,
      index: nonNegative,
      maxResultBytes: nonNegative,
      session: nonNegative,
      sequence: nonNegative,
      data: machineData,
      isAtomic: since(2, flag),
    }),
  }),
  *list(view) {
    for (const [name, { commands }] of view.machines) for (const command of commands) yield { name, command };
  },
  hashed,
  restore: each((state, { name, command }) => {
    const stored = state.sessions.get(command.session)?.responses.get(command.sequence);
    storeCommand(hostedMachine(state, name), command, stored?.kind === "machineResult" ? stored : undefined);
  }),
});

export type SectionTable = Readonly<Record<string, Section<unknown>>>;

/** All sections by name, in the order of a snapshot. A record refers only to records of earlier sections. */
export const sections: SectionTable = {
  version,
  store,
  etcdUrls,
  roles,
  users,
  removals,
  keyAccounts,
  headroomAccounts,
  sessions,
  responses,
  pairs: pairsSection(),
  keyTimers,
  history,
  leases,
  acquisitions,
  pausedQueues,
  messages,
  machines,
  machineImages,
  machineCommands,
};
