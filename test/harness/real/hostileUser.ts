/** A user that takes as much of each shared limit as a node allows. */
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { type ClientHttp2Session, connect as connectHttp2 } from "node:http2";
import type { Socket } from "node:net";
import {
  type Command,
  encodeProposal,
  type Origin,
  type RequestBody,
  type ResponseBody,
} from "@quorate/protocol";
import { readResponses, requestFrames } from "@quorate/transport/links";
import { WebSocket } from "ws";
import { withChecksum } from "./directClient.ts";

export interface Target {
  readonly address: string;
  readonly etcdUrl: string;
  /** The address of another member, if the cluster has one. */
  readonly member: string | undefined;
  /** The user may write this prefix, and can read a value of 1 MiB at `${prefix}large`. */
  readonly prefix: string;
  readonly token: string;
}

export function acquireOf(names: readonly string[], bytes = 0): Command & { kind: "acquireLease" } {
  const flags = { wait: false, requestHandover: false, priority: 0, lockDelayMs: 0 };
  return { kind: "acquireLease", names, holder: "", data: new Uint8Array(bytes), format: "bytes", ...flags };
}

function times<Item>(count: number, make: (at: number) => Item): Item[] {
  return Array.from({ length: count }, (_, at) => make(at));
}

function execute(command: Command, origin: Origin = { kind: "anonymous" }): RequestBody {
  return { kind: "execute", proposal: encodeProposal({ origin, command }) };
}

function kindOf(body: ResponseBody | undefined): string | undefined {
  return body?.kind === "executed" ? body.result.kind : body?.kind;
}

interface Wire {
  readonly socket: Socket;
  /** Resolves with the first response to each request, or with undefined if the connection closes first. */
  send(bodies: readonly RequestBody[]): Promise<ResponseBody | undefined>[];
}

const openSession = execute({ kind: "openSession", ttlMs: 86_400_000 });
const megabyte = Buffer.alloc(1_048_576);

export class HostileUser implements Disposable {
  readonly #target: Target;
  readonly #open: { destroy(): unknown }[] = [];

  constructor(target: Target) {
    this.#target = target;
  }

  [Symbol.dispose](): void {
    for (const each of this.#open) each.destroy();
  }

  async sessions(): Promise<void> {
    await this.#until("sessionOpened", () => times(2_000, () => openSession));
  }

  async responseBytes(): Promise<void> {
    await this.#inSessions("transacted", () => times(7, () => this.#getLarge()));
  }

  async leases(): Promise<void> {
    const names = (id: string): string[] => times(32, (at) => `${this.#target.prefix}${id}/${at}`);
    await this.#inSessions("leaseGranted", (session) =>
      times(64, (at) => acquireOf(names(`${session}/${at}`))),
    );
  }

  async leaseBytes(): Promise<void> {
    const { prefix } = this.#target;
    await this.#inSessions("leaseGranted", (session) =>
      times(32, (at) => acquireOf([`${prefix}${session}/${at}`], 65_536)),
    );
  }

  async keyBytes(): Promise<void> {
    const value = megabyte.subarray(0, 131_072);
    const put = { kind: "put", value, format: "bytes", condition: { kind: "none" } } as const;
    await this.#until("put", (round) => [execute({ ...put, key: `${this.#target.prefix}${round}` })]);
  }

  async headroomBytes(): Promise<void> {
    await this.keyBytes();
    const value = megabyte.subarray(0, 16_384);
    const put = { kind: "put", value, format: "bytes", condition: { kind: "none" } } as const;
    await this.#until("put", (round) => [
      execute({ ...put, key: `quorate/group/${this.#target.prefix}${round}` }),
    ]);
  }

  async connections(): Promise<void> {
    await this.#partialFrames(Infinity, 12_000);
  }

  async partialBytes(): Promise<void> {
    await this.#partialFrames(1_000, 300_000);
  }

  /** The node keeps a request that has a large response for as long as the client does not read. */
  async requests(): Promise<void> {
    const get = { kind: "get", key: `${this.#target.prefix}large`, consistency: "local" } as const;
    await this.#withoutReading(
      2,
      times(8_000, () => get),
    );
  }

  async requestBytes(): Promise<void> {
    await this.#withoutReading(
      1,
      times(64, () => execute(this.#getLarge(megabyte))),
    );
  }

  async unsentBytes(): Promise<void> {
    const get = { kind: "get", key: `${this.#target.prefix}large`, consistency: "local" } as const;
    await this.#withoutReading(
      64,
      times(16, () => get),
    );
  }

  async keepAliveBytes(): Promise<void> {
    const sessions = times(1_024, () => 1);
    await this.#flood(times(128, () => ({ kind: "renewAll", sessions, versions: sessions })));
  }

  async writeWindow(): Promise<void> {
    const put = { kind: "put", value: megabyte, format: "bytes", condition: { kind: "none" } } as const;
    await this.#flood([execute({ ...put, key: `${this.#target.prefix}large` })]);
  }

  async waits(): Promise<void> {
    const name = (at: number): string => `${this.#target.prefix}${at}`.padEnd(180);
    const wire = await this.#dial();
    await Promise.race(
      wire?.send(times(33_000, (at) => ({ kind: "awaitLease", name: name(at), changed: 0 }))) ?? [],
    );
  }

  async watches(): Promise<void> {
    await this.#until("watching", (round) =>
      times(2_000, (at) => {
        const from = `${this.#target.prefix}${round}/${at}`.padEnd(126);
        return { kind: "watch", range: { from, to: `${from}z` }, from: 0, filter: "all", previous: false };
      }),
    );
  }

  async largeFrames(): Promise<void> {
    await this.#partialFrames(40, 3_000_000);
  }

  async relayedBytes(): Promise<void> {
    await this.#partialFrames(40, 3_000_000, { "x-quorate-relay": this.#target.member ?? "" });
  }

  async httpRequests(): Promise<void> {
    const url = `${this.#target.address.replace("ws", "http")}/ui/api/status`;
    await Promise.race(times(100, () => this.#http(url)));
  }

  async etcdConnections(): Promise<void> {
    while (await this.#grpc(0, "", Buffer.alloc(0)));
  }

  async etcdCalls(): Promise<void> {
    for (let count = 0; count < 5; count += 1) await this.#grpc(1_000, "Watch/Watch", Buffer.alloc(0));
  }

  async etcdBytes(): Promise<void> {
    await this.#grpc(500, "KV/Put", Buffer.concat([Buffer.from("0000100000", "hex"), Buffer.alloc(50_000)]));
  }

  #getLarge(value: Uint8Array = new Uint8Array(0)): Command {
    const key = `${this.#target.prefix}large`;
    const onFailure = [{ kind: "put", key, value, format: "bytes" }] as const;
    return { kind: "transaction", compares: [], onSuccess: [{ kind: "get", key }], onFailure };
  }

  /** Sends rounds of requests until a response is not of `kind`. */
  async #until(
    kind: string,
    round: (count: number, wire: Wire) => RequestBody[] | Promise<RequestBody[]>,
  ): Promise<void> {
    const wire = (await this.#dial()) as Wire;
    for (let count = 0; ; count += 1) {
      const responses = await Promise.all(wire.send(await round(count, wire)));
      if (responses.some((body) => kindOf(body) !== kind)) return;
    }
  }

  /** Like `#until`, with a new session for each round. No response is acknowledged. */
  #inSessions(kind: string, commands: (session: number) => Command[]): Promise<void> {
    return this.#until(kind, async (_count, wire) => {
      const { session } = ((await wire.send([openSession])[0]) as { result: { session: number } }).result;
      return commands(session).map((command, at) =>
        execute(command, { kind: "session", session, sequence: at + 1, ackedBelow: 1 }),
      );
    });
  }

  async #withoutReading(connections: number, bodies: readonly RequestBody[]): Promise<void> {
    for (let count = 0; count < connections; count += 1) {
      const wire = await this.#dial();
      wire?.socket.pause();
      wire?.send(bodies);
    }
  }

  /** Repeats the requests on many connections until they close. */
  async #flood(bodies: readonly RequestBody[]): Promise<void> {
    const repeat = async (wire: Wire | undefined): Promise<void> => {
      while (wire?.socket.destroyed === false) await Promise.all(wire.send(bodies));
    };
    for (let count = 0; count < 32; count += 1) void repeat(await this.#dial());
  }

  /** Sends the first `bytes` of a binary frame of 4 MiB on each connection that the node accepts. */
  async #partialFrames(connections: number, bytes: number, headers: object = {}): Promise<void> {
    const start = Buffer.concat([Buffer.from("82ff000000000040000000000000", "hex")], bytes);
    for (let count = 0; count < connections; count += 1) {
      const wire = await this.#dial(headers);
      if (wire === undefined) return;
      wire.socket.write(start);
    }
  }

  /** Resolves with undefined if the node refuses the connection. */
  async #dial(more: object = {}): Promise<Wire | undefined> {
    const { address, token } = this.#target;
    const headers = {
      "x-quorate-role": "client",
      "x-quorate-protocol": "7-7",
      authorization: `Bearer ${token}`,
      ...more,
    };
    const ws = new WebSocket(address, { headers }).on("error", () => {});
    const opened = await Promise.all([once(ws, "upgrade"), once(ws, "open")]).catch(() => undefined);
    const socket: Socket | undefined = opened?.[0][0].socket;
    if (socket === undefined) return undefined;
    this.#open.push(socket);
    const pending = new Map<number, (body?: ResponseBody) => void>();
    let lastId = 0;
    ws.on("close", () => {
      for (const resolve of pending.values()) resolve();
    });
    ws.on("message", (data: Buffer) => {
      for (const { id, body } of readResponses(data.subarray(4)) ?? []) {
        pending.get(id)?.(body);
        pending.delete(id);
      }
    });
    const send: Wire["send"] = (bodies) => {
      const requests = bodies.map((body) => ({ id: ++lastId, timeoutMs: 300_000, body }));
      for (const frame of requestFrames(requests)) ws.send(withChecksum(frame));
      return requests.map(({ id }) => new Promise((resolve) => pending.set(id, resolve)));
    };
    return { socket, send };
  }

  /** Resolves with the status. */
  #http(url: string): Promise<number | undefined> {
    const headers = { authorization: `Bearer ${this.#target.token}` };
    return new Promise((resolve) => {
      const request = httpRequest(url, { headers, agent: false }, ({ statusCode }) => resolve(statusCode));
      this.#open.push(request.on("error", () => resolve(undefined)).end());
    });
  }

  /** Starts calls on a new connection, and never finishes their requests. Returns false if refused. */
  async #grpc(calls: number, method: string, body: Buffer): Promise<boolean> {
    const { etcdUrl, token } = this.#target;
    const session: ClientHttp2Session = connectHttp2(etcdUrl, { maxSessionMemory: 1_000 }).on(
      "error",
      () => {},
    );
    this.#open.push(session);
    const call = (path: string) =>
      session
        .request({
          ":method": "POST",
          ":path": `/etcdserverpb.${path}`,
          "content-type": "application/grpc",
          token,
        })
        .on("error", () => {});
    const [headers] = await once(call("Maintenance/Status").end(Buffer.alloc(5)).resume(), "response");
    for (let count = 0; count < calls; count += 1) call(method).write(body);
    return headers["grpc-status"] === undefined;
  }
}
