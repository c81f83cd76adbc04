/**
 * Reads that arrive before the node's next turn share one read index, and so one quorum round trip. The index
 * is requested immediately, so that it shares a frame with concurrent proposals.
 *
 * `readIndex()` returns the same promise until the node processes the request. Later reads form a new batch,
 * because the older index may miss entries that were committed in between.
 *
 * A read may run in any turn after its read index is applied: a later state is linearizable too. Callbacks
 * only schedule the work, because a batch can be large.
 */
import type { QuorateError, RaftNode, ReadPoint } from "@quorate/raft";
import { asQuorateError } from "./failureOf.ts";

interface Read {
  readonly run: (point: ReadPoint) => void;
  readonly fail: (error: QuorateError) => void;
}

export class ReadBatch {
  readonly #node: Pick<RaftNode<unknown>, "readIndex">;
  /** The latest batch, until its read index is confirmed. */
  #newest: { readonly point: Promise<ReadPoint>; readonly reads: Read[] } | undefined;

  constructor(node: Pick<RaftNode<unknown>, "readIndex">) {
    this.#node = node;
  }

  /** Calls either `run` or `fail`, exactly once. Neither may throw. */
  add(run: Read["run"], fail: Read["fail"]): void {
    const point = this.#node.readIndex();
    if (this.#newest?.point === point) this.#newest.reads.push({ run, fail });
    else this.#begin(point, { run, fail });
  }

  #begin(point: Promise<ReadPoint>, first: Read): void {
    const batch = { point, reads: [first] };
    this.#newest = batch;
    const over = (): readonly Read[] => {
      if (this.#newest === batch) this.#newest = undefined;
      return batch.reads;
    };
    point.then(
      (confirmed) => {
        for (const read of over()) read.run(confirmed);
      },
      (error: unknown) => {
        const failed = asQuorateError(error);
        for (const read of over()) read.fail(failed);
      },
    );
  }
}
