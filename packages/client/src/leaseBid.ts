import type { Cancel } from "@quorate/raft";
import type { LeaseSubscriber } from "./clientSession.ts";
import type { CallContext } from "./patience.ts";
import type { SessionLease } from "./protocol/index.ts";

export type AcquireState =
  | { readonly kind: "waiting" }
  | { readonly kind: "granted"; readonly term: number }
  /** The grant timed out or was broken before it was claimed. */
  | { readonly kind: "gone" }
  | { readonly kind: "ended" };

export class PendingAcquire implements LeaseSubscriber {
  #state: AcquireState = { kind: "waiting" };
  /** True once a lease set has included this acquire. After that, a set without it means that it is gone. */
  #isKnown = false;
  #wake: () => void = () => {};

  changed(lease: SessionLease | undefined): void {
    if (lease === undefined) {
      if (this.#isKnown) this.#settle({ kind: "gone" });
      return;
    }
    this.#isKnown = true;
    if (lease.term > 0) this.#settle({ kind: "granted", term: lease.term });
  }

  /** Called after a renewal sent after the acquire was queued. If the acquire is still unlisted, it is gone. */
  refreshed(): void {
    if (!this.#isKnown) this.#settle({ kind: "gone" });
  }

  renewed(): void {}

  ended(): void {
    this.#settle({ kind: "ended" });
  }

  /** Waits for the final state. Returns `waiting` if the call is cancelled first. */
  outcome(context: CallContext): Promise<AcquireState> {
    return new Promise((resolve) => {
      let cancelEnd: Cancel = () => {};
      const check = (): void => {
        if (this.#state.kind === "waiting" && context.ended === undefined) return;
        this.#wake = () => {};
        cancelEnd();
        resolve(this.#state);
      };
      this.#wake = check;
      cancelEnd = context.onEnd(check);
      check();
    });
  }

  #settle(state: AcquireState): void {
    if (this.#state.kind !== "waiting") return;
    this.#state = state;
    this.#wake();
  }
}
