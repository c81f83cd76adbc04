/**
 * Carries method calls and channels between an application and its isolated node, over a worker thread's port or a
 * child process's IPC channel.
 */

import { inspect } from "node:util";
import {
  type Channel,
  type ChannelHandlers,
  type CloseCause,
  type CloseCode,
  ConnectionRefusedError,
  invalidArgument,
  isError,
  microtask,
  onAbort,
  QuorateError,
  unreachable,
} from "@quorate/base";
import { isCloneable } from "../options.ts";

export type Message =
  /** A call without an id gets no response. `hasSignal` means that its first argument had a `signal`. */
  | { kind: "call"; id?: number; method: string; args: unknown[]; hasSignal?: boolean }
  | { kind: "abort"; id: number; value: Encoded }
  | { kind: "resolve"; id: number; value: unknown }
  | { kind: "reject"; id: number; value: Encoded }
  | { kind: "frame"; id: number; bytes: Uint8Array }
  | { kind: "close"; id: number; code: CloseCode; reason: string }
  | { kind: "ack"; bytes: number; messages: number };

export type Methods = Record<string, (...args: never[]) => unknown>;

/**
 * The receiver sends an acknowledgement after it has read `ackBytes` bytes. It can thus have read up to `ackBytes`
 * bytes that it has not acknowledged yet. For that reason, the sender subtracts `ackBytes` when it computes
 * `bufferedBytes`.
 */
const ackBytes = 64 * 1024;
/** The receiver also sends an acknowledgement after it has read this many messages. */
const ackMessages = 256;
const maxUnreadMessages = 4_096;

export class Link<Remote extends Methods> {
  readonly #post: (batch: Message[]) => void;
  readonly #methods: Methods;
  readonly #outgoingCalls = new Map<number, { resolve(value: never): void; reject(error: unknown): void }>();
  readonly #incomingCalls = new Map<number, { abort: AbortController; done: Promise<unknown> }>();
  readonly #channels = new Map<number, LinkChannel>();
  readonly #unread = { bytes: 0, messages: 0 };
  #read = { bytes: 0, messages: 0 };
  #batch: Message[] = [];
  #isFlushing = false;
  #lastId = 0;
  #failure: QuorateError | undefined;
  /** Runs before each batch is posted, and may add messages to the batch. */
  beforePost: () => void = () => {};

  constructor(post: (batch: Message[]) => void, methods: Methods) {
    this.#post = post;
    this.#methods = methods;
  }

  /**
   * True if the other side has stopped reading. Callers must then omit optional messages, because the port's queue is
   * unbounded.
   */
  get isCongested(): boolean {
    return this.#unread.messages > maxUnreadMessages;
  }

  /** Calls a remote method that returns nothing and does not throw. */
  notify<Name extends keyof Remote & string>(method: Name, ...args: Parameters<Remote[Name]>): void {
    this.#send({ kind: "call", method, args });
  }

  /** Calls a remote method with plain data. The first argument may also have a `signal`. */
  async call<Name extends keyof Remote & string>(
    method: Name,
    ...given: Parameters<Remote[Name]>
  ): Promise<Awaited<ReturnType<Remote[Name]>>> {
    if (this.#failure !== undefined) throw this.#failure;
    const args: unknown[] = given;
    const signal = (args[0] as { signal?: AbortSignal } | undefined)?.signal;
    const hasSignal = typeof signal?.addEventListener === "function";
    if (hasSignal) args[0] = { ...(args[0] as object), signal: undefined };
    if (!isCloneable(args)) throw invalidArgument(`The options of ${method}() must be plain data.`);
    const id = ++this.#lastId;
    const result = new Promise<never>((resolve, reject) => this.#outgoingCalls.set(id, { resolve, reject }));
    this.#send({ kind: "call", id, method, args, hasSignal });
    if (!hasSignal) return result;
    const abort = (): void => this.#send({ kind: "abort", id, value: encode(signal.reason) });
    if (signal.aborted) abort();
    return result.finally(onAbort(signal, abort));
  }

  /** Returns this side of channel `id`. All channels share the link's buffer. */
  channel(id: number): Channel {
    const channel = new LinkChannel(id, {
      send: (message) => this.#send(message),
      bufferedBytes: () => Math.max(0, this.#unread.bytes - ackBytes),
      ended: () => this.#channels.delete(id),
    });
    this.#channels.set(id, channel);
    return channel;
  }

  receive(batch: readonly Message[]): void {
    for (const message of batch) {
      this.#read.messages += 1;
      this.#handle(message);
    }
    if (this.#read.bytes < ackBytes && this.#read.messages < ackMessages) return;
    this.#send({ kind: "ack", ...this.#read });
    this.#read = { bytes: 0, messages: 0 };
  }

  /** Soon runs `beforePost`, and posts the batch unless it is empty. */
  flush(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    microtask(() => {
      this.beforePost();
      this.#isFlushing = false;
      if (this.#batch.length > 0) this.#post(this.#batch.splice(0));
    });
  }

  /** Resolves when the current incoming calls have been answered. */
  async drain(): Promise<void> {
    await Promise.all([...this.#incomingCalls.values()].map(({ done }) => done));
  }

  /** Ends all channels, and rejects pending and later calls with `CLOSED`. */
  close(reason: string): void {
    this.#failure ??= new QuorateError("CLOSED", reason);
    for (const { reject } of this.#outgoingCalls.values()) {
      reject(new QuorateError("CLOSED", reason, { outcome: "unknown" }));
    }
    this.#outgoingCalls.clear();
    for (const channel of this.#channels.values()) channel.end("remote", "CLOSING", reason);
  }

  #send(message: Message): void {
    if (this.#failure !== undefined) return;
    this.#unread.messages += 1;
    if (message.kind === "frame") this.#unread.bytes += message.bytes.length;
    this.#batch.push(message);
    this.flush();
  }

  #handle(message: Message): void {
    switch (message.kind) {
      case "call":
        this.#serve(message);
        break;
      case "abort":
        this.#incomingCalls.get(message.id)?.abort.abort(decode(message.value));
        break;
      case "resolve":
        this.#outgoingCalls.get(message.id)?.resolve(message.value as never);
        this.#outgoingCalls.delete(message.id);
        break;
      case "reject":
        this.#outgoingCalls.get(message.id)?.reject(decode(message.value));
        this.#outgoingCalls.delete(message.id);
        break;
      case "frame":
        this.#read.bytes += message.bytes.length;
        this.#channels.get(message.id)?.deliver((handlers) => handlers.frame(message.bytes));
        break;
      case "close":
        this.#channels.get(message.id)?.end("remote", message.code, message.reason);
        break;
      case "ack":
        // `beforePost` can now add the optional messages that it has omitted.
        if (this.isCongested) this.flush();
        this.#unread.bytes -= message.bytes;
        this.#unread.messages -= message.messages;
        break;
      default:
        unreachable(message);
    }
  }

  #serve({ id, method, args, hasSignal }: Extract<Message, { kind: "call" }>): void {
    const run = (): unknown => this.#methods[method]?.(...(args as never[]));
    if (id === undefined) {
      run();
      return;
    }
    const abort = new AbortController();
    if (hasSignal) Object.assign(args[0] as object, { signal: abort.signal });
    // Start the call after the whole batch has been handled, because the batch may also contain a message that aborts
    // the call.
    const done = Promise.resolve()
      .then(run)
      .then(
        (value) => this.#send({ kind: "resolve", id, value }),
        (error: unknown) => this.#send({ kind: "reject", id, value: encode(error) }),
      )
      .finally(() => this.#incomingCalls.delete(id));
    this.#incomingCalls.set(id, { abort, done });
  }
}

interface ChannelPorts {
  send(message: Message): void;
  bufferedBytes(): number;
  ended(): void;
}

class LinkChannel implements Channel {
  readonly #id: number;
  readonly #ports: ChannelPorts;
  readonly #opened: Promise<ChannelHandlers>;
  #cause: CloseCause | undefined;
  open: (handlers: ChannelHandlers) => void = () => {};

  constructor(id: number, ports: ChannelPorts) {
    this.#id = id;
    this.#ports = ports;
    this.#opened = new Promise((resolve) => {
      this.open = resolve;
    });
  }

  get bufferedBytes(): number {
    return this.#cause === undefined ? this.#ports.bufferedBytes() : 0;
  }

  send(frame: Uint8Array): void {
    // If `frame` is only a part of a larger buffer, copy it first, because posting `frame` would copy the whole buffer.
    const bytes = frame.length === frame.buffer.byteLength ? frame : new Uint8Array(frame);
    if (this.#cause === undefined) this.#ports.send({ kind: "frame", id: this.#id, bytes });
  }

  close(code: CloseCode, reason: string): void {
    if (this.#cause !== undefined) return;
    this.#ports.send({ kind: "close", id: this.#id, code, reason });
    this.end("local", code, reason);
  }

  /**
   * Delivers events to the handlers in order, once the channel is open. If this side has closed the channel, the events
   * that have not been delivered yet are discarded.
   */
  deliver(event: (handlers: ChannelHandlers) => void): void {
    void this.#opened.then((handlers) => this.#cause === "local" || event(handlers));
  }

  end(cause: CloseCause, code: CloseCode, reason: string): void {
    this.#cause = cause;
    this.#ports.ended();
    void this.#opened.then((handlers) => handlers.closed(cause, reason, code));
  }
}

/** Structured cloning drops the class and fields of an error, so errors are sent field by field. */
export type Encoded =
  | { readonly value: unknown }
  | { readonly errorClass: number; readonly fields: readonly (readonly [string, Encoded, boolean])[] };

/**
 * Subclasses are listed before their base classes, because `encode` uses the first class that matches. A built-in error
 * of another realm matches by its name.
 */
const errorClasses = [ConnectionRefusedError, QuorateError, TypeError, RangeError, Error];
const maxCauses = 8;

/** Prepares any value for the link. A value that cannot be cloned is converted to a string. */
export function encode(value: unknown, depth = 0): Encoded {
  if (!isError(value) || depth > maxCauses) {
    return { value: isCloneable(value) ? value : inspect(value) };
  }
  const enumerable = Object.keys(value);
  const names = new Set(["name", "message", ...Object.getOwnPropertyNames(value)]);
  return {
    errorClass: errorClasses.findIndex(
      (type) => value instanceof type || value.name === type.name || type === Error,
    ),
    fields: [...names].map((name) => [
      name,
      encode(Reflect.get(value, name), depth + 1),
      enumerable.includes(name),
    ]),
  };
}

export function decode(encoded: Encoded): unknown {
  if ("value" in encoded) return encoded.value;
  const error: Error = Reflect.construct(Error, [], errorClasses[encoded.errorClass]);
  for (const [name, field, enumerable] of encoded.fields) {
    Object.defineProperty(error, name, {
      value: decode(field),
      enumerable,
      writable: true,
      configurable: true,
    });
  }
  return error;
}
