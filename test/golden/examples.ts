/** Examples of every command and message, by kind. A kind without an example does not compile. */
import type { Command, CommandResult, RequestBody, ResponseBody } from "@quorate/protocol";
import {
  asIndex,
  asTerm,
  type Entry,
  type MemberId,
  type NodeId,
  type PeerMessage,
  votersOnly,
} from "@quorate/raft";

type Examples<Union extends { kind: string }> = {
  readonly [Each in Union as Each["kind"]]: readonly Omit<Each, "kind">[];
};

function examples<Union extends { kind: string }>(byKind: Examples<Union>): Union[] {
  return Object.entries(byKind).flatMap(([kind, list]) =>
    (list as object[]).map((fields) => ({ kind, ...fields }) as Union),
  );
}

export const member = "a.0123456789abcdef" as MemberId;
export const clusterId = "00112233445566778899aabbccddeeff";
const endpoint = "ws://a:7101";
const key = "k\u00ff";
const value = Uint8Array.of(9, 8);
const name = "x";
const holder = "me";
const session = 5;
const revision = 300;
const term = asTerm(7);
const index = asIndex(11);
const lease = { name, term };
const range = { from: "a", to: "b" };
const consistency = "local";
const limits = { historyRevisions: 10, historyBytes: 4_096, quotaBytes: 65_536 };
const stored = { key, value, format: "json" } as const;
const body = { value, format: "json" } as const;
const pair = { ...stored, createRevision: 3, modRevision: 4, version: 1 };
const page = { range, limit: 20, reverse: true, keysOnly: false };
const acquire = { names: [name, "y"], holder, format: "text", data: value, lockDelayMs: 500 } as const;

const alias = -(2n ** 62n) - 1n;
const selection = {
  sortBy: "value",
  minModRevision: 1,
  maxModRevision: 2,
  minCreateRevision: 3,
  maxCreateRevision: 4,
} as const;

export const commandExamples = examples<Command>({
  addUser: [{ name, roles: ["admin"], hashes: ["h".repeat(32)] }],
  removeUser: [{ name }],
  grantRole: [{ name, role: "r" }],
  revokeRole: [{ name, role: "r" }],
  addToken: [{ name, hash: "h".repeat(32) }],
  revokeTokens: [{ name, ids: [3, 4] }],
  addRole: [{ name, permissions: [{ prefix: key, access: "read" }] }],
  removeRole: [{ name }],
  grantPermissions: [{ name, permissions: [{ prefix: key, access: "write" }] }],
  revokePermission: [{ name, prefix: key }],
  put: [
    { ...stored, condition: { kind: "none" } },
    { ...stored, condition: { kind: "absent" }, attached: true },
    { ...stored, condition: { kind: "revision", revision }, fence: lease },
    { ...stored, condition: { kind: "none" }, attached: true, fence: lease },
    { ...stored, condition: { kind: "none" }, ttlMs: 60_000 },
    { ...stored, condition: { kind: "none" }, keepTtl: true, keepSession: true },
  ],
  delete: [
    { key, condition: { kind: "absent" } },
    { key, condition: { kind: "none" }, fence: lease },
  ],
  transaction: [
    {
      compares: [{ kind: "alias", key, operator: "=", alias }],
      onSuccess: [
        {
          kind: "transaction",
          compares: [{ kind: "version", key: "a", to: "b", operator: ">", number: -1 }],
          onSuccess: [{ kind: "put", key, value, format: "bytes", alias, previous: true }],
          onFailure: [
            { kind: "delete", key, previous: true },
            { kind: "deleteRange", range: page.range, previous: true },
            { kind: "list", ...page, ...selection, revision, count: true, exact: true },
          ],
        },
      ],
      onFailure: [
        { kind: "put", key, value: Uint8Array.of(), format: "bytes", keepValue: true, keepSession: true },
      ],
    },
    {
      compares: [
        { kind: "version", key, operator: "=", number: 1 },
        { kind: "createRevision", key, operator: "!=", number: 2 },
        { kind: "modRevision", key, operator: "<", number: 3 },
        { kind: "session", key, operator: ">", number: 4 },
        { kind: "value", key, operator: "=", value },
        { kind: "value", key, operator: "<=", value, format: "json" },
        { kind: "value", key, operator: ">=", value, format: "text" },
        { kind: "holds", lease },
      ],
      onSuccess: [
        { kind: "put", ...stored },
        { kind: "delete", key: "d" },
        { kind: "deleteRange", range },
      ],
      onFailure: [
        { kind: "put", ...stored, attached: true },
        { kind: "put", ...stored, sequential: true, expiry: { ttlMs: 5 } },
        { kind: "increment", key: "\x01", by: -2, ttlMs: 7 },
        { kind: "get", key },
        { kind: "list", ...page },
      ],
    },
    {
      compares: [],
      onSuccess: [{ kind: "put", key, value, format: "bytes", keepFormat: true }],
      onFailure: [],
    },
  ],
  openSession: [{ ttlMs: 1_200 }, { ttlMs: 1_200, lifeline: "12-ab", clientId: "cd" }, { ttlMs: Infinity }],
  closeSession: [{ session }],
  forceCloseSession: [{ session }],
  endDeadSessions: [{ end: "crashed", detectorId: "12-ab", sessions: [session] }],
  expireSession: [{ session, term }],
  expireSessions: [{ leaderTerm: 2, sessions: [{ session, renewals: 1 }] }],
  recordIdleTimes: [{ leaderTerm: 2, sessions: [{ session, renewals: 0, idleMs: 9 }] }],
  releaseSessions: [{ sessions: [5, 6] }],
  renewSessions: [{ sessions: [5, 6] }],
  leasesDue: [
    {
      leaderTerm: 2,
      due: (["passOn", "revoke", "finish", "endDelay", "grant"] as const).map((what) => ({ what, ...lease })),
    },
  ],
  acquireLease: [
    { ...acquire, wait: false, requestHandover: true, priority: -3 },
    { ...acquire, wait: true, requestHandover: false, priority: 3, preempt: true },
    {
      ...acquire,
      names: [name],
      lockDelayMs: 0,
      isElection: true,
      wait: false,
      requestHandover: false,
      priority: 0,
      capacity: 3,
      downgrades: term,
    },
  ],
  cancelAcquire: [{ sequence: 4 }],
  claimLease: [{ lease }],
  releaseLease: [{ lease }],
  loseLease: [{ lease }],
  updateLease: [{ lease, format: "bytes", data: value }],
  breakLease: [
    { name, afterMs: 5, force: true },
    { name, afterMs: 0, force: false, ifTerm: 7 },
  ],
  requestHandover: [{ name }],
  recordTimers: [{ leaderTerm: 2, timers: [{ what: "finish", ...lease, remainingMs: 9 }] }],
  recordGrace: [{ leaderTerm: 2, remainingMs: 9 }],
  endGrace: [{ leaderTerm: 2 }],
  skipGracePeriod: [{}],
  machineCommand: [
    { name, version: 2, maxResultBytes: 300, data: Uint8Array.of(49) },
    { name, version: 2, maxResultBytes: 300, data: Uint8Array.of(49), minVersion: 2, fence: lease },
  ],
  machineImage: [{ leaderTerm: 3, name, offset: 257, bytes: 2, pieceOffset: 1, data: Uint8Array.of(49) }],
  setLimits: [{ limits }, { limits: {} }],
  checkHash: [{ index, digest: [1, 0xffffffff], node: "a", machines: [{ name, results: 1, state: 2 }] }],
  raiseVersion: [{ leaderTerm: 2, version: 3, release: "1.2.3" }],
  advanceKeyClock: [
    { leaderTerm: 3, clockMs: 70_000, revision },
    { leaderTerm: 3, clockMs: 70_000, revision, wallMs: 1.9e12, downUntilMs: 1.8e12 },
  ],
  bumpRevision: [{ revision }],
  openAliasedSession: [{ alias, ttlMs: 9e12 }],
  closeAliasedSession: [{ alias }],
  compact: [{ revision }],
  startRevision: [{ revision, minRevision: 0 }],
  raiseRevision: [{ revision }],
  publishEtcdUrl: [{ node: "a", url: "http://a:2379" }],
  sendMessage: [
    { name, ...body, maxMessages: 9 },
    {
      name,
      ...body,
      maxMessages: 9,
      orderingKey: "o",
      deduplication: { id: "d", windowMs: 5 },
      delayMs: 6,
      atMs: 7,
      maxAttempts: 3,
      replace: true,
      fence: lease,
    },
    { name, ...body, maxMessages: 9, retentionMs: 8 },
  ],
  receiveMessages: [
    {
      name,
      max: 2,
      visibilityTimeoutMs: 100,
      maxAttempts: 3,
      isDefault: true,
      maxCrashes: 6,
      crashDelaysMs: [0, 9],
      retentionMs: 4,
      holder,
      workers: [7],
    },
  ],
  extendMessage: [{ ...lease, id: 3, serial: 1, visibilityTimeoutMs: 100, isInnocent: true }],
  settleMessage: [{ ...lease, id: 3, answer: "nack", delayMs: 5, reason: "r", isUnseen: true }],
  cancelMessage: [
    { name, message: { kind: "id", id: 3 } },
    { name, message: { kind: "deduplicationId", id: "d" }, fence: lease },
    { name, message: { kind: "id", id: 3 }, isDone: true },
  ],
  pauseQueue: [{ name, isPaused: true, fence: lease }],
  redriveMessages: [{ name, from: 1, to: 2, fence: lease }],
  purgeMessages: [{ name, from: 1, to: 2, state: "dead", fence: lease }],
});

export const requestExamples = examples<RequestBody>({
  execute: [{ proposal: value }],
  get: [
    { key, consistency: "linearizable" },
    { key, consistency, revision },
  ],
  list: [
    { ...page, consistency },
    { ...page, consistency, revision, count: true },
    { ...page, consistency, ...selection },
  ],
  keepAlive: [{ session }],
  sessionTime: [{ session }],
  status: [{}],
  transfer: [{ target: "b" }],
  listAccess: [{}],
  listAlarms: [{}],
  upgrade: [{}],
  sessionExpiries: [{ sessions: [session, 9] }],
  keyTime: [{ key: "rate/alice" }],
  usage: [{ prefix: "rate/" }],
  listMembers: [{}],
  changeMembers: [
    {
      changes: [
        { kind: "promote", member: "a" },
        { kind: "demote", member: "b" },
        { kind: "remove", member: "c" },
        { kind: "move", member, endpoint },
      ],
      ifIndex: -1,
    },
  ],
  joinCluster: [{ member, endpoint, votes: true }],
  renew: [{ session, version: 1 }],
  renewAll: [{ sessions: [5, 6], versions: [1, 2] }],
  awaitSession: [{ session, version: 1 }],
  getLease: [{ name, consistency }],
  leaseHistory: [{ name, consistency }],
  awaitLease: [{ name, changed: 3 }],
  awaitLeases: [{ prefix: name, changed: 3 }],
  listLeases: [{ range, limit: 20, consistency }],
  listCandidates: [{ name, limit: 20, consistency }],
  listSessions: [{ from: 3, limit: 20, consistency }],
  watch: [{ range, from: 3, filter: "deletes", previous: true }],
  watchCredit: [{ watch: 3, consumedBytes: 100 }],
  unwatch: [{ watch: 3 }],
  queryMachine: [{ name, version: 2, query: "q", data: Uint8Array.of(49), consistency }],
  takeSnapshot: [{}],
  snapshotPart: [{ snapshot: "s", part: 3 }],
  getQueue: [{ name }],
  listQueues: [{ prefix: name, from: "y", limit: 20 }],
  peekMessages: [
    { name, select: { kind: "state", state: "dead", from: 3, limit: 20 } },
    { name, select: { kind: "id", id: 3 } },
    { name, select: { kind: "deduplicationId", id: "d" } },
  ],
  awaitMessages: [{ name, session, max: 2, ticket: 3 }],
  awaitMachine: [{ name, version: 2, query: "q", data: Uint8Array.of(49), offset: -1 }],
});

const results = examples<CommandResult>({
  put: [{ revision }],
  deleted: [{ revision, existed: true }],
  conflict: [{ modRevision: 4 }],
  accessChanged: [{ id: 3 }],
  denied: [{}],
  machineResult: [
    { failed: false, data: Uint8Array.of(49), reservedBytes: 300 },
    { failed: true, data: Uint8Array.of(49), reservedBytes: 300, isUndone: true },
  ],
  sessionOpened: [{ session }],
  sessionClosed: [{ existed: true }],
  sessionEnded: [{}],
  alreadyAcknowledged: [{}],
  outOfOrder: [{}],
  responsesFull: [{}],
  malformed: [{ reason: "r" }],
  refused: [{ reason: "r" }],
  transacted: [
    {
      revision,
      succeeded: true,
      results: [
        {
          kind: "nested",
          succeeded: false,
          results: [{ kind: "put", previous: { ...pair, session, alias } }],
        },
        { kind: "deleted", count: 1, previous: [pair] },
        { kind: "listed", pairs: [], more: false, count: 2 },
      ],
    },
    {
      revision,
      succeeded: true,
      results: [
        { kind: "put" },
        { kind: "deleted", count: 2 },
        { kind: "got", pair },
        { kind: "listed", pairs: [pair], more: false },
        { kind: "created", key: "s" },
        { kind: "incremented", value: -2 },
      ],
    },
  ],
  quotaExceeded: [{ neededBytes: 4, quotaBytes: 3, largest: [{ kind: "messages", queue: name, bytes: 2 }] }],
  tooLarge: [{ reason: "r" }],
  limitsSet: [{ limits }],
  done: [{ revision }],
  rejected: [{ reason: "compacted", bound: revision }],
  nothing: [{}],
  leaseGranted: [{ term }],
  leaseQueued: [{ ahead: 2 }, { ahead: 2, follows: 5 }],
  leaseUnavailable: [{ at: 1, term, holder }],
  gracePeriod: [{ forMs: 9 }],
  leaseDone: [{ term }, { term, next: { sequence: 5, term: 9 } }],
  leaseNotHeld: [{ term }],
  acquireCancelled: [{}],
  staleFence: [{ term }],
  messageSent: [{ id: 3, duplicate: true, scheduledMs: 7 }],
  queueFull: [{ messages: 9 }],
  messagesReceived: [
    {
      term,
      messages: [
        {
          id: 3,
          attempt: 2,
          crash: { inRow: 1, agoMs: 250 },
          isLastChance: true,
          ...body,
          orderingKey: "o",
          deduplicationId: "d",
        },
      ],
      more: true,
    },
  ],
  messageChanged: [{ outcome: "dead" }],
  messagesChanged: [{ count: 1, next: 2, to: 3 }],
});

const membership = {
  targetVoters: 3,
  removed: [member],
  clusterId,
  index,
  members: [{ id: "a", member, endpoint, role: "learner", leaving: false, promotes: true, replaces: "" }],
} as const;
const report = {
  ...lease,
  state: "held",
  transitions: 3,
  changed: 4,
  session,
  holder,
  data: value,
  format: "text",
  handover: true,
  waiting: 6,
  holders: 2,
  capacity: 3,
} as const;
const granted = { session, holder, priority: -3, state: "granted", term, fromMs: 10 } as const;

export const responseExamples = examples<ResponseBody>({
  executed: results.map((result) => ({ result })),
  got: [
    { pair: { ...pair, session }, revision },
    { pair: undefined, revision },
  ],
  listed: [
    { pairs: [pair], more: true, revision },
    { pairs: [], more: false, revision, count: 2 },
  ],
  queues: [
    {
      queues: [
        {
          name,
          ready: 1,
          heldBack: 9,
          delayed: 2,
          inFlight: 3,
          dead: 4,
          idleWorkers: 5,
          isPaused: true,
          oldestReadyAgeMs: 6,
          workers: 7,
          ackedPerMinute: 8,
          lastError: "e",
        },
      ],
      more: false,
    },
  ],
  messages: [
    {
      messages: [
        {
          id: 3,
          ...body,
          attempts: 2,
          crashes: 1,
          reason: "r",
          atMs: 4,
          holder,
          state: "heldBack",
          orderingKey: "o",
          deduplicationId: "d",
        },
      ],
      more: true,
    },
  ],
  alarms: [{ alarms: ["a"], isComplete: true }],
  queueTurn: [{ isTurn: true, ticket: 3 }],
  machineState: [
    { offset: 0, result: undefined },
    {
      offset: 257,
      result: { kind: "machineResult", failed: false, data: Uint8Array.of(49), reservedBytes: 1 },
    },
  ],
  access: [
    {
      listing: {
        users: [{ name, id: 3, roles: ["r"], tokens: [{ id: 4, hash: "" }] }],
        roles: [{ name: "r", permissions: [{ prefix: key, access: "read" }] }],
      },
    },
  ],
  upgraded: [{ version: 2 }],
  announcement: [
    { term, leader: "a", configuration: 4 },
    { term, leader: "a", configuration: 4, notCurrent: true },
    { term, leader: "a", configuration: 4, version: 2 },
  ],
  keptAlive: [{ alive: true }],
  sessionTime: [{ remainingMs: -1 }],
  sessionExpiries: [{ expiriesMs: [60_000, -1] }],
  keyTime: [{ remainingMs: 60_000 }, { remainingMs: -1 }],
  usage: [{ bytes: 104 }],
  status: [
    {
      status: {
        id: "a",
        pid: 1,
        standing: "voter",
        clusterId,
        role: "leader",
        term,
        leader: "b",
        commitIndex: 9,
        appliedIndex: 8,
        lastIndex: 10,
        revision,
        recovering: false,
        jobs: "draining",
        notReadyReason: "no leader",
        members: [{ id: "a", endpoint }],
        warnings: [{ code: "QUORUM_LOST", message: "c" }],
        release: "1.2.3",
        supportedVersion: 2,
        version: 1,
      },
    },
  ],
  failed: [
    { failure: { code: "C", message: "m", retryable: true, outcome: "unknown", leaderEndpoint: endpoint } },
  ],
  executedAll: [
    {
      responses: [
        { kind: "executed", result: { kind: "put", revision } },
        {
          kind: "failed",
          failure: { code: "C", message: "m", retryable: false, outcome: "none", leaderEndpoint: "" },
        },
      ],
    },
  ],
  transferred: [{ leader: "b", term }],
  members: [{ membership }],
  sessionState: [
    { alive: false, set: undefined },
    {
      alive: true,
      set: { version: 3, leases: [{ sequence: 4, term, claimed: true, ending: "revoked", handover: false }] },
    },
  ],
  renewedAll: [{ excluded: [session] }],
  lease: [{ lease: report, revision }],
  leaseHistory: [
    {
      lease: report,
      past: [{ term, session, holder, toRevision: 9, end: "lost", shared: true, fromMs: 10, toMs: 11 }],
      current: [granted],
      revision,
    },
  ],
  leaseChanges: [{ leases: [report], complete: true, changed: 4 }],
  leases: [{ leases: [report], more: true, revision }],
  candidates: [{ candidates: [granted], more: true, revision }],
  sessions: [
    {
      sessions: [{ session, ttlMs: 1_200, idleMs: 9, held: 1, waiting: 2, keys: 3, holder, user: "app" }],
      more: true,
      revision,
    },
  ],
  compacted: [{ oldestRevision: 3 }],
  overflowed: [{ revision }],
  watching: [{ revision }],
  changed: [
    {
      revision,
      changes: [
        { key, pair, previous: undefined },
        { key, pair: undefined, previous: pair },
      ],
      more: true,
    },
  ],
  watchProgress: [{ revision }],
  snapshotTaken: [
    { snapshot: "s", index, term, revision, membership },
    { snapshot: "s", index, term, revision, membership, pinned: { voters: ["a"], learners: ["b"] } },
  ],
  snapshotPart: [{ bytes: value }],
});

export const configuration = votersOnly([{ id: member, address: endpoint }]);
export const header = {
  lastIncluded: { index, term },
  chain: 12,
  configuration: { index: asIndex(3), configuration },
  bytes: 13,
  checksum: 14,
};
export const entries = (["noop", "command", "configuration"] as const).map(
  (kind, at): Entry => ({ kind, term, index: asIndex(index + 1 + at), data: value }),
);
const logEnd = { lastIndex: index, lastTerm: asTerm(6) };
const commitIndex = asIndex(10);
const requestId = { bootCount: 2, counter: 3 };
const peers = [{ nodeId: "a" as NodeId, address: endpoint }];

export const peerExamples = examples<PeerMessage>({
  preVoteRequest: [{ term, ...logEnd }],
  preVoteResponse: [{ term, granted: true }],
  voteRequest: [
    { term, ...logEnd, transfer: false },
    { term, ...logEnd, transfer: true },
  ],
  voteResponse: [{ term, granted: false }],
  appendRequest: [{ term, epoch: 5, prevIndex: index, prevTerm: asTerm(6), commitIndex, entries }],
  appendResponse: [
    { term, epoch: 5, result: { kind: "matched", matchIndex: index } },
    {
      term,
      epoch: 5,
      result: { kind: "rejected", rejectedIndex: index, hintIndex: asIndex(4), hintTerm: asTerm(3) },
    },
  ],
  heartbeat: [{ term, epoch: 5, commitIndex, token: 3 }],
  heartbeatResponse: [{ term, epoch: 5, token: 3 }],
  timeoutNow: [{ term, ...logEnd }],
  readIndexRequest: [{ term, requestId }],
  readIndexResponse: [{ term, requestId, readIndex: index }],
  snapshotChunk: [{ term, epoch: 5, header, offset: 4, data: value }],
  snapshotResponse: [{ term, epoch: 5, index, requestOffset: 4, offset: 6 }],
  bootstrapPrepare: [{ peers }],
  bootstrapPromise: [{ coordinator: member, peers }],
  bootstrapReject: [{ reason: "r" }],
  bootstrapCommit: [{ bootstrap: { clusterId, configuration } }],
  bootstrapAck: [{ clusterId }],
  diskReport: [{ level: "low" }],
});
