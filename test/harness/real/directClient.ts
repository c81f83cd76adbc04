/**
 * A minimal client for one node. It uses a plain WebSocket, so no routing or retry hides the node's own
 * responses.
 */
import { crc32 } from "node:zlib";
import {
  decodeUtf8,
  encodeProposal,
  encodeUtf8,
  type KeyRange,
  keyAfter,
  prefixRange,
  type ReportedStatus,
  type RequestBody,
  type ResponseBody,
  requestsToWire,
  responsesFromWire,
  type StoredKeyValue,
} from "@quorate/protocol";
import { Packr } from "msgpackr";
import { WebSocket } from "ws";
import type { FoundPair } from "./history.ts";
import { within } from "./waiting.ts";

export type NodeView = ReportedStatus;

const packr = new Packr({ useRecords: false });
const defaultTimeoutMs = 2_000;
/** A page may be large, and the machine busy. */
const pageTimeoutMs = 20_000;

export class DirectClient {
  readonly #address: string;
  readonly #pending = new Map<number, (body: ResponseBody) => void>();
  #socket: WebSocket | undefined;
  #nextId = 1;

  constructor(address: string) {
    this.#address = address;
  }

  /** Returns the node's status, or undefined if it does not respond. */
  async view(): Promise<NodeView | undefined> {
    try {
      const body = await this.request({ kind: "status" });
      return body.kind === "status" ? body.status : undefined;
    } catch {
      return undefined;
    }
  }

  /** Reads all locally applied keys with an ASCII prefix. */
  async readAll(prefix: string): Promise<Map<string, FoundPair>> {
    const found = new Map<string, FoundPair>();
    let range: KeyRange = prefixRange(prefix);
    for (;;) {
      const body = await this.request(
        { kind: "list", range, limit: 10_000, reverse: false, keysOnly: false, consistency: "local" },
        pageTimeoutMs,
      );
      if (body.kind !== "listed") {
        throw new Error(`Unexpected response from ${this.#address}: ${JSON.stringify(body)}`);
      }
      for (const pair of body.pairs) found.set(pair.key, asFound(pair));
      const last = body.pairs.at(-1);
      if (!body.more || last === undefined) return found;
      range = { from: keyAfter(last.key), to: range.to };
    }
  }

  close(): void {
    this.#socket?.terminate();
    this.#socket = undefined;
  }

  /** Sends a write once, without a session. */
  put(key: string, value: string, timeoutMs?: number): Promise<ResponseBody> {
    const proposal = encodeProposal({
      origin: { kind: "anonymous" },
      command: {
        kind: "put",
        key,
        value: encodeUtf8(value) ?? new Uint8Array(),
        format: "text",
        condition: { kind: "none" },
      },
    });
    return this.request({ kind: "execute", proposal }, timeoutMs);
  }

  /** A linearizable read. */
  get(key: string, timeoutMs?: number): Promise<ResponseBody> {
    return this.request({ kind: "get", key, consistency: "linearizable" }, timeoutMs);
  }

  /** Rejects on a timeout. */
  async request(body: RequestBody, timeoutMs: number = defaultTimeoutMs): Promise<ResponseBody> {
    const socket = await within(`a connection to ${this.#address}`, this.#connected(), timeoutMs);
    const id = this.#nextId++;
    const response = new Promise<ResponseBody>((resolve) => this.#pending.set(id, resolve));
    socket.send(withChecksum(packr.pack(requestsToWire([{ id, timeoutMs: timeoutMs, body }]))));
    try {
      return await within(`a response from ${this.#address}`, response, timeoutMs);
    } finally {
      this.#pending.delete(id);
    }
  }

  #connected(): Promise<WebSocket> {
    const open = this.#socket;
    if (open?.readyState === WebSocket.OPEN) return Promise.resolve(open);
    open?.terminate();
    const headers = { "x-quorate-role": "client", "x-quorate-protocol": "7-7" };
    const socket = new WebSocket(this.#address, {
      headers,
      perMessageDeflate: false,
      handshakeTimeout: defaultTimeoutMs,
    });
    this.#socket = socket;
    socket.on("message", (data: Buffer) => {
      for (const { id, body } of responsesFromWire(packr.unpack(data.subarray(4))) ?? []) {
        this.#pending.get(id)?.(body);
      }
    });
    return new Promise((resolve, reject) => {
      socket.once("open", () => resolve(socket));
      socket.on("error", reject);
      socket.on("close", () => reject(new Error(`${this.#address} closed the connection`)));
    });
  }
}

/** Prepends the frame's checksum. */
export function withChecksum(frame: Uint8Array): Buffer {
  const bytes = Buffer.alloc(4 + frame.length);
  bytes.writeUInt32BE(crc32(frame), 0);
  bytes.set(frame, 4);
  return bytes;
}

function asFound(pair: StoredKeyValue): FoundPair {
  return { value: decodeUtf8(pair.value), modRevision: pair.modRevision, version: pair.version };
}
