/** A leader's tasks on a fake Raft node, in virtual time. */

import { silentLogger } from "@quorate/base";
import { createMachineHost, type MachineHost } from "@quorate/kv";
import { type Command, decodeProposal, encodeProposal } from "@quorate/protocol";
import { Leadership } from "../../../packages/kv/src/server/tasks/leadership.ts";
import { type VirtualClock, virtualClock } from "../../harness/virtualClock.ts";
import { FakeRaftNode } from "./fakeRaftNode.ts";

export const ttlMs = 4_000;
export const heartbeatMs = 50;
/** Sessions per entry. */
export const batchSize = 8;

export function startLeadership({
  clock,
  host,
  node,
}: Pick<SessionFixture, "clock" | "host" | "node">): Leadership {
  const membership = { createAutopilot: () => ({ start() {} }) };
  return new Leadership(
    { node, host, clock, logger: silentLogger, membership, waits: { leadershipLost() {} } },
    {
      heartbeatMs,
      electionTimeoutMinMs: 150,
      electionTimeoutMaxMs: 300,
      maxSessionsPerBatch: batchSize,
      maxBatchesInFlight: 2,
    },
  );
}

export class SessionFixture {
  readonly clock: VirtualClock = virtualClock();
  readonly host: MachineHost = createMachineHost();
  readonly node: FakeRaftNode = new FakeRaftNode(this.host.machine);

  start(): Leadership {
    return startLeadership(this);
  }

  commit(command: Command): number {
    const { result } = this.node.commit(encodeProposal({ origin: { kind: "anonymous" }, command }));
    return result.kind === "sessionOpened" ? result.session : 0;
  }

  open(): number {
    return this.commit({ kind: "openSession", ttlMs });
  }

  /** Attaches a key, using sequence number `n`. */
  attach(session: number, n: number, key: string): void {
    const origin = { kind: "session", session, sequence: n, ackedBelow: n } as const;
    const value = new Uint8Array(1);
    const write = { key, value, format: "bytes", condition: { kind: "none" }, attached: true } as const;
    this.node.commit(encodeProposal({ origin, command: { kind: "put", ...write } }));
  }

  expiries(): number[] {
    return this.node.proposed.flatMap(expiredBy);
  }

  /** Intercepts expiry proposals. Other proposals commit immediately. */
  onExpiry(react: () => Promise<void> | undefined): void {
    const { node } = this;
    node.onPropose = () => (expiredBy(node.proposed.at(-1)).length > 0 ? react() : undefined);
  }
}

// Returns the sessions that a proposal would expire.

export function expiredBy(data: Uint8Array | undefined): number[] {
  const decoded = decodeProposal(data ?? new Uint8Array(0));
  if (decoded.kind !== "proposal" || decoded.proposal.command.kind !== "expireSessions") return [];
  return decoded.proposal.command.sessions.map(({ session }) => session);
}
