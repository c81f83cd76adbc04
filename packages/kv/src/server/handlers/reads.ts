import { QuorateError, type Steps } from "@quorate/base";
import {
  type ByteString,
  hasSelection,
  type RequestBody,
  type ResponseBody,
  singleKeyRange,
} from "@quorate/protocol";
import type { RaftNode, ReadPoint } from "@quorate/raft";
import {
  bytesOfNamespace,
  getPair,
  listPairs,
  type RangeResult,
  readRangeInSteps,
  revisionStatus,
  type StoreState,
} from "../../machine/index.ts";
import { asQuorateError } from "../errors.ts";

export type StoreRead = Extract<RequestBody, { readonly kind: "get" | "list" }>;

/**
 * Reads the store at the current or a past revision. A read that takes several steps uses a view of the store as it was
 * in the first step.
 */
export function readStore(
  store: StoreState,
  read: StoreRead,
  failed: (error: QuorateError) => ResponseBody,
): ResponseBody | Steps<ResponseBody> {
  const { revision = store.revision } = read;
  const status = revisionStatus(store, revision);
  if (status.kind === "compacted") return status;
  if (status.kind === "future") {
    return failed(futureRevision(revision, status.revision, read.consistency === "local"));
  }
  if (revision < store.revision || (read.kind === "list" && (read.count || hasSelection(read)))) {
    const query =
      read.kind === "list"
        ? read
        : { range: singleKeyRange(read.key), limit: 1, reverse: false, keysOnly: false };
    const steps = readRangeInSteps(store, { ...query, revision });
    const responseOf = (page: RangeResult): ResponseBody =>
      read.kind === "get"
        ? { kind: "got", pair: page.pairs[0], revision }
        : { kind: "listed", ...page, revision };
    // The first step must run now, before the revision can be compacted.
    const first = steps.next();
    return first.done ? responseOf(first.value) : finishRead(steps, responseOf);
  }
  if (read.kind === "get") return { kind: "got", pair: getPair(store, read.key), revision };
  return { kind: "listed", ...listPairs(store, read.range, read), revision };
}

function* finishRead(
  steps: Steps<RangeResult>,
  responseOf: (page: RangeResult) => ResponseBody,
): Steps<ResponseBody> {
  return responseOf(yield* steps);
}

export function* readUsage(store: StoreState, namespace: ByteString): Steps<ResponseBody> {
  return { kind: "usage", bytes: yield* bytesOfNamespace(store, namespace) };
}

function futureRevision(wanted: number, present: number, isLocal: boolean): QuorateError {
  const advice = isLocal
    ? 'This node may be behind. Read without { consistency: "local" }.'
    : "That revision does not exist yet.";
  return new QuorateError(
    "FUTURE_REVISION",
    `Cannot read revision ${wanted}, because the store is at revision ${present}. ${advice}`,
    {
      retryable: isLocal,
    },
  );
}

interface Read {
  readonly run: (point: ReadPoint) => void;
  readonly fail: (error: QuorateError) => void;
}

/**
 * Batches the reads that arrive before the node's next turn of the event loop. The reads in a batch share one read
 * index, and therefore need only one round trip to a quorum. The index is requested immediately, so that the quorum
 * check is sent in the same frame as concurrent proposals.
 *
 * `readIndex()` returns the same promise until the node processes the request. Reads that arrive after that form a new
 * batch, because the earlier read index may not cover entries that were committed in the meantime.
 *
 * A read may run in any turn after its read index is applied, because reading a later state is also linearizable. The
 * callbacks must only schedule their work, because a batch can be large and its callbacks all run at once.
 */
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
