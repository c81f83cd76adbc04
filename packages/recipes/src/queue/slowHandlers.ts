/** Reports a handler that has no time limit and may hang. */

import { QuorateError, Timer } from "@quorate/base";
import { type SlowDelivery, slowDeliveryKey, slowHandlerMs } from "@quorate/protocol";
import type { SupervisedTask } from "../supervision/task.ts";
import type { QueueContext } from "./context.ts";
import type { Delivery } from "./delivery.ts";

const repeatMs = 30_000;

/** A worker has one timer for its oldest handler, because a timer for each message would slow down short jobs. */
export class SlowHandlers {
  readonly #queue: QueueContext;
  readonly #task: Pick<SupervisedTask, "setWarning" | "clearProblem">;
  /** Oldest first. */
  readonly #running: Set<Delivery<unknown>> = new Set();
  readonly #timer: Timer;

  constructor(queue: QueueContext, task: Pick<SupervisedTask, "setWarning" | "clearProblem" | "ended">) {
    this.#queue = queue;
    this.#task = task;
    this.#timer = new Timer(queue.clock, task.ended);
  }

  started(message: Delivery<unknown>): void {
    this.#running.add(message);
    if (!this.#timer.isSet) this.#check();
  }

  ended(message: Delivery<unknown>): void {
    this.#running.delete(message);
    this.#task.clearProblem(message);
  }

  #check(): void {
    const [oldest] = this.#running;
    if (oldest === undefined) return;
    const leftMs = Math.ceil(slowHandlerMs - oldest.ageMs);
    this.#timer.set(leftMs > 0 ? leftMs : repeatMs, () => this.#check());
    if (leftMs <= 0) this.#report(oldest);
  }

  #report(message: Delivery<unknown>): void {
    const { kv, logger, name } = this.#queue;
    const text =
      `The handler of message ${message.id} has run for ${Math.floor(message.ageMs / 60_000)} minutes, and keeps ` +
      "its slot until it returns. Set runTimeoutMs to limit it, or to Infinity if it may take this long.";
    this.#task.setWarning(message, new QuorateError("TIMED_OUT", text, { outcome: "unknown" }));
    const slow: SlowDelivery = { id: Number(message.id), term: message.term };
    kv.put(slowDeliveryKey(name), slow, { ttlMs: 3 * repeatMs }).catch((error: unknown) => {
      logger.warn({ queue: name, err: error }, "Failed to raise the alarm for a slow handler.");
    });
  }
}
