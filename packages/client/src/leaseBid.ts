import type { Cancel } from "@quorate/raft";
import type { SessionMember } from "./clientSession.ts";
import type { Patience } from "./patience.ts";
import type { SessionLease } from "./protocol/index.ts";

export type BidState =
  | { readonly kind: "waiting" }
  | { readonly kind: "granted"; readonly term: number }
  /** The grant timed out or was broken before it was claimed. */
  | { readonly kind: "gone" }
  | { readonly kind: "ended" };

export class LeaseBid implements SessionMember {
  #state: BidState = { kind: "waiting" };
  /** True once a lease set has included this acquire. After that, a set without it means that it is gone. */
  #isKnown = false;
  #wake: () => void = () => {};

  changed(lease: SessionLease | undefined): void {
    if (lease === undefined) {
      if (this.#isKnown) this.#become({ kind: "gone" });
      return;
    }
    this.#isKnown = true;
    if (lease.term > 0) this.#become({ kind: "granted", term: lease.term });
  }

  /** Called after a renewal sent after the acquire was queued. If the acquire is still unlisted, it is gone. */
  refreshed(): void {
    if (!this.#isKnown) this.#become({ kind: "gone" });
  }

  renewed(): void {}

  ended(): void {
    this.#become({ kind: "ended" });
  }

  /** Waits for the final state. Returns `waiting` if the call is cancelled first. */
  outcome(patience: Patience): Promise<BidState> {
    return new Promise((resolve) => {
      let cancelEnd: Cancel = () => {};
      const look = (): void => {
        if (this.#state.kind === "waiting" && patience.ended === undefined) return;
        this.#wake = () => {};
        cancelEnd();
        resolve(this.#state);
      };
      this.#wake = look;
      cancelEnd = patience.onEnd(look);
      look();
    });
  }

  #become(state: BidState): void {
    if (this.#state.kind !== "waiting") return;
    this.#state = state;
    this.#wake();
  }
}
