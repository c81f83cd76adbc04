/**
 * The history is written newest first, one item per change: revision, key, previous pair. The new pair is
 * omitted, because it follows from the key's next change or its current value. So the section takes about
 * `historyBytes` at most.
 */
import { type ByteReader, isKey, maxKeyBytes, type StoredKeyValue } from "@quorate/client/protocol";
import { beforeAt, keyAt, revisionAt } from "../changeBlock.ts";
import { changesBackwards } from "../history.ts";
import { HistoryBuilder, type ReplacedPair } from "../historyBuilder.ts";
import type { ContentWriter } from "./contentWriter.ts";
import { readPair, writePair } from "./pairsSection.ts";
import type { StateSection } from "./sections.ts";

/** One item: the oldest revision that can be read. */
export const oldestRevisionSection: StateSection = {
  tag: 10,
  name: "oldest revision",
  *write(view, out) {
    if (view.history.oldestRevision === 0) return;
    out.varint(view.history.oldestRevision);
    yield;
  },
  restore(state) {
    return {
      item: (input) => {
        state.history.oldestRevision = input.varint("oldest revision");
      },
      end: () => {},
    };
  },
};

export const historySection: StateSection = {
  tag: 11,
  name: "history",
  *write(view, out) {
    for (const { block, at } of changesBackwards(view.history)) {
      out.varint(revisionAt(block, at));
      out.byteString(keyAt(block, at));
      writeBefore(out, beforeAt(block, at));
      yield;
    }
  },
  restore(state) {
    const builder = new HistoryBuilder(state.history, state.pairs);
    let revision = 0;
    let changes: ReplacedPair[] = [];
    const close = (): void => {
      if (changes.length > 0) builder.add(revision, changes);
      changes = [];
    };
    return {
      item(input) {
        const found = input.varint("revision");
        const change = readChange(input);
        if (
          found > state.revision ||
          found <= state.history.oldestRevision ||
          (revision > 0 && found > revision)
        )
          input.fail("history revisions are out of range or not in descending order");
        if (input.problem !== undefined) return;
        if (found !== revision) close();
        revision = found;
        changes.push(change);
      },
      end() {
        close();
        builder.finish();
      },
    };
  },
};

/** The first byte is 0 for no pair, 1 for a pair, and 2 for a pair followed by its session. */
function writeBefore(out: ContentWriter, before: StoredKeyValue | undefined): void {
  out.byte(before === undefined ? 0 : before.session === undefined ? 1 : 2);
  if (before === undefined) return;
  writePair(out, before);
  if (before.session !== undefined) out.varint(before.session);
}

function readChange(input: ByteReader): ReplacedPair {
  const key = input.byteString("key", maxKeyBytes);
  const kind = input.byte("previous pair");
  const pair = kind > 0 ? readPair(input) : undefined;
  const before = pair !== undefined && kind === 2 ? { ...pair, session: input.varint("session") } : pair;
  if (kind > 2 || !isKey(key) || (before !== undefined && before.key !== key)) {
    input.fail("a history change is invalid");
  }
  return { key, before };
}
