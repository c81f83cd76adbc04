/** Groups the open sessions by their process or by their client, for the failure detectors. */
import { type CommandOf, encodeProposal } from "@quorate/protocol";
import type { Steps } from "@quorate/raft";
import type { StoreState } from "../../machine/index.ts";
import { defaultServerLimits } from "../limits.ts";
import { splitIntoBatches, weightOf } from "./sessionExpirer.ts";

type End = CommandOf<"endDeadSessions">["end"];

export class SessionGroups {
  readonly #store: StoreState;
  readonly #end: End;
  readonly #changed: (detectorId: string) => void;
  readonly #groups: Map<string, Set<number>> = new Map();
  readonly #detectorIds: Map<number, string> = new Map();

  /** `changed` is called when a group gets its first session or loses its last. */
  constructor(store: StoreState, end: End, changed: (detectorId: string) => void = () => {}) {
    this.#store = store;
    this.#end = end;
    this.#changed = changed;
  }

  has(detectorId: string): boolean {
    return this.#groups.has(detectorId);
  }

  /** Must be called when a session may have opened or ended. */
  update(session: number): void {
    const before = this.#detectorIds.get(session);
    const now = this.#store.sessions.get(session)?.[this.#end === "crashed" ? "lifeline" : "clientId"];
    if (before === undefined && now !== undefined) {
      const group = this.#groups.get(now) ?? new Set();
      this.#detectorIds.set(session, now);
      this.#groups.set(now, group.add(session));
      if (group.size === 1) this.#changed(now);
    } else if (before !== undefined && now === undefined) {
      const group = this.#groups.get(before);
      this.#detectorIds.delete(session);
      group?.delete(session);
      if (group?.size !== 0) return;
      this.#groups.delete(before);
      this.#changed(before);
    }
  }

  /** Must run when a snapshot has replaced the state. */
  *rebuild(): Steps {
    for (const session of [...this.#detectorIds.keys(), ...this.#store.sessions.keysArray()])
      yield this.update(session);
  }

  /** Returns the proposals that end the sessions of a group. Submit one at a time, so that they delay no write. */
  proposals(detectorId: string, timeMs: number): Uint8Array[] {
    const all = [...(this.#groups.get(detectorId) ?? [])];
    const weigh = (session: number): number => weightOf(this.#store.sessions.get(session));
    return splitIntoBatches(all, defaultServerLimits.maxSessionsPerBatch, weigh).map((sessions) => {
      const command = { kind: "endDeadSessions", end: this.#end, detectorId, sessions } as const;
      return encodeProposal({ origin: { kind: "anonymous" }, command, timeMs });
    });
  }
}
