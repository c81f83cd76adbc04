/** Commands that write a single key, and the command that expires keys. */

import {
  byteView,
  flag,
  integer,
  nonNegative,
  optional,
  positive,
  type Shape,
  since,
  struct,
  union,
  type ValueOf,
} from "@quorate/base/pure";
import { maxKeyTtlMs, maxValueBytes } from "../limits.ts";
import { mayFence, mayWrite, type Requirement } from "../requirements.ts";
import { keyField, leaseRef, valueFormat } from "../types.ts";
import { command, proposalTerm } from "./row.ts";

const conditionField = union({ none: {}, absent: {}, revision: { revision: nonNegative } });

/** The precondition of a write. */
export type Condition = ValueOf<typeof conditionField>;

export const keyTtlField = integer(1, maxKeyTtlMs);

export const expiryField = struct({ ttlMs: keyTtlField });

/** Specifies when a key expires. */
export type KeyExpiry = ValueOf<typeof expiryField>;

/** The command takes effect only if this lease grant is still in force. Otherwise its result is `staleFence`. */
export const fenceField = optional(leaseRef);

const keyWrite = {
  condition: conditionField,
  key: keyField,
  fence: fenceField,
};

const put = {
  format: valueFormat,
  ...keyWrite,
  /** The value is not copied here, because the store copies it. */
  value: byteView(maxValueBytes),
  /** Attaches the key to the session that sent the command. The key is deleted when that session ends. */
  attached: flag,
  /** The key is deleted after this time, unless the key is written again first. */
  ttlMs: optional(keyTtlField),
  /** Without `ttlMs`, keeps the key's current deadline. */
  keepTtl: flag,
  /** Without `attached`, keeps the key attached to its current session. */
  keepSession: flag,
};

export type Put = Shape<typeof put>;

const putField = struct<Put>(
  put,
  (source) => ({
    format: put.format.read(source, "format"),
    condition: put.condition.read(source, "condition"),
    key: put.key.read(source, "key"),
    value: put.value.read(source, "value"),
  }),
  (sink, { format, condition, key, value }) => {
    put.format.write(sink, format);
    put.condition.write(sink, condition);
    put.key.write(sink, key);
    put.value.write(sink, value);
  },
);

function writesKey({ key, fence }: Shape<typeof keyWrite>): readonly Requirement[] {
  return [mayWrite(key), ...mayFence(fence)];
}

export const kvCommands = {
  put: command({ opcode: 0, since: 1, access: writesKey, codec: putField }),
  delete: command({ opcode: 1, since: 1, access: writesKey, fields: keyWrite }),
  /**
   * Advances the key clock, which is the replicated time that key TTLs use, and expires the keys that are due.
   * `clockMs` is the new time of the key clock. The leader measured that time after it had applied `revision`.
   */
  advanceKeyClock: command({
    opcode: 30,
    since: 1,
    access: "internal",
    fields: {
      leaderTerm: proposalTerm,
      clockMs: nonNegative,
      revision: nonNegative,
      /** A Unix time that is not before the reading. An outage counts from it. */
      wallMs: since(2, optional(positive)),
      /** Set after an outage. A Unix time that is not after the reading. The outage counts up to it. */
      downUntilMs: since(2, optional(nonNegative)),
    },
  }),
};
