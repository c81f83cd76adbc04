/** Wraps a command of an application-defined state machine for the Raft log. */
import { maxIdChars, maxValueBytes } from "../limits.ts";
import { mayRead, mayWrite } from "../requirements.ts";
import { byteArray, byteString, command, integer, positive } from "./field.ts";

export const machineCommands = {
  /**
   * Applies `data`, which is JSON, to the machine `name`. `version` is the machine's version on the proposer. The
   * session stores the response for retries. The response always uses `maxResultBytes` bytes of the session's space for
   * responses, whatever its actual size. Session state therefore does not depend on what application code returns.
   */
  machineCommand: command<{ name: string; version: number; maxResultBytes: number; data: Uint8Array }>({
    opcode: 65,
    since: 1,
    access: ({ name }) => [mayRead(name), mayWrite(name)],
    fields: {
      name: byteString(1, maxIdChars),
      version: positive,
      maxResultBytes: integer(1, maxValueBytes),
      data: byteArray(maxValueBytes),
    },
  }),
};
