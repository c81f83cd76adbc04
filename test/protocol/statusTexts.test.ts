/** Pins the words of a node's status. Other tests assert codes and facts. */
import type { WarningCondition, WarningFacts } from "@quorate/base";
import { describeQuotaUses, notReadyText, warningOf } from "@quorate/protocol";
import { expect, it } from "vitest";

type Examples = { readonly [Code in keyof WarningFacts]: readonly WarningFacts[Code][] };

const MiB = 1_048_576;
const quoted = { message: "Some error." };
const disk = { freeBytes: 1.5 * MiB, neededBytes: 9.5 * MiB, isVoter: true };
const lagging = { leader: "a", isLeader: false, limitMs: 5_000, slowerThanMs: undefined };
const risk = { voters: 3, target: 3, missing: ["b", "c"], isLeaderCurrent: true };
const certificate = { name: '"a"', expiresAt: "2030-01-01T00:00:00.000Z" };
const sessions = { noun: "sessions", limit: 100, share: 25 };

/** One example for each form of each sentence. */
const examples: Examples = {
  JOINING: [{}, { reason: quoted }],
  BOOTSTRAP_REJECTED: [{ peer: "b", reason: "some reason" }],
  NOT_MEMBER: [{}],
  REMOVED: [{ index: 7 }],
  RECOVERING: [
    { lost: "metadata", untilIndex: 7 },
    { lost: "entries", untilIndex: 7 },
  ],
  ROLLED_BACK: [quoted],
  QUORUM_LOST: [{}],
  NO_LEADER: [{ forMs: 30_000 }],
  OTHER_CLUSTER: [{ reason: "Some reason.", lastsMs: 20_000 }],
  REFUSED_BY_PEER: [undefined, "add"].map((change) => ({ peer: "b", reason: "some reason", change })),
  PEER_OUTDATED: [quoted],
  LINK_BROKEN: [{ from: "a", nodeId: "b", addresses: ["ws://b:1", "ws://b:2"], reason: "some reason" }],
  ELECTION_TIMEOUT_SHORT: [{ peer: "b", heartbeatMs: 200, electionTimeoutMinMs: 150 }],
  ELECTIONS_REPEATING: [{ lostLeaders: 4 }],
  DISK_STALLED: [{}],
  NOT_CURRENT: [lagging, { ...lagging, slowerThanMs: 300 }, { ...lagging, isLeader: true }],
  WRITES_STALLED: [{ leader: "a", limitMs: 5_000 }],
  WRITES_REFUSED: [{}, { lowDisks: ["a", "b"] }, { lowDisks: ["a"], refusesAll: true }],
  DISK_LOW: [
    { ...disk, level: "tight" },
    { ...disk, level: "exhausted" },
    { ...disk, level: "low", isVoter: false },
  ],
  QUOTA_LOW: [{ usedBytes: 859, quotaBytes: 1_000, uses: describeQuotaUses([]) }],
  MEMORY_LOW: [{ quotaBytes: 256 * MiB, neededBytes: 1_152 * MiB, limitBytes: 512 * MiB }],
  LIMIT_NEAR: [
    { ...sessions, used: 80, holders: [] },
    { ...sessions, used: undefined, holders: [{ user: "u", held: 20 }] },
  ],
  HISTORY_SHORT: [{ spanMs: 1_540, neededMs: 7_000, limit: "historyBytes", value: 1_000 }],
  WITNESS_FULL: [{ limit: 8 }, { limit: 2, user: "u" }],
  GRACE_PERIOD: [{ graceMs: 20_000 }],
  PEERS_INCOMPLETE: [{ named: 1, voters: ["a", "b", "c"] }],
  MEMBER_EVICTED: [{ nodeId: "b", address: "ws://b:1", leader: "a", unreachableMs: 60_000 }],
  QUORUM_AT_RISK: [risk, { ...risk, isLeaderCurrent: false }, { ...risk, voters: 2, missing: [] }],
  STATE_DIVERGED: [{ index: 7, leader: "a" }],
  REVISION_LOW: [{ revision: 7, minRevision: 9 }],
  LEASE_FLAPPING: [{ lease: "x", losses: 5, windowMs: 300_000 }],
  EVENT_LOOP_DELAYED: [{ delayMs: 400 }],
  THREAD_POOL_DELAYED: [{ delayMs: 400 }],
  TOO_MANY_ARCHIVES: [{ count: 3, prefix: "before-rejoin-" }],
  CERTIFICATE_EXPIRING: [
    { ...certificate, kind: "own", hasExpired: false },
    { ...certificate, kind: "ca", hasExpired: true },
  ],
  CREDENTIALS_INVALID: [quoted],
  CLOCK_JUMPED: [{ from: "2030-01-01T00:00:00.000Z", to: "2099-01-01T00:00:00.000Z" }],
  MACHINE_MISSING: [{ machine: "m", version: 2 }],
  MACHINE_HALTED: [{ machine: "m", failure: "Some failure." }],
  MACHINE_DIVERGED: [{ machine: "m", failure: "Some failure." }],
  MACHINE_UPGRADE_PENDING: [{ machine: "m", version: 2 }],
  MACHINE_SAVE_FAILED: [quoted],
  MACHINE_SLOW: [{ machine: "m", pauseMs: 800, activity: "applying a command" }],
  MACHINE_QUERIES_LIMITED: [{ machine: "m", query: "q", timeoutMs: 100, forMs: 2_000 }],
  MACHINE_STATE_CHANGED: [{ machine: "m", description: "Some description." }],
  MACHINE_ASYNC_FAILED: [{ machine: "m", failure: "some failure" }],
};

it("each warning has its recorded words", async () => {
  const lines = Object.entries(examples).flatMap(([code, all]) =>
    all.map((facts) => `${warningOf({ ...(facts as object), code } as WarningCondition)}\n`),
  );
  await expect(lines.join("")).toMatchFileSnapshot("testdata/warnings.txt");
});

it("each reason for not being ready has its recorded words", async () => {
  const reasons = [
    "closed",
    "stopping",
    "crashed",
    "unresponsive",
    "suspended",
    "unreached",
    "diskStalled",
    "notMember",
    "noLeader",
    "leaderUnreachable",
    "receivingSnapshot",
    "recovering",
    "far",
    "catchingUp",
    "notCurrent",
    "awaitingVote",
  ] as const;
  const lines = reasons.map((reason) => `${reason}: ${notReadyText(reason)}\n`);
  await expect(lines.join("")).toMatchFileSnapshot("testdata/notReady.txt");
});
