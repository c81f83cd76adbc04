/**
 * Pairs are written in key order: key, value, format, createRevision, modRevision, version. They are restored
 * in batches, which is ten times faster than inserting them one by one.
 */
import {
  type ByteReader,
  type Format,
  isKey,
  maxKeyBytes,
  maxValueBytes,
  type StoredKeyValue,
} from "@quorate/client/protocol";
import { addToDigest } from "../pairsDigest.ts";
import type { StoreState } from "../storeState.ts";
import { bytesOfPair } from "../writes.ts";
import type { ContentWriter } from "./contentWriter.ts";
import type { SectionRestoration, StateSection } from "./sections.ts";

/** Snapshots store the index, so only append to this list. */
const formats: readonly Format[] = ["bytes", "text", "json"];

const pairsPerBatch = 2_048;

export const pairsSection: StateSection = {
  tag: 2,
  name: "pairs",
  *write(view, out) {
    for (const pair of view.pairs.drain()) {
      writePair(out, pair);
      yield;
    }
  },
  restore: restorePairs,
};

export function writePair(out: ContentWriter, pair: StoredKeyValue): void {
  out.byteString(pair.key);
  out.run(pair.value);
  out.byte(formats.indexOf(pair.format));
  out.varint(pair.createRevision);
  out.varint(pair.modRevision);
  out.varint(pair.version);
}

function restorePairs(state: StoreState): SectionRestoration {
  let pairs: StoredKeyValue[] = [];
  let lastKey = "";
  const flush = (): void => {
    if (pairs.length > 0) state.pairs.append(pairs);
    pairs = [];
  };
  return {
    item(input) {
      const pair = readPair(input);
      if (!isKey(pair.key) || pair.key <= lastKey) input.fail("keys are invalid or not in ascending order");
      if (input.problem !== undefined) return;
      lastKey = pair.key;
      state.bytes += bytesOfPair(pair);
      addToDigest(state.digest, pair);
      pairs.push(pair);
      if (pairs.length >= pairsPerBatch) flush();
    },
    end: flush,
  };
}

/** The returned value is a view of the input buffer, not a copy. */
export function readPair(input: ByteReader): StoredKeyValue {
  const key = input.byteString("key", maxKeyBytes);
  const value = input.view("value", maxValueBytes);
  const format = formats[input.byte("format")];
  if (format === undefined) input.fail("a value has an unknown format");
  return {
    key,
    value,
    format: format ?? "bytes",
    createRevision: input.varint("createRevision"),
    modRevision: input.varint("modRevision"),
    version: input.varint("version"),
  };
}
