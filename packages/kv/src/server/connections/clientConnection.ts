/**
 * One client's connection: admits its requests and schedules their work.
 *
 * Reads, writes and keep-alives have separate queues, so that reads and writes do not delay a keep-alive. The queues
 * for reads and writes are paused while the client is not reading its responses. A client that breaks the protocol is
 * disconnected, and no other client is affected.
 */

import {
  type Cancel,
  type Channel,
  type Clock,
  type CloseCode,
  InFlightMap,
  invalidArgument,
  type Logger,
  QuorateError,
  type Scheduler,
  type Steps,
  type Undecoded,
  type WorkClass,
  type WorkQueue,
} from "@quorate/base";
import {
  idKey,
  type Request,
  type RequestBody,
  type RequestCounter,
  type RequestCounts,
  type ResponseBody,
  requestSpecs,
} from "@quorate/protocol";
import { requestBytes, responseBytes } from "@quorate/transport/links";
import { type Resource, unitsOf } from "../access/accounts.ts";
import { type Guard, permissionsChanged } from "../access/guard.ts";
import type { WriteCost } from "../costs/weights.ts";
import { unknownRequest } from "../errors.ts";
import type { RequestContext, Respond, UnaryRequest } from "../handlers/context.ts";
import type { RequestHandler } from "../handlers/dispatch.ts";
import { isSameQuery, type ReadyQuery } from "../handlers/machines.ts";
import type { ServerLimits } from "../limits.ts";
import { RequestReader } from "./requestReader.ts";
import { ResponseWriter } from "./responseWriter.ts";
import type { UnsentResponses } from "./unsentResponses.ts";
import { ConnectionWatches, type WatchService } from "./watchService.ts";

export interface ConnectionPorts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly scheduler: Scheduler;
  readonly handler: RequestHandler;
  readonly guard: Guard;
  /** The newest cluster version that the client knows. */
  readonly supportedVersion: number;
  readonly watches: WatchService;
  readonly limits: ServerLimits;
  readonly unsent: UnsentResponses;
  readonly counts: RequestCounts;
  readonly announcementFrame: () => Uint8Array;
  /** Called before each request that makes the client depend on this cluster. */
  readonly serving: () => void;
  /** Tells the server to start checking deadlines, because a request is in flight. */
  readonly expect: () => void;
  readonly closed: (connection: ClientConnection, code: CloseCode, reason: string) => void;
}

interface Pending {
  readonly id: number;
  readonly key: string;
  readonly kind: "request" | "keepAlive" | "wait";
  readonly bytes: number;
  readonly counter: RequestCounter | undefined;
  readonly startMs: number;
  readonly deadlineMs: number;
  /** The queued work. It is cleared when the request is answered, so that a paused queue retains no payload. */
  step: (() => boolean) | undefined;
  cancel: Cancel | undefined;
  /** Writes the response to the audit log. */
  record: Respond | undefined;
}

/**
 * Each connection may have this many keep-alives in flight, regardless of the limits on other requests. That is enough
 * to renew all sessions.
 */
const reservedKeepAlives = 128;
const keepAliveOverheadBytes = 1_024;
/**
 * After a permission is revoked, the connection stays open for up to this many intervals of `drainIntervalMs`, so that
 * writes can finish.
 */
const drainIntervals = 50;
const drainIntervalMs = 20;
/**
 * The minimum timeout for confirming a denial (see `#confirm`). A minimum is needed because a watch request has no
 * timeout of its own.
 */
const minDenialTimeoutMs = 2_000;
/** Well below the time after which a client that waits for a response gives up a silent connection. */
const maxSilenceMs = 300;
/** How many of the oldest waiting queries may share a step. */
const maxQueriesPerStep = 128;

export class ClientConnection {
  readonly #ports: ConnectionPorts;
  readonly #channel: Channel;
  readonly #requests: InFlightMap<string, Pending> = new InFlightMap();
  /** Requests that wait for a change. They have their own timers and do not delay a shutdown. */
  readonly #waits: InFlightMap<string, Pending> = new InFlightMap();
  /** The requests in `#requests` that are queries of a machine, and wait only for their turn. */
  readonly #queries: InFlightMap<string, { pending: Pending; query: ReadyQuery }> = new InFlightMap();
  readonly #watches: ConnectionWatches;
  readonly #reader: RequestReader;
  readonly #writer: ResponseWriter;
  readonly #urgent: WorkQueue;
  readonly #reads: WorkQueue;
  readonly #writes: WorkQueue;
  /**
   * Initially, this function removes the revocation listener. `#closeWhenDrained` replaces it with a function that
   * cancels the drain timer.
   */
  #cancelRevocation: Cancel;
  #bytes = 0;
  #keepAlives = 0;
  /** The number of tasks in `#reads` and `#writes`, including the tasks of requests that timed out. */
  #queued = 0;
  /** Since when the client has waited for a response without hearing from this node. */
  #silentSinceMs = 0;
  #isClosed = false;

  constructor(ports: ConnectionPorts, channel: Channel) {
    const { clock, unsent } = ports;
    const { account } = ports.guard;
    this.#ports = ports;
    this.#channel = channel;
    this.#urgent = this.#queue("io");
    this.#reads = this.#queue("client");
    this.#writes = this.#queue("client");
    const close = (code: CloseCode, reason: string): void => this.close(code, reason);
    this.#writer = new ResponseWriter({
      channel,
      queue: this.#queue("io"),
      bulkQueue: this.#queue("client"),
      unsent,
      account,
      close,
    });
    this.#reader = new RequestReader({
      clock,
      queue: this.#queue("io"),
      account,
      sendReceipt: () => channel.sendReceipt?.(),
      take: (request) => this.#take(request),
      close,
    });
    this.#watches = new ConnectionWatches({
      service: ports.watches,
      queue: this.#queue("client"),
      writer: this.#writer,
      account,
    });
    this.#cancelRevocation = ports.guard.onRevoked(() => {
      this.#writer.isRevoked = true;
      this.#closeWhenDrained(drainIntervals);
    });
    account.add("connections", 1);
    ports.watches.join(this.#watches);
    channel.open({
      readable: (read) => this.#reader.readable(read),
      frame: (bytes) => this.#reader.frame(bytes),
      progress: () => unsent.progressed(this.#writer),
      closed: (_cause, reason, code) => {
        // A connection that is closing still takes a place in the listener, so it counts until now.
        account.add("connections", -1);
        this.#end(code, reason);
      },
    });
  }

  close(code: CloseCode, reason: string): void {
    if (this.#isClosed) return;
    this.#end(code, reason);
    this.#channel.close(code, reason);
  }

  /** Bypasses the queue of responses, which is slowest when an announcement matters most. */
  announce(): void {
    this.#channel.send(this.#ports.announcementFrame());
  }

  /**
   * Responds with `TIMED_OUT` to each request whose deadline has passed. If the other requests take long, shows the
   * client that this node is alive, so that the client does not have to ask a busy node.
   */
  checkRequests(nowMs: number): void {
    let failure: ResponseBody | undefined;
    for (const pending of this.#requests.values()) {
      if (pending.deadlineMs > nowMs) continue;
      const message = "The request timed out.";
      failure ??= this.#ports.handler.failed(
        new QuorateError("TIMED_OUT", message, { retryable: true, outcome: "unknown" }),
      );
      this.#respond(pending, failure);
    }
    const isSilent = this.#channel.bufferedBytes === 0 && nowMs - this.#silentSinceMs >= maxSilenceMs;
    if (this.#requests.size === 0 || !isSilent) return;
    this.#silentSinceMs = nowMs;
    this.announce();
  }

  /**
   * Closes the connection when its requests have finished, or after `intervals` checks. The client then reconnects, and
   * its watches and waiting requests are authorized again.
   */
  #closeWhenDrained(intervals: number): void {
    const isDrained = this.#requests.size === 0 || intervals === 0;
    this.#cancelRevocation();
    this.#cancelRevocation = this.#ports.clock.after(drainIntervalMs, () => {
      if (isDrained) this.close("REVOKED", "the permissions of this client have changed");
      else this.#closeWhenDrained(intervals - 1);
    });
  }

  #queue(workClass: WorkClass): WorkQueue {
    const { scheduler, logger, guard } = this.#ports;
    const failed = (error: unknown): void => {
      logger.error({ err: error }, "Closed a client connection after an internal error.");
      this.close("FAILED", "internal error");
    };
    return scheduler.queue(workClass, failed, () => guard.principal && guard.account);
  }

  #take(request: Request | Undecoded): void {
    const { id } = request;
    const key = idKey(id);
    if (this.#requests.has(key) || this.#waits.has(key) || this.#watches.has(id)) {
      this.close("PROTOCOL_ERROR", `request id ${id} is already in use`);
      return;
    }
    if (!("body" in request)) {
      const error = request.isUnknown
        ? unknownRequest()
        : invalidArgument(`The request is malformed: ${request.problem}`);
      this.#writer.send(id, this.#ports.handler.failed(error));
      return;
    }
    if (!this.#authorize(request)) return;
    const { body } = request;
    if (body.kind !== "status") this.#ports.serving();
    switch (body.kind) {
      case "watch":
        this.#watches.begin(id, body);
        return;
      case "watchCredit": {
        const problem = this.#watches.credit(body.watch, body.consumedBytes);
        if (problem !== undefined) this.close("PROTOCOL_ERROR", problem);
        return;
      }
      case "unwatch": {
        const wait = this.#waits.get(idKey(body.watch));
        if (wait !== undefined) this.#remove(wait);
        else this.#watches.end(body.watch);
        return;
      }
      default:
        this.#admit(request, body);
    }
  }

  /** Returns true if the request may run. Otherwise responds with a failure. */
  #authorize({ id, timeoutMs, body }: Request): boolean {
    const { guard, handler } = this.#ports;
    if (this.#writer.isRevoked) {
      this.#writer.send(id, handler.failed(permissionsChanged()));
      return false;
    }
    if (guard.lacksFor(body) === undefined) return true;
    const pending = this.#register(id, Math.max(timeoutMs, minDenialTimeoutMs), body, "request");
    // Check again before denying the request, because this node may not have applied a new permission yet.
    if (pending !== undefined) {
      this.#confirmRequest(pending, body, () => this.#respond(pending, handler.failed(permissionsChanged())));
    }
    return false;
  }

  #confirmRequest(pending: Pending, body: RequestBody, allowed: () => void): void {
    const { guard, handler } = this.#ports;
    this.#confirm(
      body.kind,
      () => guard.lacksFor(body),
      (error) => {
        if (error !== undefined) this.#respond(pending, handler.failed(error));
        else if (this.#requests.get(pending.key) === pending) allowed();
      },
    );
  }

  readonly #confirm: RequestContext["confirm"] = (action, lacks, done) => {
    const { guard, handler } = this.#ports;
    const check = (): void => {
      const lacking = lacks();
      if (this.#writer.isRevoked) done(permissionsChanged());
      else done(lacking === undefined ? undefined : guard.deny(action, lacking));
    };
    handler.reads.add(() => this.#urgent.add(check), done);
  };

  #admit({ id, timeoutMs }: Request, body: UnaryRequest): void {
    const { guard, handler, supportedVersion } = this.#ports;
    const pending = this.#register(id, timeoutMs, body, kindOf(body));
    if (pending === undefined) return;
    const handle = (): void => {
      pending.cancel = handler.handle(body, {
        guard,
        supportedVersion,
        timeoutMs,
        urgent: this.#urgent,
        confirm: this.#confirm,
        respond: (response) => this.#respond(pending, response),
        read: (read) => this.#read(pending, read),
        query: (query) => this.#query(pending, query),
        write: (cost, propose) => this.#write(pending, cost, propose),
      });
    };
    pending.record = guard.recorderFor(body);
    // The state machine repeats the permission check, but only for commands. For administrative actions that are not
    // commands, such as membership changes, confirm here that the user still has the permission.
    const isUnchecked = pending.record !== undefined && body.kind !== "execute";
    if (isUnchecked && guard.principal !== undefined) this.#confirmRequest(pending, body, handle);
    else handle();
  }

  /** Counts a request towards the limits. If a limit is reached, responds with `OVERLOADED` and returns undefined. */
  #register(id: number, timeoutMs: number, body: RequestBody, wanted: Pending["kind"]): Pending | undefined {
    const { clock, guard, handler, expect } = this.#ports;
    const counter = this.#ports.counts.of(body);
    const isReserved =
      wanted === "keepAlive" &&
      this.#keepAlives < reservedKeepAlives &&
      guard.account.refusal("keepAliveBytes") === undefined;
    const kind = wanted === "keepAlive" && !isReserved ? "request" : wanted;
    const refusal = this.#refusal(kind);
    if (refusal !== undefined) {
      this.#ports.counts.failed(counter, "OVERLOADED");
      this.#writer.send(id, handler.failed(new QuorateError("OVERLOADED", refusal, { retryable: true })));
      return undefined;
    }
    const startMs = clock.nowMs();
    const deadlineMs = startMs + timeoutMs;
    const pending: Pending = {
      id,
      key: idKey(id),
      kind,
      bytes: requestBytes(body),
      counter,
      startMs,
      deadlineMs,
      step: undefined,
      cancel: undefined,
      record: undefined,
    };
    if (this.#requests.size === 0) this.#silentSinceMs = startMs;
    this.#tableOf(pending).set(pending.key, pending);
    this.#count(pending, 1);
    if (kind !== "wait") expect();
    return pending;
  }

  #refusal(kind: Pending["kind"]): string | undefined {
    const { limits } = this.#ports;
    const { maxRequestsPerConnection, maxWaitsPerConnection } = limits;
    if (kind === "keepAlive") return undefined;
    if (kind === "wait") {
      if (this.#waits.size >= maxWaitsPerConnection) {
        return `This connection has reached its limit of ${maxWaitsPerConnection} requests that wait for changes. Send fewer such requests at a time.`;
      }
      return this.#shareRefusal("waits", this.#waits.size, limits.maxWaits);
    }
    if (Math.max(this.#requests.size, this.#queued - this.#waits.size) >= maxRequestsPerConnection) {
      return `This connection has reached its limit of ${maxRequestsPerConnection} requests in flight. Send fewer requests at a time.`;
    }
    return (
      this.#shareRefusal("requests", this.#requests.size, limits.maxRequests) ??
      this.#shareRefusal("requestBytes", this.#bytes, limits.maxPendingBytes)
    );
  }

  /**
   * Once half of a limit is used, each connection may use only an equal share of the other half. This prevents a few
   * connections from using all the remaining capacity, even if they have full access.
   */
  #shareRefusal(resource: Resource, own: number, limit: number): string | undefined {
    const { account } = this.#ports.guard;
    const isGreedy = account.total(resource) >= limit / 2 && own >= limit / 2 / account.total("connections");
    const refusal =
      account.refusal(resource) ??
      (isGreedy
        ? "This node is busy, and this connection has more than an equal share of its requests."
        : undefined);
    return refusal && `${refusal} Try again.`;
  }

  #enqueue(queue: WorkQueue, pending: Pending, step: () => boolean): void {
    if (this.#tableOf(pending).get(pending.key) !== pending) return;
    pending.step = step;
    this.#queued += 1;
    queue.repeat(() => {
      if (!this.#isClosed && pending.step?.() === true) return true;
      this.#queued -= 1;
      return false;
    });
  }

  #read(pending: Pending, read: Parameters<RequestContext["read"]>[0]): void {
    let work: ResponseBody | Steps<ResponseBody> | undefined;
    let bytes = 0;
    this.#enqueue(this.#reads, pending, () => {
      if (work === undefined && !this.#writer.awaitRoom(bytes, this.#reads)) return true;
      work ??= this.#writer.isRevoked ? this.#ports.handler.failed(permissionsChanged()) : read();
      const response = "kind" in work ? work : work.next().value;
      if (response === undefined) return true;
      // If the writer has no room, discard the response and repeat the read later. A response that was kept here would
      // use memory without counting towards the memory limit.
      work = undefined;
      bytes = responseBytes(response);
      if (!this.#writer.hasRoom(bytes)) return true;
      this.#respond(pending, response);
      return false;
    });
  }

  #query(pending: Pending, query: ReadyQuery): void {
    if (this.#requests.get(pending.key) !== pending) return;
    this.#queries.set(pending.key, { pending, query });
    // The queue could run the query at once, before the others that become ready in this turn.
    void Promise.resolve().then(() => this.#read(pending, () => this.#answerQueries(pending, query)));
  }

  /**
   * Runs a query together with the waiting calls of the same query, because starting a time limit is expensive. No
   * response is kept: one without room is discarded, and its request runs again in its own turn. Returns the response
   * to `pending`, so that `#read` can wait for room.
   */
  #answerQueries(pending: Pending, query: ReadyQuery): ResponseBody {
    const group = [pending];
    const others: ReadyQuery[] = [];
    let seen = 0;
    for (const each of this.#queries.values()) {
      if (++seen > maxQueriesPerStep) break;
      if (each.pending === pending || !isSameQuery(each.query, query)) continue;
      group.push(each.pending);
      others.push(each.query);
    }
    const responses = this.#ports.handler.query(query, others);
    for (const [at, response] of responses.entries()) {
      if (!this.#writer.hasRoom(responseBytes(response))) break;
      this.#respond(group[at] as Pending, response);
    }
    return responses[0];
  }

  #write(
    pending: Pending,
    costOf: () => WriteCost,
    propose: (done: Respond, release: () => void) => void,
  ): void {
    const { writeWindow } = this.#ports.guard.account;
    let weight: number | undefined;
    this.#enqueue(this.#writes, pending, () => {
      if (weight === undefined) {
        const cost = costOf();
        if (!this.#writer.awaitRoom(cost.responseBytes, this.#writes)) return true;
        weight = cost.weight;
        if (!writeWindow.acquire(weight, this.#writes)) {
          pending.cancel = () => writeWindow.cancel(cost.weight, this.#writes);
          return true;
        }
      }
      const granted = weight;
      pending.cancel = undefined;
      propose(
        (response) => this.#respond(pending, response),
        () => writeWindow.release(granted),
      );
      return false;
    });
  }

  /** Sends the response, unless the request was already answered. */
  #respond(pending: Pending, body: ResponseBody): void {
    pending.record?.(body);
    if (!this.#remove(pending)) return;
    const { clock, counts } = this.#ports;
    this.#silentSinceMs = clock.nowMs();
    const durationMs = this.#silentSinceMs - pending.startMs;
    for (const each of body.kind === "executedAll" ? body.responses : [body]) {
      if (each.kind === "failed") counts.failed(pending.counter, each.failure.code);
      else pending.counter?.latency.record(durationMs);
    }
    this.#writer.send(pending.id, body);
  }

  #remove(pending: Pending): boolean {
    const table = this.#tableOf(pending);
    if (table.get(pending.key) !== pending) return false;
    table.delete(pending.key);
    this.#queries.delete(pending.key);
    this.#count(pending, -1);
    pending.step = undefined;
    pending.cancel?.();
    return true;
  }

  #tableOf({ kind }: Pending): InFlightMap<string, Pending> {
    return kind === "wait" ? this.#waits : this.#requests;
  }

  #count({ kind, bytes }: Pending, sign: 1 | -1): void {
    const { account } = this.#ports.guard;
    if (kind === "wait") account.add("waits", sign * unitsOf(bytes));
    else if (kind === "keepAlive") {
      this.#keepAlives += sign;
      account.add("keepAliveBytes", sign * (keepAliveOverheadBytes + bytes));
    } else {
      this.#bytes += sign * bytes;
      account.add("requests", sign);
      account.add("requestBytes", sign * bytes);
    }
  }

  #end(code: CloseCode, reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#cancelRevocation();
    this.#reader.close();
    this.#writer.close();
    this.#urgent.run(this.#removeAll());
    this.#ports.watches.leave(this.#watches);
    this.#ports.closed(this, code, reason);
  }

  *#removeAll(): Steps {
    for (const table of [this.#requests, this.#waits]) {
      for (const pending of table.values()) {
        this.#remove(pending);
        yield;
      }
    }
  }
}

function kindOf({ kind }: UnaryRequest): Pending["kind"] {
  const spec = requestSpecs[kind];
  if (spec.class === "longPoll") return "wait";
  return spec.class === "renewal" ? "keepAlive" : "request";
}
