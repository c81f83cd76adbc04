/** The one status of a node. Waits, the log of warnings and the copy in the application's thread all follow it. */

import { type Cancel, type Cancellation, cancellable, type Notice } from "@quorate/base";
import { notReadyText, warningOf } from "@quorate/protocol";
import type { LocalStatus, RaftStatus } from "@quorate/raft";

/** The status of Raft, with sentences instead of codes. */
export type WordedStatus = Omit<LocalStatus, keyof RaftStatus> & RaftStatus;

/** `warnings` is called only if they are read, because a probe of the readiness does not need them. */
export function worded(
  status: LocalStatus,
  warnings: () => readonly Notice[] = () => status.warnings.map(warningOf),
): WordedStatus {
  return {
    ...status,
    notReadyReason: notReadyText(status.notReadyReason),
    get warnings() {
      return warnings();
    },
  };
}

/** `time` is published once a second, for the indexes and warnings that change without an event. */
type Change = "event" | "readiness" | "time";

export class ObservableStatus {
  readonly current: () => WordedStatus;
  readonly #listeners = new Set<(change: Change) => void>();

  constructor(current: () => WordedStatus) {
    this.current = current;
  }

  /** `listener` must not throw. It can be called within a turn of Raft, so it should read the status later. */
  observe(listener: (change: Change) => void): Cancel {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  publish(change: Change): void {
    for (const listener of this.#listeners) listener(change);
  }

  /** Resolves with the first status that meets the condition, or with undefined on cancellation. */
  async until(
    isMet: (status: WordedStatus) => boolean,
    cancellation: Cancellation,
  ): Promise<WordedStatus | undefined> {
    do {
      const status = this.current();
      if (isMet(status)) return status;
    } while (await cancellable<Change>(cancellation, (resolve) => this.observe(resolve)));
    return undefined;
  }
}
