/**
 * Reads of the store at the current or a past revision. A read that takes several steps uses a view of the store as it
 * was in the first step.
 */
import type { RequestBody, ResponseBody } from "@quorate/client/protocol";
import { QuorateError, type Steps } from "@quorate/raft";
import {
  countPairsAt,
  getPair,
  getPairAt,
  listPairs,
  listPairsAt,
  type ReadView,
  readView,
  revisionStatus,
  type StoreState,
} from "../machine/index.ts";

export type StoreRead = Extract<RequestBody, { readonly kind: "get" | "list" }>;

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
  if (revision < store.revision || (read.kind === "list" && read.count === true)) {
    return readInSteps(readView(store, revision), read, revision);
  }
  if (read.kind === "get") return { kind: "got", pair: getPair(store, read.key), revision };
  return { kind: "listed", ...listPairs(store, read.range, read), revision };
}

function* readInSteps(view: ReadView, read: StoreRead, revision: number): Steps<ResponseBody> {
  if (read.kind === "get") return { kind: "got", pair: yield* getPairAt(view, read.key, revision), revision };
  const page = yield* listPairsAt(view, read.range, revision, read);
  if (read.count !== true) return { kind: "listed", ...page, revision };
  return { kind: "listed", ...page, revision, count: yield* countPairsAt(view, read.range, revision) };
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
