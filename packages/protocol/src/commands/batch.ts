/**
 * A batch is a request or a log entry that contains several proposals. It is encoded as a marker byte, followed by each
 * proposal with its length.
 *
 * Batching only reduces the cost of sending, replicating and storing the proposals. Each proposal is authorized,
 * deduplicated and applied on its own, and gets its own revision and result.
 */
import { ByteCounter, ByteReader, ByteWriter } from "@quorate/base/pure";
import type { CommandResult } from "./results.ts";
import type { Command } from "./table.ts";
import { allCompares, allOps, type TransactionOp } from "./txn.ts";

/** The first byte of a batch. No proposal starts with this byte, so batches cannot be nested. */
const batchMarker = 0x81;

/** The maximum number of proposals in one request. With `maxBatchBytes`, it bounds the work of admitting a request. */
export const maxBatchCommands = 256;
/** The maximum total size of the proposals in a request that has several. */
export const maxBatchBytes = 65_536;

/** The maximum number of `receiveMessages` commands in one request, which bounds the size of the response. */
export const maxBatchReceives = 8;

const batchableKinds: ReadonlySet<Command["kind"]> = new Set([
  "put",
  "delete",
  "cancelAcquire",
  "claimLease",
  "releaseLease",
  "loseLease",
  "updateLease",
  "sendMessage",
  "receiveMessages",
  "extendMessage",
  "settleMessage",
  "cancelMessage",
]);

/** The result of a log entry. For a batch, `kind` is `nothing`, and `batched` holds the result of each proposal. */
export type EntryResult = CommandResult & { readonly batched?: readonly CommandResult[] };

/**
 * Only key writes and the commands for messages, lease holders and waiters may share an entry. Commands for sessions
 * and users each need their own log index, because the index serves as an id.
 *
 * A command that scans a range, copies a stored value or displaces the holders of a lease gets its own entry. Its cost
 * depends on the stored data, so writes in flight can make it far more expensive than the leader estimated. A batch of
 * such commands could delay heartbeats, because a node cannot send heartbeats while it applies an entry.
 */
export function isBatchable(command: Command): boolean {
  const { kind } = command;
  if (kind === "acquireLease") return !command.preempt && !command.requestHandover;
  if (kind !== "transaction") return batchableKinds.has(kind);
  return (
    allCompares(command).every((compare) => compare.kind === "holds" || compare.to === undefined) &&
    allOps(command).every(isPlainWrite)
  );
}

function isPlainWrite(op: TransactionOp): boolean {
  if (op.kind === "put") return !op.keepValue && !op.previous;
  if (op.kind === "delete") return !op.previous;
  return op.kind === "increment" || op.kind === "transaction";
}

/** `allocate` may return pooled memory, as for `encodeProposal`. */
export function encodeBatch(
  proposals: readonly Uint8Array[],
  allocate?: (length: number) => Uint8Array,
): Uint8Array {
  const counter = new ByteCounter();
  for (const proposal of proposals) counter.run(proposal);
  const writer = new ByteWriter(1 + counter.length, allocate);
  writer.byte(batchMarker);
  for (const proposal of proposals) writer.run(proposal);
  return writer.bytes;
}

/** Returns views of the proposals, or undefined if `bytes` is not a well-formed batch within the given limits. */
export function decodeBatch(
  bytes: Uint8Array,
  maxCount = bytes.length,
  maxBytes = bytes.length,
): Uint8Array[] | undefined {
  if (bytes[0] !== batchMarker) return undefined;
  const reader = new ByteReader(bytes);
  reader.byte("marker");
  const proposals: Uint8Array[] = [];
  for (let bytesLeft = maxBytes; proposals.length < maxCount && reader.problem === undefined; ) {
    const proposal = reader.view("proposal", bytesLeft);
    proposals.push(proposal);
    bytesLeft -= proposal.length;
    if (reader.isAtEnd) break;
  }
  reader.end();
  return reader.problem === undefined ? proposals : undefined;
}
