/** Wraps a command of an application-defined state machine for the Raft log. */
import { maxIdChars, maxValueBytes } from "../limits.ts";
import { mayRead, mayWrite } from "../requirements.ts";
import {
  byteArray,
  byteString,
  command,
  integer,
  nonNegative,
  positive,
  proposalTerm,
  struct,
} from "./field.ts";

export interface MachineCommand {
  name: string;
  version: number;
  maxResultBytes: number;
  data: Uint8Array;
  /**
   * The command is rejected if its version is lower. Only the leader sets this field. Default: the highest version of
   * the machine's earlier commands.
   */
  minVersion?: number;
}

export interface CheckpointPiece {
  leaderTerm: number;
  name: string;
  position: number;
  bytes: number;
  offset: number;
  data: Uint8Array;
}

const name = byteString(1, maxIdChars);
const data = byteArray(maxValueBytes);
const commandFields = { name, version: positive, maxResultBytes: integer(1, maxValueBytes), data };

export const machineCommands = {
  /**
   * Applies `data`, which is JSON, to the machine `name`. `version` is the machine's version on the proposer. The
   * session stores the response for retries. The response always uses `maxResultBytes` bytes of the session's space for
   * responses, whatever its actual size. Session state therefore does not depend on what application code returns.
   */
  machineCommand: command<MachineCommand>({
    opcode: 65,
    since: 1,
    access: ({ name }) => [mayRead(name), mayWrite(name)],
    codec: struct(commandFields),
    extended: {
      opcode: 66,
      codec: struct({ ...commandFields, minVersion: positive }),
      isNeeded: ({ minVersion }) => minVersion !== undefined,
    },
  }),
  /**
   * Carries the piece at `offset` of a machine's saved state, which has `bytes` bytes. The state includes the commands
   * up to `position`.
   */
  machineCheckpoint: command<CheckpointPiece>({
    opcode: 67,
    since: 1,
    access: "internal",
    fields: {
      leaderTerm: proposalTerm,
      name,
      position: positive,
      bytes: positive,
      offset: nonNegative,
      data,
    },
  }),
};
