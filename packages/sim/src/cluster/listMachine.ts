/**
 * A minimal state machine: a list of serial numbers. Each write has a unique serial, so the list shows whether a write
 * was lost, duplicated or never requested. A snapshot is the applied index followed by the serials, four bytes each.
 */
import type { Entry, Snapshotting, StateMachine, StateRestoration, StateView } from "@quorate/raft";
import { hashNumber } from "../world/hash.ts";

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

export function encodeSerial(serial: number): Uint8Array {
  const bytes = new Uint8Array(bytesPerSerial);
  put(bytes, 0, serial);
  return bytes;
}

/** Writes a big-endian uint32. */
function put(bytes: Uint8Array, at: number, number: number): void {
  bytes[at] = number >>> 24;
  bytes[at + 1] = number >>> 16;
  bytes[at + 2] = number >>> 8;
  bytes[at + 3] = number;
}

function get(bytes: Uint8Array, at: number): number {
  let number = 0;
  for (let byte = at; byte < at + bytesPerSerial; byte += 1) number = number * 256 + (bytes[byte] as number);
  return number;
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
      const serial = get(entry.data, 0);
      serials.push(serial);
      return { serial, position: serials.length - 1 };
    },
    digest: () => `${serials.length} serials, ${serials.reduce(hashNumber, 0)}`,
    view: () => viewOf(appliedIndex, serials, serials.length),
    restore: () =>
      restoration((content) => {
        appliedIndex = get(content, 0);
        serials = decodeList(content);
      }),
  };
}

/** No copy is needed, because the list is append-only. */
function viewOf(appliedIndex: number, serials: readonly number[], length: number): StateView {
  return {
    *chunks() {
      const content = encodeList(appliedIndex, serials, length);
      yield content.subarray(0, bytesPerSerial);
      for (let at = bytesPerSerial; at < content.length; at += bytesPerPiece) {
        yield content.subarray(at, at + bytesPerPiece);
      }
    },
  };
}

function encodeList(appliedIndex: number, serials: readonly number[], length: number): Uint8Array {
  const bytes = new Uint8Array(bytesPerSerial * (1 + length));
  put(bytes, 0, appliedIndex);
  for (let at = 0; at < length; at += 1) put(bytes, bytesPerSerial * (1 + at), serials[at] as number);
  return bytes;
}

function decodeList(content: Uint8Array): number[] {
  const serials: number[] = [];
  for (let at = bytesPerSerial; at < content.length; at += bytesPerSerial) serials.push(get(content, at));
  return serials;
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
