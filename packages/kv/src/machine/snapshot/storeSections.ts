import {
  aliasField,
  type ByteReader,
  expiryField,
  isKey,
  isStoreLimit,
  maxEndpointChars,
  maxIdChars,
  maxKeyBytes,
  maxValueBytes,
  resultFromWire,
  resultToWire,
  type StoredKeyValue,
  storeLimitNames,
  ttlFromWire,
  ttlToWire,
} from "@quorate/protocol";
import { storeResponse } from "../exactlyOnce.ts";
import { setKeyTimer } from "../keyTimers.ts";
import { bytesOfPair } from "../kv.ts";
import { beforeAt, keyAt, revisionAt } from "../mvcc/changeBlock.ts";
import { addToDigest } from "../mvcc/digest.ts";
import { changesBackwards, HistoryBuilder, type ReplacedPair } from "../mvcc/history.ts";
import { createSession, type StoreState } from "../state.ts";
import { setVersion } from "../version.ts";
import {
  type ContentWriter,
  formats,
  readValue,
  type SectionRestoration,
  type StateSection,
} from "./format.ts";

/** The state machine version. It is the first section, and is omitted if the version is 1. */
export const versionSection: StateSection = {
  tag: 14,
  name: "version",
  *write(view, out) {
    if (view.version === 1) return;
    out.varint(view.version);
    yield;
  },
  restore(state) {
    return {
      item: (input) => {
        const version = input.varint("version");
        if (version < 2) input.fail("the version is invalid");
        if (input.problem === undefined) setVersion(state, version);
      },
      end: () => {},
    };
  },
};

/** One item: the store revision. */
export const revisionSection: StateSection = {
  tag: 1,
  name: "revision",
  *write(view, out) {
    out.varint(view.revision);
    yield;
  },
  restore(state) {
    return {
      item: (input) => {
        state.revision = input.varint("revision");
      },
      end: () => {},
    };
  },
};

const pairsPerBatch = 2_048;

/**
 * One item per pair, sorted by key. Each item contains the key, value, format, createRevision, modRevision and version.
 * The pairs are restored in batches, which is ten times faster than inserting them one by one.
 */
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

/** The `value` of the returned pair is a view of the input buffer, not a copy. */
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

/** One item: the value of the key clock, which is the replicated time that key TTLs use. */
export const keyClockSection: StateSection = {
  tag: 20,
  name: "key clock",
  *write({ keyTimers }, out) {
    if (keyTimers.clockMs === 0) return;
    out.varint(keyTimers.clockMs);
    yield;
  },
  restore: ({ keyTimers }) => ({
    item(input) {
      keyTimers.clockMs = input.varint("key clock");
    },
    end: () => {},
  }),
};

/**
 * One item per timer, sorted by key. Each item contains the key, revision, deadline, expiry and user. The user is
 * written only if the expiry moves the value to another key (`moveTo`).
 */
export const keyTimersSection: StateSection = {
  tag: 21,
  name: "key timers",
  *write({ keyTimers }, out) {
    for (const { key, revision, dueMs, expiry, user } of keyTimers.byKey.values()) {
      out.byteString(key);
      out.varint(revision);
      out.varint(dueMs);
      expiryField.write(out, expiry);
      if (expiry.moveTo !== undefined) out.varint(user);
      yield;
    }
  },
  restore: (state) => ({
    item(input) {
      const key = input.byteString("key", maxKeyBytes);
      const revision = input.varint("revision");
      const dueMs = input.varint("deadline");
      const expiry = expiryField.read(input, "expiry");
      const user = expiry?.moveTo === undefined ? 0 : input.varint("user");
      if (expiry === undefined || expiry.moveTo === key || !state.pairs.has(key))
        input.fail("a key timer is invalid or refers to an unknown key");
      else setKeyTimer(state, key, { key, expiry, revision, dueMs, user });
    },
    end: () => {},
  }),
};

/**
 * One item per session, sorted by id. Each item contains the id, ttlMs and ackedBelow. To keep items small, the stored
 * responses are in `responsesSection`. Each item there has a session id, a sequence number and a result in wire format.
 */
export const sessionsSection: StateSection = {
  tag: 3,
  name: "sessions",
  *write(view, out) {
    for (const [id, { ttlMs, ackedBelow }] of view.sessions.entries()) {
      out.varint(id);
      out.varint(ttlToWire(ttlMs));
      out.varint(ackedBelow);
      yield;
    }
  },
  restore(state) {
    return {
      item(input) {
        const id = input.varint("session");
        const ttlMs = ttlFromWire(input.varint("ttlMs"));
        const ackedBelow = input.varint("ackedBelow");
        const isNew = state.sessions.set(id, { ...createSession(ttlMs, state.generation), ackedBelow });
        if (!isNew) input.fail(`session ${id} appears twice`);
      },
      end: () => {},
    };
  },
};

/** One item per aliased session: alias, session id. */
export const aliasesSection: StateSection = {
  tag: 70,
  name: "session aliases",
  *write(view, out) {
    for (const [alias, id] of view.aliases.entries()) {
      aliasField.write(out, alias);
      yield out.varint(id);
    }
  },
  restore: (state) => ({
    item(input) {
      const alias = aliasField.read(input, "alias");
      const id = input.varint("session");
      const session = state.sessions.get(id);
      if (session === undefined || !state.aliases.set(alias, id))
        input.fail("an alias appears twice or refers to an unknown session");
      else session.alias = alias;
    },
    end: () => {},
  }),
};

/** One item: the revision of the last `compact` command. */
export const compactRevisionSection: StateSection = {
  tag: 71,
  name: "compact revision",
  *write(view, out) {
    if (view.compactRevision > 0) yield out.varint(view.compactRevision);
  },
  restore: (state) => ({
    item(input) {
      state.compactRevision = input.varint("compact revision");
    },
    end: () => {},
  }),
};

/** One item per node: node id, URL. */
export const etcdUrlsSection: StateSection = {
  tag: 72,
  name: "etcd URLs",
  *write(view, out) {
    for (const [node, url] of view.etcdUrls) {
      out.byteString(node);
      yield out.byteString(url);
    }
  },
  restore(state) {
    const urls = new Map<string, string>();
    state.etcdUrls = urls;
    return {
      item: (input) =>
        void urls.set(input.byteString("node", maxIdChars), input.byteString("URL", maxEndpointChars)),
      end: () => {},
    };
  },
};

export const responsesSection: StateSection = {
  tag: 4,
  name: "responses",
  *write(view, out) {
    for (const [id, { responses }] of view.sessions.entries()) {
      for (const [sequence, response] of responses) {
        out.varint(id);
        out.varint(sequence);
        out.value(resultToWire(response));
        yield;
      }
    }
  },
  restore(state) {
    return {
      item(input) {
        const session = state.sessions.get(input.varint("session"));
        const sequence = input.varint("sequence");
        const response = resultFromWire(readValue(input));
        if (session === undefined || response === undefined)
          input.fail("a stored response is invalid or refers to an unknown session");
        else storeResponse(state, session, sequence, response);
      },
      end: () => {},
    };
  },
};

/**
 * One item: the replicated limits, in the order of `storeLimitNames`. If the section is missing, the default limits
 * apply.
 */
export const limitsSection: StateSection = {
  tag: 9,
  name: "limits",
  *write(view, out) {
    for (const name of storeLimitNames) out.varint(view.limits[name]);
    yield;
  },
  restore(state) {
    return {
      item: (input) => {
        const limits = { ...state.limits };
        for (const name of storeLimitNames) {
          limits[name] = input.varint(name);
          if (!isStoreLimit(name, limits[name])) input.fail(`${name} is out of range`);
        }
        state.limits = limits;
      },
      end: () => {},
    };
  },
};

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

/**
 * The history is written newest first, one item per change: revision, key, previous pair. The new pair is omitted,
 * because it can be derived from the key's next change or current value. The section thus contains only the data that
 * counts towards `historyBytes`, so its size is at most about `historyBytes`.
 */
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

/**
 * The first byte says what follows: nothing (0), a pair (1), a pair and its session (2), or a pair, its session and the
 * session's alias (3).
 */
function writeBefore(out: ContentWriter, before: StoredKeyValue | undefined): void {
  out.byte(before === undefined ? 0 : before.session === undefined ? 1 : before.alias === undefined ? 2 : 3);
  if (before === undefined) return;
  writePair(out, before);
  if (before.session !== undefined) out.varint(before.session);
  if (before.alias !== undefined) aliasField.write(out, before.alias);
}

function readChange(input: ByteReader): ReplacedPair {
  const key = input.byteString("key", maxKeyBytes);
  const kind = input.byte("previous pair");
  const pair = kind > 0 ? readPair(input) : undefined;
  const before = pair && {
    ...pair,
    ...(kind >= 2 && { session: input.varint("session") }),
    ...(kind === 3 && { alias: aliasField.read(input, "alias") }),
  };
  if (kind > 3 || !isKey(key) || (before !== undefined && before.key !== key)) {
    input.fail("a history change is invalid");
  }
  return { key, before };
}
