/** Wraps a command of an application-defined state machine for the Raft log. */
import { byteArray, byteString, integer, nonNegative, optional, positive } from "@quorate/base/pure";
import { maxIdChars, maxValueBytes } from "../limits.ts";
import { mayFence, mayRead, mayWrite } from "../requirements.ts";
import { fenceField } from "./kv.ts";
import { command, proposalTerm } from "./row.ts";

const name = byteString(1, maxIdChars);
const data = byteArray(maxValueBytes);

export const machineCommands = {
  /**
   * Applies `data`, which is JSON, to the machine `name`. `version` is the machine's version on the proposer. The
   * session stores the response for retries. The response always uses `maxResultBytes` bytes of the session's space for
   * responses, whatever its actual size. Session state therefore does not depend on what application code returns.
   */
  machineCommand: command({
    opcode: 65,
    since: 1,
    access: ({ name, fence }) => [mayRead(name), mayWrite(name), ...mayFence(fence)],
    fields: {
      name,
      version: positive,
      maxResultBytes: integer(1, maxValueBytes),
      data,
      /**
       * In a request, the leader may lower `version` to this value. The leader then replaces the field. In the log,
       * the command is rejected if its version is lower. Default there: the highest version of the earlier commands.
       */
      minVersion: optional(positive),
      fence: fenceField,
    },
  }),
  /**
   * Carries the piece at `pieceOffset` of a machine's saved state, which has `bytes` bytes. The state includes the
   * commands up to `offset`.
   */
  machineImage: command({
    opcode: 67,
    since: 1,
    access: "internal",
    fields: {
      leaderTerm: proposalTerm,
      name,
      offset: positive,
      bytes: positive,
      pieceOffset: nonNegative,
      data,
    },
  }),
};
