/**
 * A batch is a log entry that contains several proposals. It is encoded as a marker byte, followed by each proposal
 * with its length.
 *
 * Batching only reduces the cost of replicating and storing the proposals. Each proposal is authorized, deduplicated
 * and applied on its own, and gets its own revision and result.
 */
import { ByteCounter, ByteReader, ByteWriter } from "@quorate/base/pure";
import type { CommandResult } from "./results.ts";
import { decodeProposal, peekCommandKind } from "./table.ts";
import { allCompares, allOps, type TransactionOp } from "./txn.ts";

/**
 * The first byte of a batch. No proposal starts with this byte, so the server rejects a batch from a client as a
 * malformed proposal.
 */
const batchMarker = 0x81;

/** The result of a log entry. For a batch, `kind` is `nothing`, and `batched` holds the result of each proposal. */
export type EntryResult = CommandResult & { readonly batched?: readonly CommandResult[] };

/**
 * Only commands that write keys may share an entry. Commands for sessions, leases and users each need their own log
 * index, because the index serves as an id or a version.
 *
 * A transaction that scans a range or copies a stored value gets its own entry. The cost of such a transaction depends
 * on the stored data, so writes in flight can make it far more expensive than the leader estimated. A batch of these
 * transactions could delay heartbeats, because a node cannot send heartbeats while it applies an entry.
 */
export function isBatchable(proposal: Uint8Array): boolean {
  const kind = peekCommandKind(proposal);
  if (kind !== "transaction") return kind === "put" || kind === "delete";
  const decoded = decodeProposal(proposal);
  if (decoded.kind === "malformed") return false;
  const { command } = decoded.proposal;
  return (
    command.kind === kind &&
    allCompares(command).every((compare) => compare.kind === "holds" || compare.to === undefined) &&
    allOps(command).every(isPlainWrite)
  );
}

function isPlainWrite(op: TransactionOp): boolean {
  if (op.kind === "put") return !op.keepValue && !op.previous;
  if (op.kind === "delete") return !op.previous;
  return op.kind === "increment" || op.kind === "transaction";
}

export function encodeBatch(proposals: readonly Uint8Array[]): Uint8Array {
  const counter = new ByteCounter();
  for (const proposal of proposals) counter.run(proposal);
  const writer = new ByteWriter(1 + counter.length);
  writer.byte(batchMarker);
  for (const proposal of proposals) writer.run(proposal);
  return writer.bytes;
}

/** Returns views of the proposals, or undefined if `bytes` is not a well-formed batch. */
export function decodeBatch(bytes: Uint8Array): Uint8Array[] | undefined {
  if (bytes[0] !== batchMarker) return undefined;
  const reader = new ByteReader(bytes);
  reader.byte("marker");
  const proposals: Uint8Array[] = [];
  while (!reader.isAtEnd && reader.problem === undefined)
    proposals.push(reader.view("proposal", bytes.length));
  return reader.problem === undefined ? proposals : undefined;
}
