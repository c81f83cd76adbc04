/**
 * A batch is a log entry that contains several proposals: a marker, then each proposal with its length.
 *
 * It only saves the cost of replicating and storing them one by one. Each proposal is authorized, deduplicated and
 * applied on its own, and gets its own revision and result.
 */
import { ByteCounter, ByteReader, ByteWriter } from "../bytes.ts";
import type { CommandResult } from "./results.ts";
import { peekCommandKind } from "./table.ts";

/** No proposal starts with this byte, so a server rejects a batch from a client. */
const batchMarker = 0x81;

/** The result of a log entry. A batch has the kind `nothing`, and the results of its proposals in `batched`. */
export type EntryResult = CommandResult & { readonly batched?: readonly CommandResult[] };

/** Only key writes may share an entry, because sessions, leases and users use the log index as an id or a version. */
export function isBatchable(proposal: Uint8Array): boolean {
  const kind = peekCommandKind(proposal);
  return kind === "put" || kind === "delete" || kind === "transaction";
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
