/**
 * A channel over one WebSocket. Frames are forwarded immediately in both directions, without a queue.
 *
 * The socket is paused until the channel's owner calls `open`, so no frame is lost. The reported close cause is
 * whichever happens first: a local close, a remote FIN or RST, or a failure.
 */
import type { Socket } from "node:net";
import {
  type Channel,
  type ChannelHandlers,
  type CloseCause,
  type CloseCode,
  type Logger,
  microtask,
  timers,
} from "@quorate/base";
import type { RawData, WebSocket } from "ws";
import { addChecksum, verifyChecksum } from "../codec/checksum.ts";
import { asText } from "../codec/fields.ts";
import { maxSilentIntervals } from "./options.ts";
import { readBufferOf } from "./socketBudget.ts";

/** WebSocket close codes (RFC 6455 §7.4.1). */
const normalClosure = 1_000;
const protocolError = 1_002;
const unsupportedData = 1_003;
const abnormalClosure = 1_006;
const internalError = 1_011;

const maxCloseReasonBytes = 120;
/** The header and mask of a ping or pong from a client (RFC 6455 §5.2). */
const controlHeaderBytes = 6;
/** The memory that a read takes, however short it is. */
const minReadBytes = 512;
const maxUnreadChunks = 32;
/** How much input a channel may keep while it waits for the other side to close. */
const maxClosingBytes = 65_536;

/** The largest ping or pong. A longer read that completes no message is a part of one. */
const maxControlBytes = 131;
/** The payload of a pong that tells the sender that its frame is still arriving (RFC 6455 §5.5.3). */
const receipt = Uint8Array.of(1);
/** Well below the time after which a client looks for another node. */
const receiptIntervalMs = 30;

/** These socket errors mean that the remote process or host closed the connection. */
const remoteErrors: ReadonlySet<string> = new Set(["ECONNRESET", "EPIPE"]);

interface End {
  readonly cause: CloseCause;
  readonly code: CloseCode;
  readonly reason: string;
}

/** The text of a close frame is "CODE: reason", unless another program, such as a proxy, has sent the frame. */
function remoteEnd(status: number, text: string): End {
  const fallback = status === abnormalClosure ? "BROKEN" : "UNSPECIFIED";
  const [, code = fallback, reason = text] = /^([A-Z\d_]+): (.*)$/s.exec(text) ?? [];
  return { cause: "remote", code: code as CloseCode, reason: reason || `closed with code ${status}` };
}

export class WebSocketChannel implements Channel, Monitored {
  readonly #webSocket: WebSocket;
  readonly #socket: Socket;
  readonly #logger: Logger;
  #handlers: ChannelHandlers | undefined;
  /** The close cause and reason. They are set when closing starts, and reported when the WebSocket has closed. */
  #end: End | undefined;
  #isClosed = false;
  /** The memory of the reads since the last complete frame. It is counted only with a `readable` handler. */
  #partialBytes = 0;
  /** True if the current read has completed a frame. */
  #hasFrame = false;
  #receiptTimer: NodeJS.Timeout | undefined;

  /** `webSocket` must have just opened. `ended` is called once, when `webSocket` has closed. */
  constructor(
    webSocket: WebSocket,
    socket: Socket,
    keepAlive: KeepAlive,
    logger: Logger,
    ended: () => void = () => {},
  ) {
    this.#webSocket = webSocket;
    this.#socket = socket;
    this.#logger = logger;
    webSocket.pause();
    webSocket.on("message", (data, isBinary) => this.guard(() => this.#received(data, isBinary)));
    // Pongs must not pile up if the other side does not read. Any other output also shows that this side is alive.
    webSocket.on("ping", (payload) => void (webSocket.bufferedAmount === 0 && webSocket.pong(payload)));
    webSocket.on("pong", ({ length }) => length > 0 && this.#progressed());
    // `ws` has added its listener first, so it has parsed the chunk by now.
    socket.on("data", ({ length }) => {
      if (!this.#hasFrame && length > maxControlBytes) this.#receivedPart();
      this.#hasFrame = false;
    });
    webSocket.on("error", (error) =>
      this.#setCloseCause({ cause: "failed", code: "FAILED", reason: error.message }),
    );
    webSocket.on("close", (status, text) => {
      keepAlive.forget(this);
      // A reset may follow a close frame, which then still tells why the other side closed.
      if (this.#end?.code === "BROKEN" && status !== abnormalClosure) this.#end = undefined;
      this.#setCloseCause(remoteEnd(status, text.toString()));
      this.#isClosed = true;
      ended();
      this.#notifyClosed();
    });
    socket.on("error", (error: NodeJS.ErrnoException) => {
      const cause = remoteErrors.has(error.code ?? "") ? "remote" : "failed";
      this.#setCloseCause({ cause, code: cause === "remote" ? "BROKEN" : "FAILED", reason: error.message });
    });
    keepAlive.watch(this);
  }

  open(handlers: ChannelHandlers): void {
    this.#handlers = handlers;
    if (this.#isClosed) microtask(() => this.#notifyClosed());
    else {
      if (handlers.readable !== undefined) this.#readOnDemand();
      this.#webSocket.resume();
    }
  }

  /**
   * Lets the channel's owner decide when input is parsed. `ws` parses the socket's `data` events, and a socket that has
   * a `readable` listener emits those events only when `read` is called.
   */
  #readOnDemand(): void {
    const state = readBufferOf(this.#socket);
    const { highWaterMark } = state;
    let unreadChunks = 0;
    let controlFrames = 0;
    let controlBytes = 0;
    const read = (): number => {
      const bytes = this.#socket.readableLength;
      const charge = Math.max(bytes, minReadBytes);
      [unreadChunks, controlFrames, controlBytes, state.highWaterMark] = [0, 0, 0, highWaterMark];
      this.#partialBytes += charge;
      if (!this.#socket.destroyed) this.#socket.read();
      // One byte of a message keeps its whole read in memory, so only a read without such bytes is free.
      if (bytes <= controlFrames * controlHeaderBytes || bytes === controlBytes) {
        this.#partialBytes = Math.max(0, this.#partialBytes - charge);
      }
      return this.#partialBytes;
    };
    const count = (payload: Buffer): void => {
      controlFrames += 1;
      controlBytes = controlHeaderBytes + payload.length;
    };
    this.#webSocket.on("ping", count).on("pong", count);
    this.#webSocket.on("message", () => {
      this.#partialBytes = 0;
    });
    this.#socket.on("readable", () => {
      // A socket would otherwise buffer thousands of tiny chunks.
      if (++unreadChunks >= maxUnreadChunks) state.highWaterMark = 0;
      this.#handlers?.readable?.(read);
    });
  }

  abort(): void {
    this.#webSocket.terminate();
  }

  send(frame: Uint8Array): void {
    if (this.#end === undefined) this.#webSocket.send(addChecksum(frame));
  }

  sendReceipt(): void {
    if (this.#end === undefined && this.bufferedBytes === 0) this.#webSocket.pong(receipt);
  }

  get bufferedBytes(): number {
    return this.#webSocket.bufferedAmount;
  }

  close(code: CloseCode, reason: string): void {
    this.#finish({ cause: "local", code, reason }, normalClosure);
  }

  get bytesRead(): number {
    return this.#socket.bytesRead;
  }

  get bytesWritten(): number {
    return this.#socket.bytesWritten;
  }

  ping(): void {
    if (this.#end === undefined) this.#webSocket.ping();
  }

  timeOut(): void {
    // Input that the owner has not read yet counts as activity.
    if (this.#handlers?.readable !== undefined && this.#socket.readableLength > 0) return;
    this.#setCloseCause({ cause: "failed", code: "TIMED_OUT", reason: "keep-alive timed out" });
    this.#webSocket.terminate();
  }

  /** Runs a handler for this connection. If the handler throws, logs the error and closes only this connection. */
  guard(handler: () => void): void {
    try {
      handler();
    } catch (error) {
      this.#logger.error({ err: error, from: this.#socket.remoteAddress }, "A connection handler failed.");
      this.#finish({ cause: "failed", code: "FAILED", reason: "internal error" }, internalError);
    }
  }

  #progressed(): void {
    if (this.#end === undefined) this.guard(() => this.#handlers?.progress?.());
  }

  #receivedPart(): void {
    if (this.#receiptTimer !== undefined) return;
    this.#receiptTimer = timers.setTimeout(() => (this.#receiptTimer = undefined), receiptIntervalMs).unref();
    this.sendReceipt();
    this.#progressed();
  }

  #received(data: RawData, isBinary: boolean): void {
    this.#hasFrame = true;
    if (this.#end !== undefined) return;
    if (!isBinary) {
      this.#finish(
        { cause: "failed", code: "PROTOCOL_ERROR", reason: "unexpected text frame" },
        unsupportedData,
      );
      return;
    }
    const frame = verifyChecksum(data as Buffer);
    if (frame !== undefined) {
      this.#handlers?.frame(frame);
    } else {
      this.#finish(
        { cause: "failed", code: "PROTOCOL_ERROR", reason: "frame checksum mismatch" },
        protocolError,
      );
    }
  }

  #finish(end: End, status: number): void {
    if (this.#end !== undefined) return;
    this.#end = end;
    this.#webSocket.close(status, asText(`${end.code}: ${end.reason}`, maxCloseReasonBytes));
    this.#webSocket.resume(); // Read the remote close frame, even if the channel was never opened.
    // The owner no longer counts this channel's input, so free a large frame now, and do not parse another one.
    if (this.#partialBytes > maxClosingBytes) microtask(() => this.abort());
    let bytes = this.#partialBytes;
    this.#socket.on("data", (chunk) => {
      bytes += Math.max(chunk.length, minReadBytes);
      if (bytes > maxClosingBytes) this.#socket.removeAllListeners("data");
    });
  }

  #setCloseCause(end: End): void {
    this.#end ??= end;
  }

  #notifyClosed(): void {
    const handlers = this.#handlers;
    if (handlers === undefined || this.#end === undefined || !this.#isClosed) return;
    this.#handlers = undefined;
    const { cause, code, reason } = this.#end;
    this.guard(() => handlers.closed(cause, reason, code));
  }
}

export interface Monitored {
  readonly bytesRead: number;
  readonly bytesWritten?: number;
  ping(): void;
  /** Called if nothing has arrived for `maxSilentIntervals` intervals. */
  timeOut(): void;
}

interface Activity {
  bytesRead: number;
  bytesWritten?: number;
  silentRounds: number;
}

/**
 * The number of connections to check in one turn. Each ping is a system call, so thousands of pings in one turn would
 * delay heartbeats.
 */
const checksPerTurn = 64;

/**
 * Detects connections that died without closing, for example after a power failure or a firewall timeout.
 *
 * Each network has one timer, which runs only while there are connections. On each tick, a check reads the byte count
 * of every socket and pings only the idle connections, so there is no cost per frame. Idle time is counted in ticks,
 * not measured with a clock. No ticks occur while the process is paused, so the process does not drop its peers when it
 * resumes.
 */
export class KeepAlive {
  readonly #intervalMs: number;
  readonly #activity = new Map<Monitored, Activity>();
  #timer: NodeJS.Timeout | undefined;

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  watch(connection: Monitored): void {
    this.#activity.set(connection, { bytesRead: connection.bytesRead, silentRounds: 0 });
    this.#timer ??= timers.setInterval(() => this.#round([...this.#activity]), this.#intervalMs).unref();
  }

  forget(connection: Monitored): void {
    this.#activity.delete(connection);
    if (this.#activity.size > 0) return;
    timers.clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #round(remaining: [Monitored, Activity][]): void {
    if (remaining.length > checksPerTurn) timers.setImmediate(() => this.#round(remaining));
    for (const [connection, activity] of remaining.splice(0, checksPerTurn)) {
      if (!this.#activity.has(connection)) continue;
      const { bytesRead, bytesWritten = Number.NaN } = connection;
      if (bytesRead !== activity.bytesRead) {
        activity.bytesRead = bytesRead;
        activity.silentRounds = 0;
        // The other side hears nothing, and on a slow link its own pings wait behind its data.
        if (bytesWritten === activity.bytesWritten) connection.ping();
        activity.bytesWritten = bytesWritten;
        continue;
      }
      activity.silentRounds += 1;
      if (activity.silentRounds >= maxSilentIntervals) connection.timeOut();
      else connection.ping();
    }
  }
}
