import { maxIdChars, maxValueBytes } from "@quorate/protocol";
import type { StateSection } from "../snapshot/format.ts";
import { deferCommand, hostedMachine } from "./commands.ts";
import { savedPieces } from "./state.ts";

const pieceBytes = 65_536;

/**
 * The snapshot section for application-defined state machines. Each item has a machine name, a version, data and a log
 * index. If the index is 0, the data is a piece of the machine's saved state. Otherwise, the data is a deferred
 * command, and the item also has the command's `maxResultBytes`, session and sequence number.
 */
export const machinesSection: StateSection = {
  tag: 40,
  name: "machines",
  *write(view, out) {
    for (const [name, machine] of view.machines) {
      const item = (version: number, data: Uint8Array, ...numbers: readonly number[]): void => {
        out.byteString(name);
        out.varint(version);
        out.run(data);
        for (const number of numbers) out.varint(number);
      };
      for (const saved of savedPieces(machine)) {
        for (let at = 0; at < saved.length; at += pieceBytes)
          yield item(machine.version, saved.subarray(at, at + pieceBytes), 0);
      }
      for (const { version, data, index, maxResultBytes, session, sequence } of machine.deferred)
        yield item(version, data, index, maxResultBytes, session, sequence);
    }
  },
  restore: (state) => ({
    item(input) {
      const machine = hostedMachine(state, input.byteString("name", maxIdChars));
      const version = input.varint("version");
      const data = input.run("data", maxValueBytes);
      const index = input.varint("index");
      if (index === 0) {
        machine.version = version;
        savedPieces(machine).push(data);
        return;
      }
      const maxResultBytes = input.varint("result limit");
      const [session, sequence] = [input.varint("session"), input.varint("sequence")];
      deferCommand(machine, { version, data, index, maxResultBytes, session, sequence });
    },
    end: () => {},
  }),
};
