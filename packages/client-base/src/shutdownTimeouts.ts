/**
 * The time limits of a client's shutdown, in the order of the phases in its `shutdown.ts`. The client and the recipes
 * both apply them. With the defaults, a shutdown must fit into the 10 s that Docker allows between `SIGTERM` and
 * `SIGKILL`.
 */

// Phase 1: drain.

/** By default, `close()` lets running work finish for this long before it aborts its signal. */
export const defaultCloseTimeoutMs = 5_000;
/**
 * How long closing waits for work whose signal has aborted. An embedded node adds the same time to the limit of
 * `close()` in phases 2 and 3.
 */
export const abandonAfterMs = 2_000;
/** An interrupted handler loses its message after this time, which leaves a closing client time to release it. */
export const releaseAfterMs = 1_000;
/** How long the end of an attempt waits for its record, even if the client seems cut off. */
export const recordWaitMs = 1_000;

// Phase 2: stay. A voter that the quorum needs waits for the other replicas to begin their drain.

/** Replicas that are stopped together get their signals within this time. */
export const signalSkewMs = 1_000;
/** PM2 stops two replicas, and signals the third only when one has exited. The other one waits this long for that. */
export const nextBatchMs = 5_000;

// Phase 4: settle.

/** How long a closing client waits for work after the signal of its lease has aborted. */
export const settleTimeoutMs = 500;

// Phase 5: undo.

/** How long a closing client or queue waits for recipes to undo their pending writes. */
export const undoTimeoutMs = 1_000;

// Phase 6: end the sessions.

/** How long a closing client waits for unresponsive nodes. A session that it could not close expires. */
export const sessionCloseTimeoutMs = 1_000;
