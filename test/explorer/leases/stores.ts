/**
 * Interns the states of the real state machine, and applies each command to each state only once.
 *
 * Only the order of log indexes matters, so each entry gets the next index above those in the state. This
 * merges states that differ only in the number of entries that led to them. A client's command repeats the previous
 * index instead, as it does in a batch.
 */

import type { StoreState } from "@quorate/kv/machine";
import { type Command, type CommandResult, encodeProposal, type SessionLease } from "@quorate/protocol";
import type { Subject } from "./subject.ts";

export interface ExploredCommand {
  readonly label: string;
  readonly command: Command;
  /** The sending client, or -1 for the leader or an administrator. */
  readonly client: number;
  readonly sequence: number;
  readonly data: Uint8Array;
}

export interface SessionInfo {
  readonly renewals: number;
  readonly idleMs: number;
  readonly leases: readonly SessionLease[];
}

interface Known {
  readonly state: StoreState;
  readonly index: number;
  /** By client. Undefined if the session has ended. */
  readonly sessions: readonly (SessionInfo | undefined)[];
  readonly term: number;
  readonly holder: number;
}

export interface AppliedCommand {
  readonly store: number;
  readonly result: CommandResult;
}

export const name = "x";

export class Stores {
  readonly commands: ExploredCommand[] = [];
  readonly sessions: number[] = [];
  readonly #subject: Subject;
  readonly #known: Known[] = [];
  readonly #ids: Map<string, number> = new Map();
  readonly #commandIds: Map<string, number> = new Map();
  readonly #applied: Map<string, AppliedCommand> = new Map();

  constructor(subject: Subject, ttlsMs: readonly number[]) {
    this.#subject = subject;
    const state = subject.machine.createStore();
    for (const ttlMs of ttlsMs) {
      const data = encodeProposal({ origin: { kind: "anonymous" }, command: { kind: "openSession", ttlMs } });
      const index = this.sessions.length + 1;
      subject.machine.applyEntry(state, { index, term: 1, kind: "command", data });
      this.sessions.push(index);
    }
    this.#intern(state);
  }

  get size(): number {
    return this.#known.length;
  }

  state(store: number): StoreState {
    return this.#at(store).state;
  }

  /** Returns undefined if the client's session has ended. */
  session(store: number, client: number): SessionInfo | undefined {
    return this.#at(store).sessions[client];
  }

  /** Returns the client's acquisition with this sequence number. */
  lease(store: number, client: number, sequence: number): SessionLease | undefined {
    return this.session(store, client)?.leases.find((lease) => lease.sequence === sequence);
  }

  /** Returns the term of the last grant and the holder's session, which is 0 if there is no holder. */
  grant(store: number): { readonly term: number; readonly holder: number } {
    return this.#at(store);
  }

  /** Interns a command. If `client` is given, the command belongs to that client's session. */
  command(label: string, command: Command, client = -1, sequence = 0): number {
    const key = `${label}/${client}/${sequence}`;
    const known = this.#commandIds.get(key);
    if (known !== undefined) return known;
    const session = this.sessions[client];
    const data = encodeProposal({
      origin:
        session === undefined ? { kind: "anonymous" } : { kind: "session", session, sequence, ackedBelow: 1 },
      command,
    });
    this.#commandIds.set(key, this.commands.length);
    return this.commands.push({ label, command, client, sequence, data }) - 1;
  }

  apply(store: number, command: number, term: number): AppliedCommand {
    const key = `${store}/${command}/${term}`;
    const known = this.#applied.get(key);
    if (known !== undefined) return known;
    const { state, index: nextIndex } = this.#at(store);
    const copy = this.#subject.machine.viewOf(state);
    copy.generation += 1; // Makes the copy clone shared sessions before changing them.
    const { data, client } = this.commands[command]!;
    const index = client >= 0 ? nextIndex - 1 : nextIndex;
    const result = this.#subject.machine.applyEntry(copy, { index, term, kind: "command", data });
    const applied = { store: this.#intern(copy), result };
    this.#applied.set(key, applied);
    return applied;
  }

  #at(store: number): Known {
    return this.#known[store]!;
  }

  #intern(state: StoreState): number {
    const { machine } = this.#subject;
    const index = 1 + Math.max(...this.sessions, ...usedIndexes(state));
    const key = `${index}/${machine.hashState(state)}`;
    const known = this.#ids.get(key);
    if (known !== undefined) return known;
    const { term, session } = machine.getLease(state, name);
    const sessions = this.sessions.map((id) => {
      const found = state.sessions.get(id);
      if (found === undefined) return undefined;
      const { renewals, idleMs } = found;
      return { renewals, idleMs, leases: machine.leaseSetOf(state, id)?.leases ?? [] };
    });
    this.#ids.set(key, this.#known.length);
    return this.#known.push({ state, index, sessions, term, holder: session }) - 1;
  }
}

function usedIndexes(state: StoreState): number[] {
  const changed = [...state.leases.values()].map((lease) => lease.changed);
  return [...changed, ...[...state.sessions.values()].map(({ version }) => version)];
}
