/**
 * What each command costs a node. The protections against full disks, overload and long stalls all read this table. It
 * has no default, so a new command does not compile without a row. No result depends on the table.
 */
import {
  allOps,
  type ByteString,
  type Command,
  type CommandKind,
  type CommandOf,
  decodeProposal,
  type LeaseRef,
  maxBatchedItems,
  maxMessageBytes,
  maxNamesPerAcquire,
  peekCommandKind,
} from "@quorate/protocol";
import { type AppliedEntry, firstDeliveredTo, grantOf, type StoreState } from "../../machine/index.ts";
import { growthOfPut, growthOfTransaction } from "./growth.ts";
import {
  changeWeight,
  compactWeight,
  entryWeight,
  leasesWeight,
  transactionCost,
  type WriteCost,
  weightOf,
} from "./weights.ts";

export interface Traits<Of = unknown> {
  /**
   * Estimates how many bytes the command adds to the store. `bytes` is the size of its proposal. Undefined means next
   * to nothing, and admits the command on a full disk.
   */
  readonly growth: (store: StoreState, command: Of, bytes: number) => number | undefined;
  /** The cost of the stored data that the command reads, copies or returns. The proposal itself is counted anyway. */
  readonly cost: (store: StoreState, command: Of) => WriteCost;
  /** Whether the command must be applied in steps, because one step could cause an election. */
  readonly isSlow: false | ((store: StoreState, command: Of) => boolean);
  /** The command finishes what an earlier one began, so it is admitted even when all other writes are refused. */
  readonly finishes?: true;
}

/** A `small` command counts as growth above this size, which fits a lease's name, its holder and 1 KiB of data. */
const maxSmallCommandBytes = 2_048;

const noCost: WriteCost = { weight: 0, responseBytes: 0 };

/** Stores no data of the application, and does work only in proportion to its own size. */
const small: Traits = {
  growth: (_store, _command, bytes) => (bytes > maxSmallCommandBytes ? bytes : undefined),
  cost: () => noCost,
  isSlow: false,
};

/** Like `small`, but the work depends on what is stored. */
function weighing<Of>(weight: (store: StoreState, command: Of) => number): Traits<Of> {
  return { ...small, cost: (store, command) => ({ weight: weight(store, command), responseBytes: 0 }) };
}

/** May end the sessions that `find` returns, along with their keys and leases. */
function ending<Of>(find: (store: StoreState, command: Of) => readonly number[]): Traits<Of> {
  return {
    ...weighing((store, command) => sessionsWeight(store, find(store, command))),
    isSlow: (store, command) => haveManyKeys(store, find(store, command)),
  };
}

const closesSession = ending<{ readonly session: number }>((_, { session }) => [session]);
const compactsHistory = weighing(({ history }) => compactWeight * history.size);
const changesBatch = weighing(() => changeWeight * maxBatchedItems);
/** See `recountForbidden`. */
const changesPermissions: Traits = { ...small, isSlow: ({ accounts }) => accounts.sessions.size > 0 };

/** If the names are not known, assume the maximum, because a write in flight may still acquire them. */
const unknownLeasesWeight = changeWeight * maxNamesPerAcquire;
const changesGrant = weighing<{ readonly lease: LeaseRef }>((store, { lease }) => {
  const grant = grantOf(store.leases.get(lease.name), lease.term);
  return grant === undefined ? unknownLeasesWeight : leasesWeight(store, grant.names);
});

const commandTraits: { readonly [Kind in CommandKind]: Traits<CommandOf<Kind>> } = {
  put: { ...small, growth: (store, put) => growthOfPut(store, put, put.attached === true) },
  delete: { ...small, growth: () => undefined },
  advanceKeyClock: changesBatch,
  transaction: {
    growth: growthOfTransaction,
    cost: transactionCost,
    isSlow: ({ pairs, thresholds }, command) =>
      sum(allOps(command), (op) => (op.kind === "deleteRange" ? pairs.count(op.range) : 0)) >
      thresholds.keysPerStep,
  },

  machineCommand: {
    // The effect of a machine's command is unknown, and only such a command can shrink the machine's state.
    growth: (store, command, bytes) => small.growth(store, command, bytes) ?? 0,
    cost: (_, { maxResultBytes }) => ({ weight: maxResultBytes, responseBytes: maxResultBytes }),
    isSlow: false,
  },
  machineImage: small,

  openSession: small,
  closeSession: { ...closesSession, finishes: true },
  forceCloseSession: { ...closesSession, finishes: true },
  endDeadSessions: {
    ...weighing((store, { sessions }) => sessionsWeight(store, sessions)),
    isSlow: (store, { sessions }) =>
      haveManyKeys(store, sessions) || sessions.some((id) => firstDeliveredTo(store, id)),
  },
  openAliasedSession: small,
  closeAliasedSession: { ...ending(({ aliases }, { alias }) => [aliases.get(alias) ?? 0]), finishes: true },
  expireSession: closesSession,
  expireSessions: ending((_, { sessions }) => sessions.map(({ session }) => session)),
  recordIdleTimes: small,
  releaseSessions: small,
  renewSessions: small,

  acquireLease: weighing((store, { names, preempt, requestHandover }) =>
    leasesWeight(store, names, preempt || requestHandover ? changeWeight : 1),
  ),
  cancelAcquire: { ...weighing(() => unknownLeasesWeight), finishes: true },
  claimLease: { ...changesGrant, finishes: true },
  releaseLease: { ...changesGrant, finishes: true },
  loseLease: { ...changesGrant, finishes: true },
  updateLease: changesGrant,
  breakLease: {
    ...weighing(
      (store, { name }) => holdersWeight(store, name) + sessionsWeight(store, infiniteSessions(store, name)),
    ),
    isSlow: (store, { name }) => haveManyKeys(store, infiniteSessions(store, name)),
  },
  requestHandover: weighing((store, { name }) => holdersWeight(store, name)),
  leasesDue: ending((store, { due }) => due.flatMap(({ name, term }) => infiniteSessions(store, name, term))),
  recordTimers: small,
  recordGrace: small,
  endGrace: small,
  skipGracePeriod: small,

  sendMessage: { ...small, growth: (_store, _command, bytes) => bytes },
  receiveMessages: {
    ...small,
    // The bodies are not copied when the entry is applied, so they add no weight.
    cost: ({ queues }, { name, max }) => ({
      weight: changeWeight * max,
      responseBytes: Math.min(maxMessageBytes, queues.byName.get(name)?.bytes ?? 0),
    }),
  },
  extendMessage: small,
  settleMessage: small,
  cancelMessage: small,
  pauseQueue: small,
  redriveMessages: changesBatch,
  purgeMessages: changesBatch,

  setLimits: compactsHistory,
  checkHash: small,
  raiseVersion: small,
  bumpRevision: small,
  startRevision: small,
  compact: compactsHistory,
  raiseRevision: small,
  publishEtcdUrl: small,

  addUser: small,
  removeUser: changesPermissions,
  grantRole: changesPermissions,
  revokeRole: changesPermissions,
  addToken: small,
  revokeTokens: small,
  addRole: changesPermissions,
  removeRole: changesPermissions,
  grantPermissions: changesPermissions,
  revokePermission: changesPermissions,
};

export function traitsOf(kind: CommandKind): Traits<Command> {
  return commandTraits[kind] as Traits<Command>;
}

/** `bytes` is the size of the encoded proposal. */
export function writeCost(store: StoreState, command: Command, bytes: number): WriteCost {
  const { weight, responseBytes } = traitsOf(command.kind).cost(store, command);
  return { weight: entryWeight + bytes + weight, responseBytes };
}

/** Decodes the entry only if its kind of command can be slow. */
export function isSlow(store: StoreState, entry: AppliedEntry): boolean {
  const kind = entry.kind === "command" ? peekCommandKind(entry.data) : undefined;
  const rule = kind !== undefined && traitsOf(kind).isSlow;
  if (rule === false) return false;
  const decoded = decodeProposal(entry.data);
  return decoded.kind === "proposal" && rule(store, decoded.proposal.command);
}

function sessionsWeight({ sessions }: StoreState, ids: readonly number[]): number {
  return changeWeight * sum(ids, (id) => weightOf(sessions.get(id)));
}

function haveManyKeys({ sessions, thresholds }: StoreState, ids: readonly number[]): boolean {
  return sum(ids, (id) => sessions.get(id)?.keys.size ?? 0) > thresholds.keysPerStep;
}

function holdersWeight({ leases }: StoreState, name: ByteString): number {
  return changeWeight * (leases.get(name)?.grants.length ?? 0);
}

/** Returns the holders whose session has an infinite TTL, and so may end with its grant. Default: any term. */
function infiniteSessions({ leases, sessions }: StoreState, name: ByteString, term?: number): number[] {
  return (leases.get(name)?.grants ?? [])
    .filter((grant) => term === undefined || grant.term === term)
    .map(({ session }) => session)
    .filter((id) => sessions.get(id)?.ttlMs === Infinity);
}

function sum<Item>(items: readonly Item[], amountOf: (item: Item) => number): number {
  return items.reduce((total, item) => total + amountOf(item), 0);
}
