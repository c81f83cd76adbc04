/**
 * A TCP proxy in front of one node. It identifies the caller from the first bytes of each connection. Each directed
 * link (a → b) can therefore be frozen, reset, delayed, throttled or corrupted independently.
 *
 * A node sends messages only on connections that it opened. A policy for caller `a` at the proxy of `b` therefore
 * affects messages from `a` to `b`, but not messages from `b` to `a`.
 */
import { createServer, type Server, Socket } from "node:net";

export type LinkMode =
  /** Data is forwarded. */
  | "open"
  /** Connections stay open, but data is held back in both directions, as if a router dropped every packet. */
  | "frozen"
  /** Existing connections are reset. New connections are reset immediately. */
  | "reset";

export interface LinkPolicy {
  readonly mode: LinkMode;
  readonly delayMs: number;
  /** Infinity means no limit. */
  readonly bytesPerSecond: number;
}

export const openPolicy: LinkPolicy = { mode: "open", delayMs: 0, bytesPerSecond: Infinity };

/** The caller name for every connection that does not come from a node. */
export const clientName = "client";

const headEnd = "\r\n\r\n";
const maxHeldBytes = 4 * 1024 * 1024;
const maxHeadBytes = 16 * 1024;

/** One direction of one connection. */
class Pump {
  readonly #from: Socket;
  readonly #to: Socket;
  readonly #policy: () => LinkPolicy;
  readonly #held: { bytes: Buffer; dueMs: number }[] = [];
  #heldBytes = 0;
  #freeAtMs = 0;
  #timer: NodeJS.Timeout | undefined;
  /** Flip a bit in the next chunk. */
  corruptNext = false;

  constructor(from: Socket, to: Socket, policy: () => LinkPolicy) {
    this.#from = from;
    this.#to = to;
    this.#policy = policy;
    from.on("data", (bytes: Buffer) => this.take(bytes));
  }

  take(bytes: Buffer): void {
    this.#held.push({ bytes, dueMs: performance.now() + this.#policy().delayMs });
    this.#heldBytes += bytes.length;
    if (this.#heldBytes > maxHeldBytes) this.#from.pause();
    this.flow();
  }

  flow(): void {
    const { mode, bytesPerSecond } = this.#policy();
    clearTimeout(this.#timer);
    while (mode === "open") {
      const first = this.#held[0];
      if (first === undefined) return;
      const waitMs = Math.max(first.dueMs, this.#freeAtMs) - performance.now();
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.flow(), waitMs);
        return;
      }
      this.#held.shift();
      this.#heldBytes -= first.bytes.length;
      this.#freeAtMs = performance.now() + (first.bytes.length / bytesPerSecond) * 1_000;
      this.#to.write(this.#corrupted(first.bytes));
      if (this.#heldBytes < maxHeldBytes) this.#from.resume();
    }
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  #corrupted(bytes: Buffer): Buffer {
    if (!this.corruptNext || bytes.length < 3) return bytes;
    this.corruptNext = false;
    const damaged = Buffer.from(bytes);
    const at = damaged.length - 2;
    damaged[at] = (damaged[at] as number) ^ 0x10;
    return damaged;
  }
}

interface Call {
  readonly caller: string;
  readonly near: Socket;
  readonly far: Socket;
  readonly forward: Pump;
  readonly backward: Pump;
}

export class LinkProxy {
  readonly #server: Server;
  readonly #targetPort: (head: string) => number;
  readonly #policies = new Map<string, LinkPolicy>();
  readonly #calls = new Set<Call>();
  readonly #unknown = new Set<Socket>();
  readonly #identify: (head: string) => string | undefined;
  /** The number of TCP chunks that were held or delayed, plus the number of connections that a policy reset. */
  disruptions = 0;

  /** `identify` returns the node that sent an HTTP request head, or undefined for a client. */
  constructor(
    targetPort: number | ((head: string) => number),
    identify: (head: string) => string | undefined = quorateCaller,
  ) {
    this.#identify = identify;
    this.#targetPort = typeof targetPort === "number" ? () => targetPort : targetPort;
    this.#server = createServer((socket) => this.#accept(socket));
  }

  listen(port: number, backlog?: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once("error", reject);
      this.#server.listen(port, "127.0.0.1", backlog, resolve);
    });
  }

  /** Updates the policy for the link from `caller` to this proxy's node. Omitted fields keep their values. */
  set(caller: string, change: Partial<LinkPolicy>): void {
    this.#policies.set(caller, { ...this.#policyOf(caller), ...change });
    for (const call of this.#calls) {
      if (call.caller !== caller) continue;
      const { mode } = this.#policyOf(caller);
      if (mode === "reset") this.disruptions += 1;
      if (mode === "reset" || (mode === "open" && call.far.destroyed)) this.#reset(call);
      call.forward.flow();
      call.backward.flow();
    }
  }

  /** Corrupts the next bytes that `caller` sends. Returns false if `caller` has no connection. */
  corruptNext(caller: string): boolean {
    const calls = [...this.#calls].filter((call) => call.caller === caller);
    for (const call of calls) call.forward.corruptNext = true;
    return calls.length > 0;
  }

  async close(): Promise<void> {
    for (const call of [...this.#calls]) this.#reset(call);
    for (const socket of this.#unknown) socket.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #policyOf(caller: string): LinkPolicy {
    return this.#policies.get(caller) ?? openPolicy;
  }

  #accept(near: Socket): void {
    let head = Buffer.alloc(0);
    this.#unknown.add(near);
    near.on("error", () => near.destroy());
    near.on("close", () => this.#unknown.delete(near));
    const read = (bytes: Buffer): void => {
      head = Buffer.concat([head, bytes]);
      if (!head.includes(headEnd) && head.length < maxHeadBytes) return;
      near.off("data", read);
      this.#unknown.delete(near);
      this.#connect(near, this.#identify(head.toString("latin1")) ?? clientName, head);
    };
    near.on("data", read);
  }

  #connect(near: Socket, caller: string, head: Buffer): void {
    if (this.#policyOf(caller).mode === "reset") {
      this.disruptions += 1;
      near.resetAndDestroy();
      return;
    }
    const far = new Socket().connect(this.#targetPort(head.toString("latin1")), "127.0.0.1");
    for (const socket of [near, far]) socket.setNoDelay(true);
    const policy = (): LinkPolicy => this.#policyOf(caller);
    const call: Call = {
      caller,
      near,
      far,
      forward: new Pump(near, far, policy),
      backward: new Pump(far, near, policy),
    };
    this.#calls.add(call);
    call.forward.take(head);
    far.on("error", () => this.#reset(call));
    // While the link is frozen, the caller is not told if the node closes the connection.
    for (const socket of [near, far]) {
      socket.on("data", () => {
        if (policy().mode === "frozen" || policy().delayMs > 0) this.disruptions += 1;
      });
      socket.on("close", () => {
        if (this.#policyOf(caller).mode !== "frozen") this.#reset(call);
        else if (socket === near) this.#reset(call);
      });
    }
  }

  #reset(call: Call): void {
    if (!this.#calls.delete(call)) return;
    call.forward.stop();
    call.backward.stop();
    for (const socket of [call.near, call.far]) socket.resetAndDestroy();
  }
}

/** Returns the node id from an HTTP request head. Returns undefined for a client, which sends no id. */
export function quorateCaller(head: string): string | undefined {
  return /^[^\r\n:]*\bnode:[ \t]*([A-Za-z0-9_-]+)\r$/m.exec(head)?.[1];
}
