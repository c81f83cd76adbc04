/**
 * Runs the phases of a client's shutdown in order. The section "Shutdown" of this package's README has the diagram, and
 * `shutdownTimeouts.ts` has the time limits. An embedded client runs phases 2 and 3 between `drain` and `stop`.
 */

import type { Cancel } from "@quorate/base";
import type { StopOptions } from "@quorate/recipes";
import type { CloseHooks, Supervisor } from "@quorate/recipes/internal";
import type { Watches } from "./kv/watch.ts";
import type { WorkTracker } from "./lease/workTracker.ts";
import { checkOptions } from "./options.ts";
import type { CallTracker } from "./rpc/context.ts";
import type { Router } from "./rpc/router.ts";
import type { SessionWriter } from "./session/sessionWriter.ts";
import type { Writer } from "./session/writer.ts";

/** The parts of a client that a shutdown stops. */
export interface ShutdownParts {
  readonly supervisor: Supervisor;
  readonly workTracker: WorkTracker;
  readonly closeHooks: CloseHooks;
  readonly calls: CallTracker;
  readonly watches: Watches;
  /** Undefined if the client was created with `session: false`. */
  readonly sessions: SessionWriter | undefined;
  readonly writer: Writer;
  readonly router: Router;
  /** Keeps the process alive until the returned function is called. */
  readonly hold: () => Cancel;
}

const closedReason = "The client was closed.";
const disposalAdvice = ' The scope of its "await using" has ended. In a service, declare it with "const".';
const exitedEarly =
  "The process exited before the client had closed, so its work may run again. close() did not wait, because running " +
  "work had started the code that called it. Exit outside that work, after another await cluster.close().";

export class Shutdown {
  readonly #parts: ShutdownParts;
  #stopping: Promise<void> | undefined;
  /** Follows the reason in each `CLOSED` error. Undefined until the shutdown begins. */
  #advice: string | undefined;
  #hasEnded = false;
  /** `process.emitWarning` waits for the next tick, which an exiting process does not reach. */
  readonly #warnOfExit = (): void => {
    process.emit(
      "warning",
      Object.assign(new Error(exitedEarly), { name: "Warning", code: "QUORATE_EXIT_DURING_CLOSE" }),
    );
  };

  constructor(parts: ShutdownParts) {
    this.#parts = parts;
  }

  /** Implements `cluster.close`. The phases run only once, but the options of each call apply to the drain. */
  async close(given: StopOptions | undefined): Promise<void> {
    // If `close` is used as a signal handler, its argument is the name of the signal.
    void this.drain(checkOptions("cluster.close", typeof given === "string" ? {} : (given ?? {})));
    const stopping = this.stop(closedReason, false);
    if (!this.returnsEarly()) await stopping;
  }

  /** See `ClientCluster.returnsEarly`. */
  returnsEarly(): boolean {
    if (!this.#parts.workTracker.isInside()) return false;
    if (!this.#hasEnded) process.off("exit", this.#warnOfExit).on("exit", this.#warnOfExit);
    return true;
  }

  /** See `ClientCluster.noteDisposal`. */
  noteDisposal(): void {
    this.#advice ??= disposalAdvice;
    this.#parts.supervisor.warnIfNew();
  }

  /** See `ClientCluster.drain`. */
  drain(options: StopOptions): Promise<unknown> | undefined {
    return this.#parts.supervisor.drain(this.#explain(closedReason), options);
  }

  /** See `ClientCluster.stop`. */
  stop(reason: string, hasFailed: boolean): Promise<void> {
    this.#stopping ??= this.#runPhases(this.#explain(reason), hasFailed);
    return this.#stopping;
  }

  #explain(reason: string): string {
    this.#advice ??= "";
    return reason + this.#advice;
  }

  /** A phase with nothing to wait for is not awaited, so an idle client refuses calls as soon as `close` is called. */
  async #runPhases(reason: string, hasFailed: boolean): Promise<void> {
    const { supervisor, workTracker, closeHooks, calls, watches, sessions, writer, router } = this.#parts;
    const release = this.#parts.hold();
    if (hasFailed) sessions?.nodeStopped();

    // Phase 1: drain. Stop the work first, because the next holder starts as soon as a lease is released.
    const draining = supervisor.drain(reason, {}, hasFailed);
    if (draining !== undefined && !hasFailed) await draining;

    // Phase 4: settle. The work learns that its lease has ended, but the cluster does not yet.
    const settling = workTracker.stop();
    if (settling !== undefined) await settling;

    // Phase 5: undo. This is the last phase in which recipes can send requests.
    const undoing = hasFailed ? undefined : closeHooks.run();
    if (undoing !== undefined) await undoing;

    // Phase 6: end the sessions. Closing one releases its leases, so a session whose work still runs must expire.
    calls.close(reason, hasFailed);
    watches.close(reason, hasFailed);
    workTracker.giveUpSessions();
    await writer.close();

    // Phase 7: disconnect.
    router.close();
    supervisor.markClosed();
    this.#hasEnded = true;
    process.off("exit", this.#warnOfExit);
    release();
  }
}
