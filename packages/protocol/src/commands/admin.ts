/** Commands that maintain the store as a whole. */

import { maxIdChars, type StoreLimits, storeLimitNames, storeLimitProblem } from "../limits.ts";
import { byteString, command, type Field, integer, positive, proposalTerm } from "./field.ts";

/** An omitted limit is written as 0, which is not a valid value of any limit. */
const limitChanges: Field<Partial<StoreLimits>> = {
  write(sink, limits) {
    for (const name of storeLimitNames) sink.varint(limits[name] ?? 0);
  },
  read(reader) {
    const limits: { -readonly [Name in keyof StoreLimits]?: number } = {};
    for (const name of storeLimitNames) {
      const value = reader.varint(name);
      if (value > 0) limits[name] = value;
    }
    return limits;
  },
  validate: storeLimitProblem,
};

const uint32 = integer(0, 0xffffffff);
const digest: Field<readonly [number, number]> = {
  write(sink, halves) {
    for (const half of halves) sink.varint(half);
  },
  read: (reader, name) => [reader.varint(name), reader.varint(name)],
  validate: ([first, second], name) => uint32.validate(first, name) ?? uint32.validate(second, name),
};

export const adminCommands = {
  /** Changes the given limits and returns all limits in force. */
  setLimits: command({ opcode: 19, since: 1, access: "admin", fields: { limits: limitChanges } }),
  /** Carries the digest of the store on `node` after entry `index`. Each member compares it with its own. */
  checkHash: command({
    opcode: 20,
    since: 1,
    access: "internal",
    fields: { index: positive, digest, node: byteString(0, maxIdChars) },
  }),
  /** Enables the commands of `version` once every member supports it. A node that does not support it stops. */
  raiseVersion: command({
    opcode: 22,
    since: 1,
    access: "internal",
    fields: { leaderTerm: proposalTerm, version: positive },
  }),
  /** Raises the store revision to `revision` if it is lower. */
  bumpRevision: command({ opcode: 25, since: 1, access: "internal", fields: { revision: positive } }),
};
