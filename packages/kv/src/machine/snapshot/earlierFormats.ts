/**
 * Reads the backups of disk formats 19 and 20, in which some records differ from those of `sections`.
 *
 * The history keeps its old keys and values, because a restore discards it.
 */
import { type Field, isRecord, nonNegative, positive, struct, union } from "@quorate/base/pure";
import {
  type ByteString,
  byteStringOf,
  bytesOf,
  controlKey,
  historyPrefix,
  resultVariants,
  scheduleKey,
  sequenceField,
} from "@quorate/protocol";
import { bytesOfValue, type PairRecord, pairOf, recordOf } from "../mvcc/pairRecord.ts";
import type { Section } from "./section.ts";
import {
  acquisitionFields,
  acquisitions,
  messageFields,
  messages,
  responses,
  type SectionTable,
  type StoredMessage,
  sections,
  storedPair,
} from "./sections.ts";

/** Returns the sections for a backup in the disk format `format`. `pairs` restores the converted pairs. */
export function sectionsOf(format: number, pairs: Section<unknown>): SectionTable {
  return format === 19 ? format19(pairs) : format === 20 ? format20(pairs) : { ...sections, pairs };
}

function format20(pairs: Section<unknown>): SectionTable & { readonly pairs: Section<unknown> } {
  const { requestHandover, ...acquisition } = acquisitionFields;
  const { maxAttempts, ...message } = messageFields;
  return {
    ...sections,
    pairs: converted(pairs, storedPair, withCurrentRuns),
    acquisitions: converted(acquisitions, struct(acquisition), withoutHandover),
    // A delivery that crashed counted as an attempt.
    messages: converted(messages, struct<Omit<StoredMessage, "maxAttempts">>(message), (old) => ({
      ...old,
      maxAttempts: undefined,
      attempts: Math.max(0, old.attempts - old.crashes),
    })),
  };
}

function format19(pairs: Section<unknown>): SectionTable {
  const later = format20(pairs);
  const { requestHandover, isElection, ...acquisition } = acquisitionFields;
  const response = union({
    ...resultVariants,
    quotaExceeded: { neededBytes: nonNegative, quotaBytes: nonNegative },
  });
  return {
    ...later,
    responses: converted(
      responses,
      struct({ session: positive, sequence: sequenceField, response }),
      (old) =>
        old.response.kind === "quotaExceeded" ? { ...old, response: { ...old.response, largest: [] } } : old,
    ),
    pairs: converted(sortedByKey(later.pairs), storedPair, withCurrentKey),
    acquisitions: converted(acquisitions, struct(acquisition), withoutHandover),
  };
}

/** Returns a section that reads each record as `record`, and gives `section` the result of `convert`. */
function converted<Old>(
  section: Section<unknown>,
  record: Field<Old>,
  convert: (old: Old) => object,
): Section<unknown> {
  return {
    ...section,
    record: record as Field<unknown>,
    restore(state) {
      const restoration = section.restore(state);
      return { ...restoration, add: (old) => restoration.add(convert(old as Old)) };
    },
  };
}

function sortedByKey(section: Section<unknown>): Section<unknown> {
  return {
    ...section,
    restore(state) {
      const records: PairRecord[] = [];
      return {
        add: (pair) => records.push(pair as PairRecord),
        end() {
          const restoration = section.restore(state);
          for (const pair of records.sort((a, b) => (a.key < b.key ? -1 : 1))) restoration.add(pair);
          restoration.end?.();
        },
      };
    },
  };
}

function withoutHandover(acquisition: object): object {
  return { ...acquisition, requestHandover: false };
}

/** A schedule had its history, requests and checkpoints below one prefix. */
function withCurrentKey(pair: PairRecord): PairRecord {
  const key = pair.key
    .replace(/^quorate\/run\/([^#]*)#(?=request\/|checkpoint\/)/, (_, name) => controlKey(name, ""))
    .replace(/^quorate\/run\/([^#]*)#history\//, (_, name) => historyPrefix(name));
  // The revisions stay, because the id of a requested run contains one.
  return key === pair.key ? pair : recordOf({ ...pairOf(pair), key });
}

/** The active runs of a schedule had `retryMs`, and their attempts included those that crashed or were handed over. */
function withCurrentRuns(pair: PairRecord): PairRecord {
  if (!pair.key.startsWith(scheduleKey(""))) return pair;
  const state = parseJson(byteStringOf(bytesOfValue(pair)));
  // Any client with write access can overwrite the key.
  if (!isRecord(state) || !Array.isArray(state.active) || !state.active.every(isRecord)) return pair;
  const active = state.active.map(({ retryMs, ...run }) => ({
    ...run,
    attempts: Number(run.failures) + Number(run.isRunning),
    retryAtMs: retryMs,
  }));
  return recordOf(pairOf(pair, bytesOf(JSON.stringify({ ...state, active }))));
}

/** The strings of the result are byte strings too, so `JSON.stringify` gives their bytes back. */
function parseJson(text: ByteString): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
