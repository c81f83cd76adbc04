/** Commands that write a single key, and the command that expires keys. */

import { maxKeyBytes, maxKeyTtlMs, maxValueBytes } from "../limits.ts";
import { mayFence, mayWrite, type Requirement } from "../requirements.ts";
import type { ByteString, Format, LeaseRef } from "../types.ts";
import {
  byteArray,
  byteString,
  command,
  type Field,
  integer,
  leaseRef,
  nonNegative,
  oneOf,
  proposalTerm,
  struct,
  valueFormat,
} from "./field.ts";

/** The precondition of a write. */
export type Condition =
  | { readonly kind: "none" }
  | { readonly kind: "absent" }
  | { readonly kind: "revision"; readonly revision: number };

export interface KeyWrite {
  readonly key: ByteString;
  readonly condition: Condition;
  /** The write takes effect only if this lease grant is still in force. */
  readonly fence?: LeaseRef;
}

export interface Put extends KeyWrite {
  readonly value: Uint8Array;
  readonly format: Format;
  /** Attaches the key to the session that sent the command. The key is deleted when that session ends. */
  readonly attached?: true;
  /** The key is deleted after this time, unless the key is written again first. */
  readonly ttlMs?: number;
}

/** Specifies when a key expires and what happens to its value. */
export interface KeyExpiry {
  readonly ttlMs: number;
  /** The key to which the value moves on expiry. If omitted, the value is discarded. */
  readonly moveTo?: ByteString;
  /** The TTL of the destination key, `moveTo`, after the value has moved there. */
  readonly movedTtlMs?: number;
}

const keyField = byteString(1, maxKeyBytes);
const valueField = byteArray(maxValueBytes);
const conditionKind = oneOf(["none", "absent", "revision"] as const);

const ttlField = integer(1, maxKeyTtlMs);

/**
 * An omitted expiry is written as a `ttlMs` of 0. An omitted `moveTo` is written as an empty key, and an omitted
 * `movedTtlMs` as 0.
 */
export const expiryField: Field<KeyExpiry | undefined> = {
  write(sink, expiry) {
    sink.varint(expiry?.ttlMs ?? 0);
    if (expiry !== undefined) sink.byteString(expiry.moveTo ?? "");
    if (expiry?.moveTo !== undefined) sink.varint(expiry.movedTtlMs ?? 0);
  },
  read(reader) {
    const ttlMs = reader.varint("ttlMs");
    if (ttlMs === 0) return undefined;
    const moveTo = reader.byteString("moveTo", maxKeyBytes);
    if (moveTo === "") return { ttlMs };
    const movedTtlMs = reader.varint("movedTtlMs");
    return movedTtlMs === 0 ? { ttlMs, moveTo } : { ttlMs, moveTo, movedTtlMs };
  },
  validate: (expiry) =>
    expiry &&
    (ttlField.validate(expiry.ttlMs, "ttlMs") ??
      (expiry.moveTo === undefined ? undefined : keyField.validate(expiry.moveTo, "moveTo")) ??
      ttlField.validate(expiry.movedTtlMs ?? 1, "movedTtlMs")),
};

const conditionField: Field<Condition> = {
  write(sink, condition) {
    conditionKind.write(sink, condition.kind);
    if (condition.kind === "revision") sink.varint(condition.revision);
  },
  read(reader, name) {
    const kind = conditionKind.read(reader, name);
    return kind === "revision" ? { kind, revision: reader.varint("revision") } : { kind };
  },
  validate: (condition) =>
    condition.kind === "revision" ? nonNegative.validate(condition.revision, "revision") : undefined,
};

const plainDelete: Field<KeyWrite> = struct({ condition: conditionField, key: keyField });
const fencedDelete: Field<KeyWrite> = struct({ fence: leaseRef, condition: conditionField, key: keyField });

/**
 * This codec is written by hand, because puts are on the hot path. The value is not copied here, because the store
 * copies it.
 */
const plainPut: Field<Put> = {
  write(sink, put) {
    valueFormat.write(sink, put.format);
    conditionField.write(sink, put.condition);
    sink.byteString(put.key);
    sink.run(put.value);
  },
  read: (reader) => ({
    format: valueFormat.read(reader, "format"),
    condition: conditionField.read(reader, "condition"),
    key: reader.byteString("key", maxKeyBytes),
    value: reader.view("value", maxValueBytes),
  }),
  validate: (put) =>
    valueField.validate(put.value, "value") ??
    keyField.validate(put.key, "key") ??
    conditionField.validate(put.condition, "condition"),
};

const attachedBit = 1;
const fencedBit = 2;
const ttlBit = 4;

function guardFlags({ attached, fence, ttlMs }: Put): number {
  return (
    (attached === true ? attachedBit : 0) |
    (fence === undefined ? 0 : fencedBit) |
    (ttlMs === undefined ? 0 : ttlBit)
  );
}

const guardedPut: Field<Put> = {
  write(sink, put) {
    sink.byte(guardFlags(put));
    if (put.fence !== undefined) leaseRef.write(sink, put.fence);
    if (put.ttlMs !== undefined) sink.varint(put.ttlMs);
    plainPut.write(sink, put);
  },
  read(reader, name) {
    const flags = reader.byte("flags");
    if (flags < 1 || flags > (attachedBit | fencedBit | ttlBit)) reader.fail("its flags are unknown");
    return {
      ...((flags & attachedBit) === 0 ? {} : { attached: true }),
      ...((flags & fencedBit) === 0 ? {} : { fence: leaseRef.read(reader, "fence") }),
      ...((flags & ttlBit) === 0 ? {} : { ttlMs: reader.varint("ttlMs") }),
      ...plainPut.read(reader, name),
    };
  },
  validate: (put, name) =>
    plainPut.validate(put, name) ??
    ttlField.validate(put.ttlMs ?? 1, "ttlMs") ??
    (put.fence && leaseRef.validate(put.fence, "fence")),
};

function writesKey({ key, fence }: KeyWrite): readonly Requirement[] {
  return [mayWrite(key), ...mayFence(fence)];
}

export const kvCommands = {
  put: command({
    opcode: 0,
    since: 1,
    access: writesKey,
    codec: plainPut,
    extended: { opcode: 5, codec: guardedPut, isNeeded: (put: Put) => guardFlags(put) !== 0 },
  }),
  delete: command({
    opcode: 1,
    since: 1,
    access: writesKey,
    codec: plainDelete,
    extended: { opcode: 6, codec: fencedDelete, isNeeded: ({ fence }: KeyWrite) => fence !== undefined },
  }),
  /**
   * Advances the key clock, which is the replicated time that key TTLs use, and expires the keys that are due.
   * `clockMs` is the new time of the key clock. The leader measured that time after it had applied `revision`.
   */
  advanceKeyClock: command({
    opcode: 30,
    since: 1,
    access: "internal",
    fields: { leaderTerm: proposalTerm, clockMs: nonNegative, revision: nonNegative },
  }),
};
