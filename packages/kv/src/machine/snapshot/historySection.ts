/**
 * The history is listed newest first, one record per change. The new pair is omitted, because it can be derived from
 * the key's next change or current value. The section thus contains only the data that counts towards `historyBytes`,
 * so its size is at most about `historyBytes`.
 */
import { boolean, type Field } from "@quorate/base/pure";
import { type ByteString, keyField } from "@quorate/protocol";
import { addChange, type Change, changeAt } from "../mvcc/history.ts";
import { type PairRecord, readRecord, writeRecord } from "../mvcc/pairRecord.ts";
import type { StoreState } from "../state/store.ts";
import { check, type Section, section } from "./section.ts";

type StoredChange = Omit<Change, "after">;

/** Returns the pair that a change wrote. It is called for each change, newest first. */
type AfterOf = (change: StoredChange) => PairRecord | undefined;

/** Written by hand, like `storedPair`. */
const storedChange: Field<StoredChange> = {
  write(sink, { revision, key, before }) {
    sink.varint(revision);
    sink.byteString(key);
    boolean.write(sink, before !== undefined);
    if (before !== undefined) writeRecord(sink, before);
  },
  read(source) {
    const revision = source.varint("revision");
    const key = keyField.read(source, "key");
    return { revision, key, before: boolean.read(source, "before") ? readRecord(source, key) : undefined };
  },
  validate: ({ key }) => keyField.validate(key, "key"),
};

export const history: Section<unknown> = historySection((state) => {
  /** The record of each key before its oldest change so far. */
  const earlier = new Map<ByteString, PairRecord | undefined>();
  return ({ key, before }) => {
    const after = earlier.has(key) ? earlier.get(key) : state.pairs.record(key);
    earlier.set(key, before);
    return after;
  };
});

/** For a history that nobody reads. It has the same checks and sizes, but its changes lack the new pairs. */
export const unreadHistory: Section<unknown> = historySection(() => () => undefined);

function historySection(start: (state: StoreState) => AfterOf): Section<unknown> {
  return section({
    tag: 10,
    record: storedChange,
    *list({ history }) {
      for (let at = history.end - 1; at >= history.first; at -= 1) yield changeAt(history, at);
    },
    restore(state) {
      const changes: Change[] = [];
      const afterOf = start(state);
      return {
        add(change) {
          const { revision, key, before } = change;
          check(
            revision <= (changes.at(-1) ?? state).revision && revision > state.history.oldestRevision,
            "history revisions are out of range or not in descending order",
          );
          changes.push({ revision, key, before, after: afterOf(change) });
        },
        end() {
          for (const change of changes.reverse()) addChange(state.history, change);
        },
      };
    },
  });
}
