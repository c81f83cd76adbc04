/** Commands that maintain the store as a whole. */

import { byteString, integer, listOf, optional, positive, struct, tuple, uint32 } from "@quorate/base/pure";
import {
  maxBatchedItems,
  maxEndpointChars,
  maxIdChars,
  maxStartRevision,
  type StoreLimits,
  storeLimitBounds,
} from "../limits.ts";
import { command, proposalTerm } from "./row.ts";

/** An omitted limit stays as it is. */
const limitChanges = struct<Partial<StoreLimits>>({
  historyRevisions: optional(integer(...storeLimitBounds.historyRevisions)),
  historyBytes: optional(integer(...storeLimitBounds.historyBytes)),
  quotaBytes: optional(integer(...storeLimitBounds.quotaBytes)),
});

/** The digests of one application-defined machine. `state` is 0 if the node did not compute it. */
const machineDigest = struct({ name: byteString(1, maxIdChars), results: uint32, state: uint32 });

/** A cluster version, and a release that supports it. Every release must be able to read these fields. */
export const versionFields = { version: positive, release: byteString(1, maxIdChars) };

export const adminCommands = {
  /** Changes the given limits and returns the current values of all limits. */
  setLimits: command({ opcode: 19, since: 1, access: "admin", fields: { limits: limitChanges } }),
  /**
   * Carries the digest of the store on `node`, taken after entry `index` was applied. Each member compares `digest`
   * with the digest of its own store after the same entry. It also compares the machines that both nodes run.
   */
  checkHash: command({
    opcode: 20,
    since: 1,
    access: "internal",
    fields: {
      index: positive,
      digest: tuple(uint32, uint32),
      node: byteString(0, maxIdChars),
      machines: listOf(machineDigest, maxBatchedItems, 0),
    },
  }),
  /**
   * Enables the commands of `version`. If a node does not support the version, the node stops when it applies this
   * command.
   */
  raiseVersion: command({
    opcode: 22,
    since: 1,
    access: "internal",
    fields: { leaderTerm: proposalTerm, ...versionFields },
  }),
  /** If the store revision is lower than `revision`, raises it to `revision` and discards the history. */
  bumpRevision: command({ opcode: 25, since: 1, access: "internal", fields: { revision: positive } }),
  /**
   * Sets the first revision of a new store. Has no effect unless the store is at revision 0. Watches of the empty store
   * continue, unless `minRevision` is above 0. `minRevision` has the effect of `bumpRevision`.
   */
  startRevision: command({
    opcode: 79,
    since: 1,
    access: "internal",
    fields: { revision: integer(1, maxStartRevision), minRevision: integer(0, maxStartRevision) },
  }),
  /** Discards the history before `revision`. Clients can still read at `revision` and start a watch from it. */
  compact: command({ opcode: 72, since: 1, access: "admin", fields: { revision: positive } }),
  /** Like `bumpRevision`, but keeps the history, so that existing watches continue. */
  raiseRevision: command({
    opcode: 73,
    since: 1,
    access: "admin",
    fields: { revision: integer(1, maxStartRevision) },
  }),
  /**
   * Records where a node serves the etcd API. An empty `url` removes the record. Also raises the revision of a new
   * store to 1, because etcd clients take 0 to mean "no revision".
   */
  publishEtcdUrl: command({
    opcode: 74,
    since: 1,
    access: "peer",
    fields: { node: byteString(1, maxIdChars), url: byteString(0, maxEndpointChars) },
  }),
};
