/**
 * A minimal state machine: a list of serial numbers. Each write has a unique serial, so the list shows whether a write
 * was lost, duplicated or never requested. A snapshot is the applied index followed by the serials, four bytes each.
 */
import type { Entry, Snapshotting, StateMachine, StateRestoration, StateView } from "@quorate/raft";
import { hashNumber } from "../environment/hash.ts";

export interface Listed {
  readonly serial: number;
  /** The serial's position in the list. */
  readonly position: number;
}

export type ListMachine = StateMachine<Listed> &
  Snapshotting & {
    readonly serials: readonly number[];
    readonly appliedIndex: number;
    digest(): string;
  };

const bytesPerSerial = 4;

/** The size of a snapshot chunk. It is small, so that a simulated crash can happen partway through a snapshot. */
const bytesPerPiece = 16 * bytesPerSerial;

/** Encodes each number as a big-endian uint32. */
export function encodeSerials(serials: readonly number[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(bytesPerSerial * serials.length);
  for (const [at, serial] of serials.entries()) bytes.writeUInt32BE(serial, bytesPerSerial * at);
  return new Uint8Array(bytes);
}

function decodeSerials(content: Uint8Array): number[] {
  const bytes = Buffer.from(content);
  const length = bytes.length / bytesPerSerial;
  return Array.from({ length }, (_, at) => bytes.readUInt32BE(bytesPerSerial * at));
}

export function listMachine(): ListMachine {
  let serials: number[] = [];
  let appliedIndex = 0;
  return {
    get serials() {
      return serials;
    },
    get appliedIndex() {
      return appliedIndex;
    },
    apply(entry: Entry): Listed {
      appliedIndex = entry.index;
      if (entry.kind !== "command") return { serial: -1, position: serials.length };
      const [serial = -1] = decodeSerials(entry.data);
      serials.push(serial);
      return { serial, position: serials.length - 1 };
    },
    digest: () => `${serials.length} serials, ${serials.reduce(hashNumber, 0)}`,
    view: () => viewOf(appliedIndex, serials, serials.length),
    restore: () =>
      restoration((content) => {
        [appliedIndex = 0, ...serials] = decodeSerials(content);
      }),
  };
}

/** No copy is needed, because the list is append-only. */
function viewOf(appliedIndex: number, serials: readonly number[], length: number): StateView {
  return {
    *chunks() {
      const content = encodeSerials([appliedIndex, ...serials.slice(0, length)]);
      yield content.subarray(0, bytesPerSerial);
      for (let at = bytesPerSerial; at < content.length; at += bytesPerPiece) {
        yield content.subarray(at, at + bytesPerPiece);
      }
    },
  };
}

function restoration(finish: (content: Uint8Array) => void): StateRestoration {
  const chunks: Uint8Array[] = [];
  return {
    add: (chunk) => {
      chunks.push(chunk.slice());
    },
    finish() {
      const content = Buffer.concat(chunks);
      if (content.length === 0 || content.length % bytesPerSerial !== 0) {
        throw new Error(`Invalid list snapshot length: ${content.length} bytes`);
      }
      finish(content);
    },
  };
}
