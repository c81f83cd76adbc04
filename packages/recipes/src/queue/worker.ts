/** Implements `queue.process`. A worker receives only as many messages as it can start, so none waits in a buffer. */

import {
  AbortScope,
  type Cancel,
  onAbort,
  propertiesOf,
  QuorateError,
  requireFunction,
  Wakeup,
} from "@quorate/base";
import type { RequestOptions } from "@quorate/client-base";
import { HealthMonitor, releaseAfterMs } from "@quorate/client-base/internal";
import { maxReasonBytes } from "@quorate/protocol";
import type {
  ProcessOptions,
  QueueHandler,
  QueueMessage,
  QueueWorker,
  ReceiveOptions,
} from "../api/queue.ts";
import type { StopOptions } from "../api/recipes.ts";
import { checkOptions } from "../options.ts";
import { failureText, retryWaitMs, runScopedAttempt } from "../supervision/attempt.ts";
import type { SupervisedTask } from "../supervision/task.ts";
import type { QueueContext } from "./context.ts";
import type { Delivery } from "./delivery.ts";
import { HeldMessage } from "./heldMessage.ts";
import type { ReceiveCall } from "./receivers.ts";
import { SlowHandlers } from "./slowHandlers.ts";

/**
 * This many abandoned handlers take no slot, so that a message that hangs its handler does not stop one worker after
 * another. Each further one does.
 */
const maxAbandoned = 100;

export type Receive<Body> = (
  max: number,
  waits: boolean,
  options: ReceiveOptions,
  onStall?: ReceiveCall["onStall"],
) => Promise<Delivery<Body>[]>;

/** The queue object that starts a worker. */
interface Owner<Body> {
  readonly receive: Receive<Body>;
  /** Contains the worker while it runs. */
  readonly workers: Set<QueueWorker>;
  readonly closed: AbortSignal;
}

export function startWorker<Body>(
  queue: QueueContext,
  { receive, workers, closed }: Owner<Body>,
  handler: QueueHandler<Body>,
  given: ProcessOptions<Body>,
): QueueWorker {
  const options = checkOptions("queue.process", given);
  requireFunction(handler, "The handler");
  const { name } = queue;
  queue.supervisor.requireOpen();
  if (closed.aborted) throw new QuorateError("CLOSED", `The queue ${JSON.stringify(name)} is closed.`);
  const { signal, onError, healthCheck } = options;
  const health = healthCheck && new HealthMonitor(queue, `queue ${JSON.stringify(name)}`, healthCheck);
  const { task, done } = queue.supervisor.start<QueueMessage<Body>>(
    { recipe: "queue", name, signal, onError },
    (started) => new Worker(queue, started, receive, handler, options).run(health),
  );
  const close = async (stop: StopOptions = {}): Promise<void> => {
    const { timeoutMs, signal } = checkOptions("worker.close", stop);
    await task.close(timeoutMs, signal);
  };
  const worker = { closed: done, close, [Symbol.asyncDispose]: () => task.dispose() };
  workers.add(worker);
  task.ended.onEnd(() => workers.delete(worker));
  return worker;
}

class Worker<Body> {
  readonly #queue: QueueContext;
  readonly #task: SupervisedTask<QueueMessage<Body>>;
  readonly #receive: Receive<Body>;
  readonly #handler: QueueHandler<Body>;
  readonly #options: ProcessOptions<Body>;
  /** The deliveries whose handlers take a slot. */
  readonly #running: Set<HeldMessage<Body>> = new Set();
  /** Undefined if the application has chosen `runTimeoutMs`. */
  readonly #slow: SlowHandlers | undefined;
  readonly #changed: Wakeup = new Wakeup();
  #isWakeDeferred = false;
  /** The deliveries whose handler or final request has not ended. */
  #unsettled = 0;
  /** The handlers that have not returned, including abandoned ones. */
  #calls = 0;

  constructor(
    queue: QueueContext,
    task: SupervisedTask<QueueMessage<Body>>,
    receive: Receive<Body>,
    handler: QueueHandler<Body>,
    options: ProcessOptions<Body>,
  ) {
    this.#queue = queue;
    this.#task = task;
    this.#receive = receive;
    this.#handler = handler;
    this.#options = options;
    this.#slow = options.runTimeoutMs === undefined ? new SlowHandlers(queue, task) : undefined;
  }

  async run(health: HealthMonitor | undefined): Promise<void> {
    const task = this.#task;
    let cancelRelease: Cancel | undefined;
    const unlink = onAbort(task.interrupted, () => {
      cancelRelease = task.clock.after(releaseAfterMs, () => {
        for (const held of this.#running) void this.#release(held);
      });
    });
    try {
      while (!task.stopping.aborted) await this.#serve(health);
    } finally {
      while (this.#unsettled > 0 && !task.ended.signal.aborted) await this.#changed.wait(task.ended);
      unlink();
      cancelRelease?.();
    }
  }

  /** Waits until the health check passes, and then receives until the check fails or the worker stops. */
  async #serve(health: HealthMonitor | undefined): Promise<void> {
    const task = this.#task;
    const unhealthy = new AbortScope();
    if (health !== undefined) await task.untilHealthy(health, task.stopping);
    void health?.until("unhealthy", task.stopping).then((hasFailed) => {
      const message = `The worker of the ${task.subject} failed its health check.`;
      if (hasFailed) unhealthy.abort(new QuorateError("UNHEALTHY", message, { outcome: "unknown" }));
    });
    using serving = new AbortScope(task.stopping, unhealthy.signal);
    const { signal } = serving;
    await task.repeat((recovered) => this.#fill(signal, unhealthy.signal, recovered), signal);
  }

  /** Keeps the slots filled until `signal` aborts. */
  async #fill(signal: AbortSignal, unhealthy: AbortSignal, recovered: () => void): Promise<void> {
    const { concurrency = 1 } = this.#options;
    const onStall = (error?: QuorateError): void =>
      error === undefined ? this.#task.clearProblem(onStall) : this.#task.setProblem(onStall, error);
    for (; !signal.aborted; await this.#changed.wait(signal)) {
      const count = concurrency - Math.max(this.#running.size, this.#calls - maxAbandoned);
      if (count <= 0) continue;
      const messages = await this.#receive(count, true, { signal }, onStall).finally(onStall);
      recovered();
      this.#wakeSoon();
      for (const message of messages) void this.#handle(message, unhealthy);
    }
  }

  /**
   * Wakes the loop at the end of this turn, so that one receive fills all slots that the turn has freed. If this is
   * called before an ack, the loop runs before the client sends the ack, and the receive shares its commit.
   */
  #wakeSoon(): void {
    if (this.#isWakeDeferred) return;
    this.#isWakeDeferred = true;
    this.#queue.clock.defer(() => {
      this.#isWakeDeferred = false;
      this.#changed.wake();
    });
  }

  /** Never rejects. */
  async #handle(message: Delivery<Body>, unhealthy: AbortSignal): Promise<void> {
    const task = this.#task;
    const { runTimeoutMs } = this.#options;
    const held = new HeldMessage(this.#queue, message);
    this.#running.add(held);
    this.#slow?.started(message);
    this.#unsettled += 1;
    let lateSuccess: Promise<void> | undefined;
    const limits = { signals: [unhealthy], runTimeoutMs, isLastChance: message.isLastChance };
    const end = await runScopedAttempt(task, limits, async (scope) => {
      this.#calls += 1;
      try {
        // An earlier handler may have blocked the event loop until the delivery ended.
        message.check();
        held.start(scope);
        await this.#handler(held);
        if (held.refusal !== undefined) await held.refusal;
        if (!scope.ended) return;
        // A handler may return early because of its signal, or that of its worker. An ack would then lose the message.
        if (held.mayStopEarly || task.interrupted.aborted) throw scope.signal.reason;
        // The worker may have abandoned this attempt long ago.
        lateSuccess = this.#succeed(held, message);
      } finally {
        this.#calls -= 1;
        this.#running.delete(held);
        this.#wakeSoon();
      }
    });
    this.#running.delete(held);
    this.#slow?.ended(message);
    this.#wakeSoon();
    if (end.kind === "done" || lateSuccess !== undefined) {
      if (end.kind === "failed") task.reportFailure(end.error, held);
      await (lateSuccess ?? this.#succeed(held, message));
    } else if (end.kind === "interrupted" && task.stopping.aborted) {
      if ("error" in end) task.reportFailure(end.error, held);
      await this.#release(held);
    } else if (end.kind === "failed" && this.#isFencedOff(end.error)) {
      task.reportStop(end.error, held);
      void task.close();
      await this.#release(held);
    } else {
      const error = end.kind === "failed" ? end.error : (held.loss ?? unhealthy.reason);
      const delayMs = retryWaitMs(this.#queue.random, this.#options, message.attempt);
      const reason = failureText(error, maxReasonBytes);
      task.reportFailure(error, held);
      // A lost delivery must time out, so that it counts as a crash and uses up no attempt.
      if (message.remainingMs() === 0) held.abandon();
      await this.#settle(
        held,
        (request) => held.end(() => message.nack({ ...request, delayMs, reason })),
        error,
      );
    }
    this.#unsettled -= 1;
    if (this.#unsettled === 0) this.#wakeSoon();
  }

  #succeed(held: HeldMessage<Body>, message: Delivery<Body>): Promise<void> {
    // The success overrules the worker's own answer, but not that of the handler.
    if (!held.hasAnswered) held.ending = undefined;
    return this.#settle(held, (request) => held.end(() => message.succeed(request)));
  }

  /** True if the work that has started this worker may no longer write. Every further message would fail too. */
  #isFencedOff(error: unknown): boolean {
    const { code, term } = propertiesOf(error);
    const isRefusal = code === "STALE_TERM" || code === "LEASE_LOST";
    return isRefusal && this.#queue.lease.enclosing().some(({ lease }) => lease.term === term);
  }

  /** After a crash the delivery must time out instead, so that the queue finds the message that caused the crash. */
  async #release(held: HeldMessage<Body>): Promise<void> {
    if (this.#task.crash === undefined) await this.#settle(held, (request) => held.release(request));
    else held.abandon();
  }

  /** Ends a delivery unless the handler has. If the request fails, the visibility timeout ends the delivery. */
  async #settle(
    held: HeldMessage<Body>,
    end: (request: RequestOptions) => Promise<void>,
    reported?: unknown,
  ): Promise<void> {
    const { visibilityTimeoutMs, kv } = this.#queue;
    try {
      await (held.ending ?? end({ timeoutMs: Math.max(visibilityTimeoutMs, kv.requestTimeoutMs) }));
    } catch (error) {
      if (error !== reported && held.loss === undefined) this.#task.reportFailure(error, held);
    }
  }
}
