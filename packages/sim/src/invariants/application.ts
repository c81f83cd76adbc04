import type { Entry } from "@quorate/raft";
import { hashBytes, hashText, hashValue } from "../world/mix.ts";
import type { History, MemberHistory } from "./history.ts";

export interface AppliedEntry {
  readonly term: number;
  readonly dataHash: number;
  readonly resultHash: number;
}

/** Checks state machine safety: every member applies the same entries once, in order, with the same results. */
export class Application {
  private readonly applied: AppliedEntry[] = [];
  private readonly history: History;
  /** Called in log order when the first member applies an entry. `state` is that member's resulting state. */
  onFirst: ((entry: Entry, result: unknown, state: unknown) => void) | undefined;

  constructor(history: History) {
    this.history = history;
  }

  applies(member: MemberHistory, entry: Entry, result: unknown, state?: unknown): void {
    const { history } = this;
    if (entry.index !== member.appliedIndex + 1) {
      history.fail(
        "state machine safety",
        `${member.member} applies ${entry.index} after ${member.appliedIndex}`,
      );
    }
    member.appliedIndex = entry.index;
    const committed = history.committed[entry.index - 1];
    if (committed === undefined || committed.term !== entry.term) {
      history.fail(
        "state machine safety",
        `${member.member} applies entry ${entry.index} of term ${entry.term}, but ` +
          (committed === undefined
            ? "nothing was committed"
            : `an entry of term ${committed.term} was committed`),
      );
    }
    const dataHash = hashBytes(hashText(7, entry.kind), entry.data);
    const resultHash = hashValue(11, result);
    const first = this.applied[entry.index - 1];
    if (first === undefined) {
      this.applied[entry.index - 1] = { term: entry.term, dataHash, resultHash };
      this.onFirst?.(entry, result, state);
    } else if (first.dataHash !== dataHash || first.resultHash !== resultHash) {
      history.fail(
        "state machine safety",
        `${member.member} applied entry ${entry.index} with a different ` +
          `${first.dataHash === dataHash ? "result" : "command"} than the first member that applied it`,
      );
    }
  }
}
