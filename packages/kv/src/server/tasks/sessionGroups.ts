/** Groups the open sessions by their process or by their client, and ends such groups for the failure detectors. */
import { type Clock, type Logger, type Steps, scheduled, type WorkQueue } from "@quorate/base";
import { type CommandOf, type CommandResult, encodeProposal } from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import type { SessionState, StoreState } from "../../machine/index.ts";
import { weightOf } from "../costs/weights.ts";
import type { ServerLimits } from "../limits.ts";
import { splitIntoBatches } from "./sessionExpirer.ts";

export interface DetectorPorts {
  readonly node: RaftNode<CommandResult>;
  readonly store: StoreState;
  readonly limits: ServerLimits;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Detector {
  readonly end: CommandOf<"endDeadSessions">["end"];
  groupOf(session: SessionState): string | undefined;
  submit(proposal: Uint8Array): Promise<unknown>;
  /** Called when a group gets its first session, with the owner of that session. */
  opened?(group: string, owner: number): void;
  /** Called when a group has lost its last session, with the same owner. */
  closed?(group: string, owner: number): void;
}

interface Group {
  readonly name: string;
  readonly owner: number;
  readonly sessions: Set<number>;
}

export class SessionGroups {
  readonly #ports: DetectorPorts;
  readonly #detector: Detector;
  readonly #byName: Map<string, Group> = new Map();
  readonly #bySession: Map<number, Group> = new Map();
  /** Paused while `maxBatchesInFlight` proposals are in flight. */
  readonly #batches: WorkQueue;
  #inFlight = 0;

  constructor(ports: DetectorPorts, detector: Detector) {
    this.#ports = ports;
    this.#detector = detector;
    this.#batches = ports.node.scheduler.queue("node");
  }

  has(group: string): boolean {
    return this.#byName.has(group);
  }

  /** Must be called when a session may have opened or ended. */
  update(id: number): void {
    const known = this.#bySession.get(id);
    const session = this.#ports.store.sessions.get(id);
    if (known === undefined && session !== undefined) {
      const name = this.#detector.groupOf(session);
      if (name === undefined) return;
      const group = this.#byName.get(name) ?? { name, owner: session.owner, sessions: new Set() };
      this.#byName.set(name, group);
      this.#bySession.set(id, group);
      if (group.sessions.add(id).size === 1) this.#detector.opened?.(name, group.owner);
    } else if (known !== undefined && session === undefined) {
      this.#bySession.delete(id);
      known.sessions.delete(id);
      if (known.sessions.size > 0) return;
      this.#byName.delete(known.name);
      this.#detector.closed?.(known.name, known.owner);
    }
  }

  /** Must run when a snapshot has replaced the state. */
  *rebuild(): Steps {
    for (const session of [...this.#bySession.keys(), ...this.#ports.store.sessions.keysArray()]) {
      yield this.update(session);
    }
  }

  /** Ends the sessions of a group. Submits a few batches at a time for all groups, so that they delay no write. */
  async end(group: string, detectorId: string, signal: AbortSignal): Promise<void> {
    const { store, limits, clock } = this.#ports;
    const { end, submit } = this.#detector;
    const all = [...(this.#byName.get(group)?.sessions ?? [])];
    const weigh = (session: number): number => weightOf(store.sessions.get(session));
    for (const sessions of splitIntoBatches(all, limits.maxSessionsPerBatch, weigh)) {
      await scheduled(this.#batches, () => {
        this.#inFlight += 1;
        if (this.#inFlight >= limits.maxBatchesInFlight) this.#batches.pause();
      });
      try {
        if (signal.aborted) return;
        const command = { kind: "endDeadSessions", end, detectorId, sessions } as const;
        await submit(encodeProposal({ origin: { kind: "anonymous" }, command, timeMs: clock.wallMs() }));
      } finally {
        this.#inFlight -= 1;
        this.#batches.resume();
      }
    }
  }
}
