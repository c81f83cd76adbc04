import { type ByteReader, maxIdChars, maxValueBytes } from "@quorate/protocol";
import type { StateSection } from "../snapshot/format.ts";
import { hostedMachine } from "./commands.ts";
import { type HostedMachine, piecesOf, weightOf } from "./state.ts";

const pieceBytes = 65_536;
const itemKinds = { header: 0, piece: 1, command: 2 } as const;

/**
 * The snapshot section for application-defined state machines. Each item has a machine name, a kind, data and the
 * numbers of that kind. A machine has a header, then the pieces of its checkpoint, and then the later commands.
 */
export const machinesSection: StateSection = {
  tag: 41,
  name: "machines",
  *write(view, out) {
    for (const [name, { version, logged, base, commands }] of view.machines) {
      const item = (kind: number, data: Uint8Array, ...numbers: readonly number[]): void => {
        out.byteString(name);
        out.varint(kind);
        out.run(data);
        for (const number of numbers) out.varint(number);
      };
      yield item(itemKinds.header, new Uint8Array(0), version, base.position, logged.position, logged.bytes);
      for (const piece of piecesOf(base, pieceBytes)) yield item(itemKinds.piece, piece);
      for (const { version, data, index, maxResultBytes, session, sequence } of commands)
        yield item(itemKinds.command, data, version, index, maxResultBytes, session, sequence);
    }
  },
  restore: (state) => ({
    item: (input) => restoreItem(hostedMachine(state, input.byteString("name", maxIdChars)), input),
    end: () => {},
  }),
};

function restoreItem(machine: HostedMachine, input: ByteReader): void {
  const kind = input.varint("kind");
  const data = input.run("data", maxValueBytes);
  if (kind === itemKinds.header) {
    machine.version = input.varint("version");
    machine.position = input.varint("position");
    machine.base = { position: machine.position, pieces: [] };
    machine.logged = { position: input.varint("logged position"), bytes: input.varint("logged size") };
  } else if (kind === itemKinds.piece) {
    machine.base.pieces.push(data);
  } else if (kind === itemKinds.command) {
    const [version, index] = [input.varint("version"), input.varint("index")];
    const maxResultBytes = input.varint("result limit");
    const [session, sequence] = [input.varint("session"), input.varint("sequence")];
    const command = { version, data, index, maxResultBytes, session, sequence };
    machine.commands.push(command);
    machine.position += weightOf(command);
  } else {
    input.fail("an item of a machine has an unknown kind");
  }
}
