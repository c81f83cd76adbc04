/**
 * A TCP connection in virtual time. It treats each request as `remote` treats a call: as a step, and as a target.
 *
 * A request passes through `#prepare` when the client writes it, `#begin` when it leaves, and `#arrive` at the server.
 * Its response passes through `#respond`, and `#finish` completes its step.
 */
import type { Cancel } from "@quorate/base";
import type { CallSite } from "../../story/callSites.ts";
import type { Remark, Result } from "../../story/step.ts";
import { duration, formatResult, repeatable, type Step } from "../../story/story.ts";
import type { Context } from "../runtime/context.ts";
import type { Point, Run } from "../runtime/run.ts";
import { Runtime } from "../runtime/runtime.ts";
import { type Service, travelMs } from "../runtime/service.ts";
import type { Endpoint, ProtocolReader, RequestSummary, ResponseSummary } from "./endpoint.ts";
import { systemError, VirtualSocket } from "./virtualSocket.ts";

/** The minimum retransmission timeout of Linux. */
const retransmitMs = 200;
/** How long the test waits for the response of a process. It is the default of nginx and of most cloud balancers. */
export const gatewayTimeoutMs = 60_000;
/** A request that has taken this long probably waits for a lock. */
const blockedMs = 1_000;

const connectionReset: Result = { kind: "error", value: "ECONNRESET", code: "ECONNRESET" };

const timeoutRemedy =
  "A silent connection gives neither a response nor an error. Give each call a timeout that also closes the\n" +
  "connection, such as AbortSignal.timeout() for HTTP, query_timeout for pg.Pool, or socketTimeout for ioredis.\n" +
  "node-redis, and a connection that only listens, need a heartbeat that connects again if it gets no answer.";
const lockRemedy =
  "PostgreSQL can keep the locks of a lost client for two hours. Set idle_in_transaction_session_timeout for the\n" +
  "connection, or idle_session_timeout if it holds an advisory lock outside a transaction.";
const subscriberRemedy =
  "Redis counts a lost subscriber in PUBSUB NUMSUB and in the reply to PUBLISH until its keep-alive fails, which\n" +
  "takes 10 to 26 minutes. Do not wait for an answer from each subscriber. If that delay is acceptable, raise withinMs.";

/** The server of a connection. */
export interface Destination {
  /** Identifies the server to faults. */
  readonly object: object;
  /** Set if the server is a simulated process. */
  readonly process?: Runtime | undefined;
  readonly reader: ProtocolReader;
  /** Returns undefined if nothing listens. */
  accept(client: Endpoint): Endpoint | undefined;
}

/** A request, and what its response needs. */
interface Exchange {
  readonly request: RequestSummary;
  readonly site: CallSite;
  readonly step: Step | undefined;
  readonly cancelTimeout: Cancel | undefined;
}

/** One direction of a connection. Its segments arrive in order, and wait while the path is cut. */
class Direction {
  readonly #client: Context;
  readonly #isBlocked: () => boolean;
  readonly #segments: { readonly dueMs: number; readonly arrive: () => void }[] = [];
  #hasEnded = false;
  /** Called for each segment that is lost. Set if the connection is silent. */
  onLoss: (() => void) | undefined;

  constructor(client: Context, isBlocked: () => boolean) {
    this.#client = client;
    this.#isBlocked = isBlocked;
  }

  send(arrive: () => void, extraMs: number = 0): void {
    const delayMs = extraMs + travelMs(this.#client);
    const dueMs = this.#client.run.world.scheduler.nowMs + delayMs;
    if (this.#segments.push({ dueMs, arrive }) === 1) this.#deliverAfter(delayMs);
  }

  /** Like `send`, but only the first call has an effect. */
  end(arrive: () => void): void {
    if (!this.#hasEnded) this.send(arrive);
    this.#hasEnded = true;
  }

  /** Loses all segments from now on. The kernel of `sender` probes with keep-alive only until it has lost one. */
  silence(sender: Endpoint | undefined): void {
    const { scheduler } = this.#client.run.world;
    const { keepAliveMs = Infinity, unacknowledgedMs = Infinity } = sender?.tcpTimeouts?.() ?? {};
    const giveUpAfter = (ms: number): Cancel | undefined =>
      ms < Infinity ? scheduler.schedule(ms, undefined, () => sender?.reset("ETIMEDOUT")) : undefined;
    const stopProbing = giveUpAfter(keepAliveMs);
    this.onLoss = () => {
      this.onLoss = () => {};
      stopProbing?.();
      giveUpAfter(unacknowledgedMs);
    };
  }

  #deliverAfter(delayMs: number): void {
    const { scheduler } = this.#client.run.world;
    scheduler.schedule(delayMs, undefined, () => {
      if (this.#isBlocked()) return this.#deliverAfter(retransmitMs);
      if (this.onLoss === undefined) this.#segments[0]?.arrive();
      else this.onLoss();
      this.#segments.shift();
      const [next] = this.#segments;
      if (next !== undefined) this.#deliverAfter(next.dueMs - scheduler.nowMs);
    });
  }
}

export class Connection {
  /** True if the connection carries nothing more in either direction. Neither end is told. */
  isSilent = false;
  /** Names the server in errors and stories. */
  readonly address: string;
  readonly #run: Run;
  readonly #client: VirtualSocket;
  readonly #destination: Destination;
  readonly #services: ReadonlyMap<object, Service>;
  /** The process in whose story the requests appear. */
  readonly #subject: Runtime | undefined;
  /** True if the test is the client. */
  readonly #isInbound: boolean;
  /** From the client to the server. */
  readonly #up: Direction;
  readonly #down: Direction;
  #server: Endpoint | undefined;
  /** The request that has arrived, and has no response yet. */
  #open: Exchange | undefined;
  #lastArrived: Exchange | undefined;
  /** The request whose response the client waits for. On a silent connection, it is the first of them. */
  #awaited: Exchange | undefined;
  /** What the client sends when its pause ends. Set if it was paused just before a request. */
  #unsent: (() => void)[] | undefined;
  /** A fault lets the request take effect, and resets the connection in place of the response. */
  #losesResponse = false;
  #isReset = false;

  constructor(
    client: VirtualSocket,
    address: string,
    destination: Destination,
    services: ReadonlyMap<object, Service>,
  ) {
    const { owner } = client;
    const { paths } = owner.run.world;
    const peer = destination.process?.name;
    this.address = address;
    this.#run = owner.run;
    this.#client = client;
    this.#destination = destination;
    this.#services = services;
    this.#isInbound = !(owner instanceof Runtime);
    this.#subject = owner instanceof Runtime ? owner : destination.process;
    this.#up = new Direction(owner, () => peer !== undefined && paths.isCut(owner.name, peer));
    this.#down = new Direction(owner, () => peer !== undefined && paths.isCut(peer, owner.name));
  }

  /** Performs the handshake. */
  open(): void {
    const { address } = this;
    const client = this.#client;
    const { owner, site, socket } = client;
    this.#up.send(() => {
      this.#server = this.#isDown ? undefined : this.#destination.accept(this.#toClient());
      if (this.#server !== undefined) this.#service?.onOutage.add(this.#onOutage);
      this.#down.send(() => {
        if (this.#server === undefined) {
          const remark = { topic: "refused", value: address } as const;
          if (!this.#isInbound) {
            this.#run.story.note(owner.name, `cannot connect to ${address}`, site.place, { remark });
          }
          return client.deliver(() => socket.destroy(systemError("connect", "ECONNREFUSED", address)));
        }
        client.deliver(() => {
          // The types declare `connecting` as read-only, but it is an ordinary field.
          Object.assign(socket, { connecting: false }).emit("connect");
          socket.emit("ready");
        });
        client.attach(this.#toServer());
      });
    });
  }

  /** True if this is a working connection between the process `name` and another machine. */
  leaves(name: string): boolean {
    const { isClosed, owner, socket } = this.#client;
    if (isClosed || socket.connecting || this.isSilent) return false;
    return (owner.name === name) !== (this.#destination.process?.name === name);
  }

  silence(): void {
    this.isSilent = true;
    this.#up.silence(this.#client);
    this.#down.silence(this.#server);
    const step = this.#awaited?.step;
    if (step !== undefined && step.outcome !== "open") {
      step.lost = "response";
      step.text += ", but the response is lost";
    }
    if (this.#isInbound) this.#run.world.scheduler.schedule(gatewayTimeoutMs, undefined, () => this.#reset());
  }

  /** Adds to the story of a failed run what this connection still blocks, if it is silent. */
  tellSilence(all: Iterable<Connection>): void {
    if (!this.isSilent || this.#isInbound) return;
    const { story } = this.#run;
    const { isClosed, owner } = this.#client;
    const { request, site } = this.#lastArrived ?? {};
    const tell = (topic: Remark["topic"], text: string, held: string = ""): void =>
      story.note(owner.name, request ? `${text}, after ${request.text}` : text, site?.place, {
        subkind: "stuck",
        remark: { topic, value: `${held} ${request?.bytes ?? request?.text ?? ""}` },
      });
    if (!isClosed) {
      if (this.#awaited) this.#tellWait(0);
      else tell("silence", "has not noticed that its connection is silent");
      story.remedies.add(timeoutRemedy);
    }
    if (this.#server?.isSubscriber?.()) {
      tell("held", "its lost session still counts as a subscriber");
      story.remedies.add(subscriberRemedy);
    }
    const locks = this.#server?.locks?.();
    if (locks === undefined) return;
    tell("held", `its lost session still holds ${locks}`, locks);
    story.remedies.add(lockRemedy);
    for (const other of all) {
      if (!other.isSilent && other.#service === this.#service) other.#tellWait(blockedMs);
    }
  }

  #tellWait(minMs: number): void {
    const { story, world } = this.#run;
    if (this.#awaited?.step === undefined || this.#client.isClosed) return;
    const { request, step } = this.#awaited;
    const ms = world.scheduler.nowMs - step.startMs;
    if (ms >= minMs) {
      story.note(step.process, `has waited ${duration(ms)} for ${request.text}`, step.site, {
        subkind: "stuck",
        remark: { topic: "wait", value: request.text },
      });
    }
  }

  readonly #onOutage = (): void => this.#reset();

  /** Faults spare the test's own connections to a host. */
  get #service(): Service | undefined {
    return this.#subject && this.#services.get(this.#destination.object);
  }

  get #isDown(): boolean {
    return this.#run.world.scheduler.nowMs < (this.#service?.downUntilMs ?? 0);
  }

  /** Returns the endpoint to which the client's socket writes. */
  #toServer(): Endpoint {
    const inOrder = (send: () => void): void => {
      if (this.#unsent === undefined || !this.#subject?.isAlive) send();
      else this.#unsent.push(send);
    };
    return {
      write: (bytes) => inOrder(this.#prepare(bytes)),
      end: () => inOrder(() => this.#up.end(() => this.#isReset || this.#server?.end())),
      reset: () => inOrder(() => this.#up.send(() => this.#reset())),
    };
  }

  /** Returns the endpoint to which the server writes. */
  #toClient(): Endpoint {
    return {
      write: (bytes) => this.#respond(bytes),
      end: () => {
        if (this.#isReset) return;
        this.#finish("unknown", { kind: "closed" });
        this.#service?.onOutage.delete(this.#onOutage);
        this.#down.end(() => this.#client.end());
      },
      reset: () => this.#reset(),
      isTest: this.#isInbound,
      lastSite: () => (!this.#isInbound && this.#lastArrived?.site) || this.#client.site,
    };
  }

  /** Lets the search inject a fault, and returns the function that sends `bytes`. */
  #prepare(bytes: Buffer): () => void {
    const request = this.#isReset ? undefined : this.#destination.reader.request(bytes);
    if (request === undefined) return () => this.#up.send(() => this.#arrive(bytes, false));
    const site = { ...(this.#isInbound ? { place: "" } : this.#client.site), path: request.shape };
    const subject = this.#subject;
    const wasRunning = subject?.isRunning;
    this.#reach("before", request, site);
    // The search has just paused or killed the client. It has already written, so the connection holds the bytes back,
    // as if the fault had come first.
    if (wasRunning && !subject.isRunning && !this.#isInbound) {
      const unsent: (() => void)[] = [];
      this.#unsent = unsent;
      subject.dispatch(() => {
        this.#unsent = undefined;
        for (const send of unsent) send();
      });
    }
    const fault = this.#service?.faults.shift();
    return () => {
      const exchange = this.#begin(request, site);
      if (!request.isOneWay && !(this.isSilent && this.#awaited)) this.#awaited = exchange;
      if (this.isSilent && exchange.step) {
        exchange.step.lost = "request";
        exchange.step.text += " never arrives";
      }
      const arrive = (): void => {
        // Only the last of several pipelined requests gets its response in the story.
        this.#finish("ok");
        this.#open = exchange;
        this.#lastArrived = exchange;
        this.#losesResponse ||= fault?.kind === "lostResponse";
        if (exchange.step) {
          exchange.step.staleMs = subject?.staleMs;
          exchange.step.text += subject?.staleness;
          this.#run.story.happen(exchange.step);
        }
        this.#arrive(bytes, fault?.kind === "lostRequest");
      };
      this.#up.send(arrive, fault?.kind === "lateRequest" ? fault.forMs : 0);
    };
  }

  /** Adds the step of a request to the story. */
  #begin(request: RequestSummary, site: CallSite): Exchange {
    const { story, world } = this.#run;
    if (this.#subject === undefined) return { request, site, step: undefined, cancelTimeout: undefined };
    const step = story.begin(
      this.#subject.name,
      "remote",
      this.#isInbound ? `gets ${request.text}` : request.text,
      site.place,
    );
    step.call = request.bytes ?? request.text;
    if (request.table !== undefined) step.table = request.table;
    step.outcome = "open";
    if (this.#isInbound) step.subkind = "inbound";
    else if (request.bytes !== undefined) step.subkind = "bytes";
    const giveUp = (): void => this.#reset("unknown", { kind: "timeout", afterMs: gatewayTimeoutMs });
    const hasTimeout = this.#isInbound && !request.isOneWay;
    const cancelTimeout = hasTimeout
      ? world.scheduler.schedule(gatewayTimeoutMs, undefined, giveUp)
      : undefined;
    return { request, site, step, cancelTimeout };
  }

  #arrive(bytes: Buffer, isLost: boolean): void {
    if (isLost || this.#isDown || this.#isReset) {
      this.#reset("failed");
      return;
    }
    const open = this.#open;
    this.#server?.write(bytes);
    if (open?.request.isOneWay) this.#finish("ok");
  }

  #respond(bytes: Buffer): void {
    if (this.#isReset) return;
    const response = this.#destination.reader.response(bytes);
    const answered = response && this.#answer(response);
    if (this.#losesResponse) {
      if (this.#open === undefined) this.#reset();
      return;
    }
    this.#down.send(() => {
      if (answered) this.#reach("after", answered.request, answered.site);
      if (this.isSilent) return this.#down.onLoss?.();
      if (answered === this.#awaited) this.#awaited = undefined;
      this.#client.write(bytes);
    });
  }

  /** Completes the step of the open request, and returns that request. */
  #answer({ ids, isFailure, isWrite, result }: ResponseSummary): Exchange | undefined {
    const exchange = this.#open;
    if (this.#isInbound && exchange?.step && this.#server instanceof VirtualSocket) {
      exchange.step.site = this.#server.site.place;
    }
    if (isWrite && exchange?.step) exchange.step.isWrite = true;
    if (ids && exchange?.step) exchange.step.ids = ids;
    if (this.#losesResponse || this.isSilent) this.#finish("unknown", result, "response");
    else this.#finish(isFailure ? "failed" : "ok", result);
    return exchange;
  }

  #finish(outcome: Step["outcome"], result?: Result, lost?: "response"): void {
    const { story, world } = this.#run;
    const { request, step, cancelTimeout } = this.#open ?? {};
    this.#open = undefined;
    cancelTimeout?.();
    if (request === undefined || step === undefined) return;
    step.outcome = outcome;
    step.result = result;
    step.lost = lost;
    step.staleMs = this.#subject?.staleMs;
    const call = this.#isInbound ? `answers ${request.text}` : request.text;
    const told = formatResult(result, this.#isInbound);
    const ending = lost ? `${told || "takes effect"}, but the response is lost` : told;
    step.text = `${call}${ending && ` ${ending}`}${this.#subject?.staleness}`;
    if (result || lost) story.happen(step);
    story.end(step);
    world.trace.note(step.process, repeatable(step.text));
  }

  /** Breaks the connection. Each end learns of it after the segments that are already on their way. */
  #reset(
    outcome: Step["outcome"] = "unknown",
    result: Result = this.#isInbound ? { kind: "closed" } : connectionReset,
  ): void {
    this.#finish(outcome, result);
    if (this.#isReset) return;
    this.#isReset = true;
    this.#service?.onOutage.delete(this.#onOutage);
    // An outage still ends the server's side of a silent connection, and the balancer still answers the test.
    if (this.isSilent) (this.#isInbound ? this.#client : this.#server)?.reset();
    this.#up.send(() => this.#server?.reset());
    this.#down.send(() => this.#client.reset());
  }

  #reach(phase: Point["phase"], { name }: RequestSummary, site: CallSite): void {
    const kind = this.#isInbound ? "inbound" : "outbound";
    this.#subject?.reach({ kind, phase, name, site, service: this.#destination.object, connection: this });
  }
}
