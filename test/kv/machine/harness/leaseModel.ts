/**
 * A simple, slow reference model of leases: one list of acquires that is rescanned after every command. It
 * shares no logic with the state machine.
 */

import type { AppliedEntry } from "@quorate/kv/machine";
import { type Command, type CommandResult, type Proposal, sessionWindow } from "@quorate/protocol";

interface ModelAcquire {
  readonly session: number;
  readonly sequence: number;
  readonly names: readonly string[];
  readonly priority: number;
  readonly at: number;
  readonly lockDelayMs: number;
  /** The highest priority of a holder that this acquire asks for a handover while it waits. */
  readonly asksUpTo: number;
  term: number;
  claimed: boolean;
  ending: "" | "revoked" | "preempted";
  breaking: boolean;
  handover: boolean;
}

type Acquire = Extract<Command, { kind: "acquireLease" }>;

interface ModelSession {
  readonly ttlMs: number;
  readonly responses: Map<number, CommandResult>;
  ackedBelow: number;
  renewals: number;
  idleMs: number;
}

function byRank(a: Pick<ModelAcquire, "priority">, b: Pick<ModelAcquire, "priority">): number {
  return b.priority - a.priority;
}

export class LeaseModel {
  revision = 0;
  acquires: ModelAcquire[] = [];
  readonly delayed: Map<string, number> = new Map();
  readonly lastTerms: Map<string, number> = new Map();
  /** The session, term, end reason and revision of each ended grant, by lease name. */
  readonly past: Map<string, readonly (readonly [number, number, string, number])[]> = new Map();
  readonly sessions: Map<number, ModelSession> = new Map();
  readonly attached: Map<string, number> = new Map();
  readonly keys: Map<string, number> = new Map();
  #raised = false;
  /** Numbers the commands, which may share a log index. */
  #serial = 0;

  apply(entry: AppliedEntry, { origin, command }: Proposal): CommandResult {
    this.#raised = false;
    this.#serial += 1;
    if (origin.kind === "anonymous") return this.#run(entry, command);
    const session = this.sessions.get(origin.session);
    if (session === undefined) return { kind: "sessionEnded" };
    session.ackedBelow = Math.max(session.ackedBelow, origin.ackedBelow);
    if (origin.sequence < session.ackedBelow) return { kind: "alreadyAcknowledged" };
    const stored = session.responses.get(origin.sequence);
    if (stored !== undefined) return stored;
    if (origin.sequence < Math.max(...session.responses.keys())) return { kind: "alreadyAcknowledged" };
    if (origin.sequence >= session.ackedBelow + sessionWindow) return { kind: "outOfOrder" };
    const result = this.#run(entry, command, origin);
    session.responses.set(origin.sequence, result);
    return result;
  }

  holder(name: string): ModelAcquire | undefined {
    return this.acquires.find((acquire) => acquire.term > 0 && acquire.names.includes(name));
  }

  waiting(name: string): readonly ModelAcquire[] {
    return this.acquires
      .filter((acquire) => acquire.term === 0 && acquire.names.includes(name))
      .sort((a, b) => byRank(a, b) || a.at - b.at);
  }

  #run(entry: AppliedEntry, command: Command, sender?: { session: number; sequence: number }): CommandResult {
    const released = command.kind === "releaseLease" ? this.holder(command.lease.name)?.names : undefined;
    const result = this.#decide(entry, command, sender);
    this.#settle(this.#serial);
    if (command.kind === "releaseLease" && result.kind === "leaseDone") {
      const next = this.holder(command.lease.name);
      if (next?.names.every((name) => released?.includes(name)) && next.session === sender?.session) {
        next.claimed = true;
        return { ...result, next: { sequence: next.sequence, term: next.term } };
      }
    }
    if (command.kind !== "acquireLease" || result.kind !== "nothing") return result;
    const acquire = this.acquires.find(({ at }) => at === this.#serial) as ModelAcquire;
    if (acquire.term > 0) return { kind: "leaseGranted", term: acquire.term };
    for (const name of acquire.names) {
      const holder = this.holder(name);
      if (holder !== undefined && holder.priority <= acquire.asksUpTo) holder.handover = true;
    }
    const lines = acquire.names.map((name) =>
      [this.holder(name) ?? [], this.waiting(name).slice(0, this.waiting(name).indexOf(acquire))].flat(),
    );
    const ahead = Math.max(...lines.map(({ length }) => length));
    const before = lines.find(({ length }) => length === ahead)?.at(-1);
    const isOwn =
      before?.session === acquire.session && acquire.names.every((name) => before.names.includes(name));
    return { kind: "leaseQueued", ahead, ...(isOwn && { follows: before.sequence }) };
  }

  #decide(
    entry: AppliedEntry,
    command: Command,
    sender?: { session: number; sequence: number },
  ): CommandResult {
    switch (command.kind) {
      case "openSession":
        this.sessions.set(entry.index, {
          ttlMs: command.ttlMs,
          responses: new Map(),
          ackedBelow: 1,
          renewals: 0,
          idleMs: 0,
        });
        return { kind: "sessionOpened", session: entry.index };
      case "closeSession": {
        const isOwn = sender?.session === command.session;
        const has = this.acquires.some(({ session }) => session === command.session);
        if (!isOwn && has) return { kind: "refused", reason: "" };
        return { kind: "sessionClosed", existed: this.#end([command.session], "closed") };
      }
      case "expireSessions":
        if (command.leaderTerm === entry.term) {
          const silent = command.sessions.filter(({ session, renewals }) =>
            this.#isSilent(session, renewals),
          );
          this.#end(
            silent.map(({ session }) => session),
            "expired",
          );
        }
        return { kind: "nothing" };
      case "recordIdleTimes":
        for (const { session, renewals, idleMs } of command.leaderTerm === entry.term
          ? command.sessions
          : []) {
          const found = this.sessions.get(session);
          if (found === undefined || !this.#isSilent(session, renewals)) continue;
          found.idleMs = Math.min(found.ttlMs, Math.max(found.idleMs, idleMs));
        }
        return { kind: "nothing" };
      case "renewSessions":
        for (const session of command.sessions) {
          const found = this.sessions.get(session);
          if (found === undefined) continue;
          found.renewals += 1;
          found.idleMs = 0;
        }
        return { kind: "nothing" };
      case "raiseVersion":
        return { kind: "nothing" };
      case "put":
        return this.#put(command, sender);
      default:
        return this.#lease(entry, command, sender);
    }
  }

  #put(command: Extract<Command, { kind: "put" }>, sender?: { session: number }): CommandResult {
    if (command.fence !== undefined) {
      const holder = this.holder(command.fence.name);
      if (holder?.term !== command.fence.term || !holder.claimed) {
        return { kind: "staleFence", term: holder?.term ?? 0 };
      }
    }
    this.#raise();
    this.keys.set(command.key, this.revision);
    this.attached.delete(command.key);
    if (command.attached === true && sender !== undefined) this.attached.set(command.key, sender.session);
    return { kind: "put", revision: this.revision };
  }

  #lease(
    entry: AppliedEntry,
    command: Command,
    sender?: { session: number; sequence: number },
  ): CommandResult {
    switch (command.kind) {
      case "acquireLease": {
        const busy = command.names.findIndex(
          (name) =>
            this.holder(name) !== undefined || this.waiting(name).length > 0 || this.delayed.has(name),
        );
        if (!command.wait && busy >= 0) {
          const holder = this.holder(command.names[busy] as string);
          return { kind: "leaseUnavailable", at: busy, term: holder?.term ?? 0, holder: holder ? "me" : "" };
        }
        this.#enqueue(this.#serial, command, sender);
        if (command.preempt) this.#preempt();
        return { kind: "nothing" };
      }
      case "cancelAcquire": {
        this.#remove(
          (acquire) => acquire.session === sender?.session && acquire.sequence === command.sequence,
          "cancelled",
        );
        return { kind: "acquireCancelled" };
      }
      case "claimLease":
      case "releaseLease":
      case "loseLease":
      case "updateLease": {
        const holder = this.holder(command.lease.name);
        if (holder?.term !== command.lease.term || holder.session !== sender?.session) {
          return { kind: "leaseNotHeld", term: holder?.term ?? 0 };
        }
        if (command.kind === "claimLease") holder.claimed = true;
        if (command.kind === "releaseLease") this.#remove((acquire) => acquire === holder, "released");
        if (command.kind === "loseLease") {
          this.#remove((acquire) => acquire === holder, holder.ending || "lost");
        }
        return { kind: "leaseDone", term: command.lease.term };
      }
      case "breakLease":
        return this.#break(command);
      case "requestHandover": {
        const holder = this.holder(command.name);
        if (holder === undefined) return { kind: "leaseNotHeld", term: 0 };
        holder.handover = true;
        return { kind: "leaseDone", term: holder.term };
      }
      case "leasesDue":
        if (command.leaderTerm !== entry.term) return { kind: "nothing" };
        for (const { what, name, term } of command.due) this.#due(what, name, term);
        return { kind: "nothing" };
      default:
        throw new Error(`The model does not support ${command.kind}`);
    }
  }

  #enqueue(at: number, command: Acquire, sender?: { session: number; sequence: number }): void {
    this.acquires.push({
      session: sender?.session ?? 0,
      sequence: sender?.sequence ?? 0,
      names: command.names,
      priority: command.priority,
      at,
      lockDelayMs: command.lockDelayMs,
      asksUpTo: command.requestHandover ? command.priority - Number(command.isElection ?? false) : -Infinity,
      term: 0,
      claimed: false,
      ending: "",
      breaking: false,
      handover: false,
    });
  }

  /** Preempts on behalf of the newest acquire. */
  #preempt(): void {
    const acquire = this.acquires.at(-1) as ModelAcquire;
    const holders = acquire.names.map((name) => this.holder(name)).filter((holder) => holder !== undefined);
    if (holders.some((holder) => byRank(acquire, holder) >= 0)) return;
    for (const holder of holders.filter(({ ending }) => ending === "")) {
      holder.ending = "preempted";
      holder.handover = true;
    }
    this.#remove((one) => holders.includes(one) && !one.claimed, "unclaimed");
  }

  #break({ name, afterMs, force, ifTerm }: Extract<Command, { kind: "breakLease" }>): CommandResult {
    const holder = this.holder(name);
    if (ifTerm !== undefined && ifTerm !== this.lastTerms.get(name)) {
      return { kind: "leaseNotHeld", term: holder?.term ?? 0 };
    }
    if (holder === undefined) {
      if (!this.delayed.delete(name)) return { kind: "leaseNotHeld", term: 0 };
      return { kind: "leaseDone", term: this.lastTerms.get(name) as number };
    }
    if (force || !holder.claimed) {
      this.#remove((acquire) => acquire === holder, "forced");
      if (force) this.#endIfUnused(holder.session);
    } else if (holder.ending !== "") return { kind: "leaseDone", term: holder.term };
    else if (afterMs === 0) holder.ending = "revoked";
    else {
      holder.breaking = true;
      holder.handover = true;
    }
    return { kind: "leaseDone", term: holder.term };
  }

  #isSilent(session: number, renewals: number): boolean {
    const found = this.sessions.get(session);
    const holds =
      this.acquires.some((acquire) => acquire.session === session && acquire.claimed) ||
      [...this.attached.values()].includes(session);
    return found?.renewals === renewals && (found.ttlMs !== Infinity || !holds);
  }

  #endIfUnused(session: number): void {
    if (this.acquires.some((acquire) => acquire.session === session)) return;
    if (this.sessions.get(session)?.ttlMs === Infinity) this.#end([session], "forced");
  }

  #due(what: string, name: string, term: number): void {
    const holder = this.holder(name);
    if (what === "endDelay") {
      if (this.lastTerms.get(name) === term) this.delayed.delete(name);
      return;
    }
    if (holder?.term !== term) return;
    if (what === "passOn" && !holder.claimed) {
      this.#remove((acquire) => acquire === holder, "unclaimed");
      this.#endIfUnused(holder.session);
    }
    if (what === "revoke" && holder.breaking && holder.ending === "") holder.ending = "revoked";
    if (what === "finish" && holder.ending !== "") {
      this.#remove((acquire) => acquire === holder, holder.ending);
    }
  }

  #end(ids: readonly number[], end: string): boolean {
    let existed = false;
    for (const id of ids) {
      existed = this.sessions.delete(id) || existed;
      for (const [key, session] of [...this.attached]) {
        if (session !== id) continue;
        this.attached.delete(key);
        this.keys.delete(key);
        this.#raise();
      }
    }
    this.#remove((acquire) => ids.includes(acquire.session), end);
    return existed;
  }

  #remove(isGone: (acquire: ModelAcquire) => boolean, end: string): void {
    const unclean = ["expired", "revoked", "preempted", "lost"].includes(end);
    for (const acquire of this.acquires.filter(isGone)) {
      for (const name of acquire.term === 0 ? [] : acquire.names) {
        const past = this.past.get(name) ?? [];
        this.past.set(name, [...past, [acquire.session, acquire.term, end, this.revision]]);
      }
      if (!unclean || acquire.term === 0 || acquire.lockDelayMs === 0) continue;
      for (const name of acquire.names) this.delayed.set(name, acquire.lockDelayMs);
    }
    this.acquires = this.acquires.filter((acquire) => !isGone(acquire));
  }

  #settle(serial: number): void {
    const waiting = this.acquires
      .filter(({ term }) => term === 0)
      .sort((a, b) => byRank(a, b) || a.at - b.at);
    for (const acquire of waiting) {
      const canGrant = acquire.names.every(
        (name) =>
          this.holder(name) === undefined && !this.delayed.has(name) && this.waiting(name)[0] === acquire,
      );
      if (!canGrant) continue;
      this.#raise();
      acquire.term = this.revision;
      acquire.claimed = acquire.at === serial;
      const behind = acquire.names.flatMap((name) => this.waiting(name));
      acquire.handover = behind.some(({ asksUpTo }) => acquire.priority <= asksUpTo);
      for (const name of acquire.names) this.lastTerms.set(name, acquire.term);
    }
  }

  #raise(): void {
    if (!this.#raised) this.revision += 1;
    this.#raised = true;
  }
}
