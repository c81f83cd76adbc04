/** Helpers that send lease commands from sessions and from the leader. */
import type { Command, CommandResult, DueKind } from "@quorate/protocol";
import type { Log } from "./log.ts";

interface AcquireOptions {
  readonly wait?: boolean;
  readonly priority?: number;
  readonly requestHandover?: boolean;
  readonly isElection?: true;
  readonly lockDelayMs?: number;
  readonly preempt?: true;
  readonly capacity?: number;
  readonly downgrades?: number;
}

export function acquireCommand(
  names: readonly string[],
  holder: string,
  options: AcquireOptions = {},
): Command {
  const { wait = true, priority = 0, requestHandover = false, lockDelayMs = 0, ...more } = options;
  return {
    kind: "acquireLease",
    names,
    wait,
    priority,
    requestHandover,
    lockDelayMs,
    ...more,
    holder,
    data: new Uint8Array(0),
    format: "bytes",
  };
}

/** A session that assigns its own sequence numbers. */
export class TestSession {
  readonly id: number;
  sequence = 0;
  readonly #log: Log;

  constructor(log: Log, ttlMs?: number) {
    this.#log = log;
    this.id = log.openSession(ttlMs);
  }

  run(command: Command, sequence: number = this.next()): CommandResult {
    return this.#log.runIn({ session: this.id, sequence, ackedBelow: 1 }, command);
  }

  next(): number {
    this.sequence += 1;
    return this.sequence;
  }

  acquire(names: string | readonly string[], options: AcquireOptions = {}, sequence?: number): CommandResult {
    const command = acquireCommand(typeof names === "string" ? [names] : names, `party ${this.id}`, options);
    return this.run(command, sequence);
  }

  release(name: string, term: number): CommandResult {
    return this.run({ kind: "releaseLease", lease: { name, term } });
  }

  claim(name: string, term: number): CommandResult {
    return this.run({ kind: "claimLease", lease: { name, term } });
  }
}

export function due(
  log: Log,
  what: DueKind,
  name: string,
  term: number,
  leaderTerm: number = log.term,
): void {
  log.run({ kind: "leasesDue", leaderTerm, due: [{ what, name, term }] });
}

/** Expires the sessions in one entry. */
export function expire(log: Log, ...clients: TestSession[]): void {
  const sessions = clients.map(({ id }) => ({ session: id, renewals: 0 }));
  log.run({ kind: "expireSessions", leaderTerm: log.term, sessions });
}

/** Returns the term of an immediate grant. Throws for any other result. */
export function grantedTerm(result: ReturnType<TestSession["acquire"]>): number {
  if (result.kind !== "leaseGranted") throw new Error(`Expected a grant, but got ${result.kind}`);
  return result.term;
}
