import { type ByteReader, maxRequestBytes, textOfByteString, unreachable } from "@quorate/client/protocol";
import { type ValueKind, valueKinds } from "./contentWriter.ts";

/** The nesting limit for arrays. Stored results use four levels. */
const maxDepth = 8;
const maxBytes: number = 16 * maxRequestBytes;

/** Reads a value written by `ContentWriter.value`. If `input.problem` is set afterwards, discard the result. */
export function readValue(input: ByteReader, depth = 0): unknown {
  const kind = valueKinds[input.byte("value")];
  if (kind === undefined || depth > maxDepth) {
    input.fail("a value has an unknown type or is nested too deeply");
    return undefined;
  }
  return readKind(input, kind, depth);
}

function readKind(input: ByteReader, kind: ValueKind, depth: number): unknown {
  switch (kind) {
    case "nothing":
      return undefined;
    case "false":
      return false;
    case "true":
      return true;
    case "count":
      return input.varint("count");
    case "number":
      return Number(input.byteString("number", 32));
    case "text":
      return textOfByteString(input.byteString("text", maxBytes));
    case "units":
      return String.fromCharCode(...readList(input, () => input.varint("unit")));
    case "bytes":
      return input.run("bytes", maxBytes);
    case "list":
      return readList(input, () => readValue(input, depth + 1));
    default:
      return unreachable(kind);
  }
}

/** Stops at the first error, so that a corrupt length cannot cause a long loop. */
function readList<Item>(input: ByteReader, read: () => Item): Item[] {
  const length = input.varint("list length");
  const items: Item[] = [];
  while (items.length < length && input.problem === undefined) items.push(read());
  return items;
}
