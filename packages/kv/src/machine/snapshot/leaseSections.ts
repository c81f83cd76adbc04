/**
 * The snapshot sections for leases and related session state:
 *
 *   idle times    session, renewals, idleMs, version (no item if the last three are 0)
 *   attachments   session, key
 *   leases        name, term, transitions, changed, delayMs (sorted by name)
 *   timers        name, kind, term, remainingMs
 *   acquisitions  one item per grant or waiter, even if it covers several names
 */

import {
  type ByteReader,
  type ByteString,
  type Candidacy,
  dueKinds,
  grantEnds,
  isPlainCandidacy,
  type LeaseEnding,
  maxCandidateLabelBytes,
  maxHolderBytes,
  maxKeyBytes,
  maxLeaseDataBytes,
  maxLeaseNameBytes,
  maxNamesPerAcquire,
  maxPastGrantsPerName,
  maxSessionTtlMs,
  plainCandidacy,
} from "@quorate/protocol";
import { beginGrace } from "../grace.ts";
import { countAttached } from "../kv.ts";
import { idleKey, isFree, leaseOf } from "../leaseQueues.ts";
import { countAcquisition, countDelay } from "../limits.ts";
import { addToDigest, removeFromDigest } from "../mvcc/digest.ts";
import { type Acquisition, comesBefore, type StoreState } from "../state.ts";
import { type ContentWriter, formats, readValue, type StateSection } from "./format.ts";

/** A snapshot stores each item as its index in this list, so add new items only at the end. */
const endings: readonly LeaseEnding[] = ["none", "revoked", "preempted"];

const isClaimed = 1;
const isHandover = 2;
const isBroken = 4;
/** This flag is set if the item ends with the candidacy fields. */
const isCandidate = 8;

export const idleTimesSection: StateSection = {
  tag: 5,
  name: "idle times",
  *write(view, out) {
    for (const [id, { renewals, idleMs, version }] of view.sessions.entries()) {
      if (renewals === 0 && idleMs === 0 && version === 0) continue;
      for (const number of [id, renewals, idleMs, version]) out.varint(number);
      yield;
    }
  },
  restore(state) {
    return {
      item(input) {
        const session = state.sessions.get(input.varint("session"));
        const renewals = input.varint("renewals");
        const idleMs = input.varint("idle time");
        const version = input.varint("version");
        if (session === undefined) input.fail("an idle time refers to an unknown session");
        else Object.assign(session, { renewals, idleMs, version });
      },
      end: () => {},
    };
  },
};

export const attachmentsSection: StateSection = {
  tag: 6,
  name: "attachments",
  *write(view, out) {
    for (const [id, { keys }] of view.sessions.entries()) {
      for (const key of keys) {
        out.varint(id);
        out.byteString(key);
        yield;
      }
    }
  },
  restore(state) {
    return {
      item(input) {
        const id = input.varint("session");
        const key = input.byteString("key", maxKeyBytes);
        const pair = state.pairs.get(key);
        const session = state.sessions.get(id);
        if (pair === undefined || session === undefined) {
          input.fail("an attachment refers to an unknown session or key");
          return;
        }
        const attached = {
          ...pair,
          session: id,
          ...(session.alias !== undefined && { alias: session.alias }),
        };
        removeFromDigest(state.digest, pair);
        addToDigest(state.digest, attached);
        state.pairs.set(key, attached);
        countAttached(session, attached, 1);
      },
      end: () => {},
    };
  },
};

export const leasesSection: StateSection = {
  tag: 7,
  name: "leases",
  *write(view, out) {
    for (const { name, term, transitions, changed, delayMs } of view.leases.values()) {
      out.byteString(name);
      for (const number of [term, transitions, changed, delayMs]) out.varint(number);
      yield;
    }
  },
  restore(state) {
    return {
      item(input) {
        const name = input.byteString("name", maxLeaseNameBytes);
        const term = input.varint("term");
        const transitions = input.varint("transitions");
        const changed = input.varint("changed");
        const delayMs = input.varint("delayMs");
        const lease = { ...leaseOf(state, name), term, transitions, changed, delayMs };
        if (!state.leases.set(name, lease)) input.fail("a lease appears twice");
        countDelay(state, lease, 1);
        // If the lease has a holder or waiters, `acquisitionsSection` later removes the lease from `idleLeases`.
        if (isFree(lease)) state.idleLeases.set(idleKey(lease), name);
      },
      end: () => {},
    };
  },
};

/** One item per lock delay that has an owner: lease name, user id. */
export const delayOwnersSection: StateSection = {
  tag: 34,
  name: "lock delay owners",
  *write(view, out) {
    for (const { name, delayOwner } of view.leases.values()) {
      if (delayOwner === 0) continue;
      out.byteString(name);
      yield out.varint(delayOwner);
    }
  },
  restore: (state) => ({
    item(input) {
      const lease = state.leases.get(input.byteString("name", maxLeaseNameBytes));
      if (lease === undefined) return input.fail("an owner refers to an unknown lease");
      const owned = { ...lease, delayOwner: input.varint("owner") };
      state.leases.set(lease.name, owned);
      countDelay(state, lease, -1);
      countDelay(state, owned, 1);
    },
    end: () => {},
  }),
};

export const timersSection: StateSection = {
  tag: 15,
  name: "lease timers",
  *write(view, out) {
    for (const { name, timers } of view.leases.values()) {
      for (const timer of timers) {
        out.byteString(name);
        for (const number of [dueKinds.indexOf(timer.what), timer.term, timer.remainingMs])
          out.varint(number);
        yield;
      }
    }
  },
  restore(state) {
    return {
      item(input) {
        const lease = state.leases.get(input.byteString("name", maxLeaseNameBytes));
        const what = dueKinds[input.varint("timer")];
        const term = input.varint("term");
        const remainingMs = input.varint("remaining time");
        if (lease === undefined || what === undefined) input.fail("a timer has an unknown lease or kind");
        else
          state.leases.set(lease.name, { ...lease, timers: [...lease.timers, { what, term, remainingMs }] });
      },
      end: () => {},
    };
  },
};

export const acquisitionsSection: StateSection = {
  tag: 8,
  name: "acquisitions",
  *write(view, out) {
    for (const { name, grants, queue } of view.leases.values()) {
      for (const acquisition of [...grants, ...queue]) {
        if (acquisition.names[0] !== name) continue;
        writeAcquisition(out, acquisition);
        yield;
      }
    }
  },
  restore(state) {
    const queues = new Map<ByteString, Acquisition[]>();
    return {
      item(input) {
        const acquisition = readAcquisition(state, input);
        if (input.problem === undefined) add(state, queues, acquisition, input);
      },
      end() {
        for (const [name, queue] of queues) {
          const lease = state.leases.get(name);
          if (lease === undefined) continue;
          queue.sort((a, b) => (comesBefore(a, b) ? -1 : 1));
          state.leases.set(name, { ...lease, queue });
        }
      },
    };
  },
};

function add(
  state: StoreState,
  queues: Map<ByteString, Acquisition[]>,
  acquisition: Acquisition,
  input: ByteReader,
): void {
  const session = state.sessions.get(acquisition.session);
  countAcquisition(state, acquisition, 1);
  if (session?.acquisitions.has(acquisition.sequence) === false)
    session.leaseNames += acquisition.names.length;
  session?.acquisitions.set(acquisition.sequence, acquisition);
  for (const name of acquisition.names) {
    const lease = state.leases.get(name);
    if (lease === undefined || session === undefined) {
      input.fail("an acquisition refers to an unknown lease or session");
      return;
    }
    state.idleLeases.delete(idleKey(lease));
    if (acquisition.term > 0) state.leases.set(name, { ...lease, grants: [...lease.grants, acquisition] });
    else {
      const queue = queues.get(name) ?? [];
      queue.push(acquisition);
      queues.set(name, queue);
    }
  }
}

function writeAcquisition(out: ContentWriter, acquisition: Acquisition): void {
  const { session, sequence, ticket, priority, names, breakAfterMs, candidate } = acquisition;
  const { preference, version, zone } = candidate;
  const isPlain = isPlainCandidacy(candidate);
  for (const number of [session, sequence, ticket, acquisition.lockDelayMs, acquisition.term])
    out.varint(number);
  out.varint(acquisition.capacity);
  out.varint(acquisition.fromMs);
  out.value(priority);
  out.varint(names.length);
  for (const name of names) out.byteString(name);
  out.byteString(acquisition.holder);
  out.run(acquisition.data);
  out.byte(formats.indexOf(acquisition.format));
  out.byte(endings.indexOf(acquisition.ending));
  out.byte(
    (acquisition.claimed ? isClaimed : 0) +
      (acquisition.handover ? isHandover : 0) +
      (breakAfterMs === undefined ? 0 : isBroken) +
      (isPlain ? 0 : isCandidate),
  );
  out.varint(breakAfterMs ?? 0);
  if (isPlain) return;
  out.varint(preference);
  for (const word of [version, zone]) out.byteString(word);
}

function readAcquisition(state: StoreState, input: ByteReader): Acquisition {
  const session = input.varint("session");
  const sequence = input.varint("sequence");
  const ticket = input.varint("ticket");
  const lockDelayMs = input.varint("lock delay");
  const term = input.varint("term");
  const capacity = input.varint("capacity");
  const fromMs = input.varint("grant time");
  const priority = readValue(input);
  if (typeof priority !== "number") input.fail("a priority is not a number");
  const count = input.varint("number of names");
  if (count < 1 || count > maxNamesPerAcquire) input.fail("an acquisition has no names, or too many");
  const names: ByteString[] = [];
  while (names.length < count && input.problem === undefined) {
    names.push(input.byteString("name", maxLeaseNameBytes));
  }
  const holder = input.byteString("holder", maxHolderBytes);
  const data = input.run("data", maxLeaseDataBytes);
  const format = formats[input.byte("format")];
  const ending = endings[input.byte("ending")];
  if (format === undefined || ending === undefined)
    input.fail("an acquisition has an unknown format or ending");
  const flags = input.byte("flags");
  const afterMs = input.varint("break delay");
  const candidate = (flags & isCandidate) === 0 ? plainCandidacy : readCandidacy(input);
  return {
    session,
    owner: state.sessions.get(session)?.owner ?? 0,
    sequence,
    ticket,
    names,
    priority: typeof priority === "number" ? priority : 0,
    candidate,
    holder,
    data,
    format: format ?? "bytes",
    lockDelayMs,
    capacity,
    fromMs,
    term,
    claimed: (flags & isClaimed) !== 0,
    ending: ending ?? "none",
    breakAfterMs: (flags & isBroken) === 0 ? undefined : afterMs,
    handover: (flags & isHandover) !== 0,
  };
}

function readCandidacy(input: ByteReader): Candidacy {
  return {
    preference: input.varint("preference"),
    version: input.byteString("version", maxCandidateLabelBytes),
    zone: input.byteString("zone", maxCandidateLabelBytes),
  };
}

/**
 * The past grants of each lease, oldest first. The fields of an item are name, term, session, holder, toRevision, end,
 * shared, fromMs, toMs.
 */
export const pastGrantsSection: StateSection = {
  tag: 12,
  name: "past grants",
  *write(view, out) {
    for (const { name, past } of view.leases.values()) {
      for (const { term, session, holder, toRevision, end, shared, fromMs, toMs } of past) {
        out.byteString(name);
        out.varint(term);
        out.varint(session);
        out.byteString(holder);
        out.varint(toRevision);
        out.byte(grantEnds.indexOf(end));
        for (const number of [Number(shared), fromMs, toMs]) out.varint(number);
        yield;
      }
    }
  },
  restore(state) {
    return {
      item(input) {
        const name = input.byteString("name", maxLeaseNameBytes);
        const term = input.varint("term");
        const session = input.varint("session");
        const holder = input.byteString("holder", maxHolderBytes);
        const toRevision = input.varint("revision");
        const end = grantEnds[input.byte("end")];
        const shared = input.varint("mode") > 0;
        const fromMs = input.varint("grant time");
        const toMs = input.varint("end time");
        const lease = state.leases.get(name);
        if (lease === undefined || end === undefined || lease.past.length >= maxPastGrantsPerName) {
          input.fail("a past grant has an unknown lease or end reason, or exceeds the limit");
          return;
        }
        const past = [...lease.past, { term, session, holder, toRevision, end, shared, fromMs, toMs }];
        state.leases.set(name, { ...lease, past });
        state.pastGrants += 1;
      },
      end: () => {},
    };
  },
};

/** The remaining grace period in milliseconds. The section is omitted if there is no grace period. */
export const graceSection: StateSection = {
  tag: 13,
  name: "grace period",
  *write(view, out) {
    if (view.graceMs === 0) return;
    out.varint(view.graceMs);
    yield;
  },
  restore(state) {
    return {
      item: (input) => {
        const graceMs = input.varint("grace period");
        if (graceMs < 1 || graceMs > maxSessionTtlMs) input.fail("the grace period is out of range");
        beginGrace(state, graceMs);
      },
      end: () => {},
    };
  },
};
