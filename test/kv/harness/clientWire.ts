/** A fake client connection, and a server on a fake Raft node. */

import {
  type Caller,
  type Channel,
  type ChannelHandlers,
  type Clock,
  type CloseCode,
  type Logger,
  silentLogger,
} from "@quorate/base";
import {
  type ClientServer,
  createClientServer,
  defaultServerLimits,
  type MachineHost,
  type ServerLimits,
} from "@quorate/kv";
import type { Announcement, RequestBody, Response, ResponseBody, WatchRequest } from "@quorate/protocol";
import { clientHello, memoryNetwork, readResponses, requestFrames } from "@quorate/transport/links";
import { membershipService } from "../../../packages/node/src/autopilot/requests.ts";
import { AlarmScan } from "../../../packages/node/src/jobs/jobAlarms.ts";
import type { FakeRaftNode } from "./fakeRaftNode.ts";

export class ClientWire implements Channel {
  bufferedBytes = 0;
  closeReason: string | undefined;
  frames = 0;
  readonly responses: Response[] = [];
  readonly announcements: Pick<Announcement, "term" | "leader" | "notCurrent">[] = [];
  #handlers: ChannelHandlers | undefined;
  #nextId = 1;
  #isClosed = false;

  open(handlers: ChannelHandlers): void {
    this.#handlers = handlers;
  }

  send(frame: Uint8Array): void {
    this.frames += 1;
    for (const { id, body } of readResponses(frame) ?? []) {
      if (body.kind === "announcement") {
        this.announcements.push({ term: body.term, leader: body.leader, notCurrent: body.notCurrent });
      } else {
        this.responses.push({ id, body });
      }
    }
  }

  close(_code: CloseCode, reason: string): void {
    this.closeReason ??= reason;
    this.hangUp();
  }

  raw(bytes: Uint8Array): void {
    this.#handlers?.frame(bytes);
  }

  /** Sends the requests and returns the id of the first. */
  request(...bodies: RequestBody[]): number {
    return this.requestWithin(5_000, ...bodies);
  }

  requestWithin(timeoutMs: number, ...bodies: RequestBody[]): number {
    const first = this.#nextId;
    const requests = bodies.map((body) => ({ id: this.#nextId++, timeoutMs, body }));
    for (const frame of requestFrames(requests)) this.raw(frame);
    return first;
  }

  hangUp(code: CloseCode = "CLOSING"): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#handlers?.closed("remote", "the client is gone", code);
  }

  codes(): (string | undefined)[] {
    return this.responses.map(({ body }) => (body.kind === "failed" ? body.failure.code : body.kind));
  }
}

export function serverOf(
  node: FakeRaftNode,
  host: MachineHost,
  clock: Clock,
  limits: Partial<ServerLimits>,
  logger: Logger = silentLogger,
  revisions: { revisionFromClock?: boolean; minRevision?: number } = {},
): ClientServer {
  const configuredPeers = { a: "ws://10.0.0.1:7101" };
  const timing = { heartbeatMs: 50, electionTimeoutMinMs: 150, electionTimeoutMaxMs: 300 };
  const membership = membershipService(
    { node, host, transport: { greet: async () => true }, clock, logger },
    { ...timing, configuredPeers, hasPeers: false, mayBootstrap: true },
  );
  const server: ClientServer = createClientServer(
    { node, host, membership, network: memoryNetwork(), clock, logger },
    {
      ...revisions,
      pid: 42,
      listAlarms: (guard) => new AlarmScan({ host, clock }).list(guard),
      address: "ws://10.0.0.1:7101",
      configuredPeers,
      ...timing,
      limits: { ...defaultServerLimits, ...limits },
      warnings: () => server.warnings(),
    },
  );
  return server;
}

export function connect<Wire extends ClientWire>(
  server: ClientServer,
  wire: Wire,
  caller: Caller = { kind: "open" },
): Wire {
  const answer = server.accept(clientHello(), caller);
  if (answer.kind === "refuse") throw new Error(answer.reason);
  answer.opened(wire);
  return wire;
}

export class WatchWire extends ClientWire {
  watch(request: Partial<WatchRequest> = {}): number {
    const all: WatchRequest = {
      kind: "watch",
      range: { from: "", to: "" },
      from: 1,
      filter: "all",
      previous: false,
    };
    return this.request({ ...all, ...request });
  }

  of(id: number): ResponseBody[] {
    return this.responses.filter((answer) => answer.id === id).map(({ body }) => body);
  }

  /** Returns the revisions that the watch received, followed by the kind of its final response, if any. */
  received(id: number): (number | string)[] {
    return this.of(id).flatMap((body) =>
      body.kind === "watching" ? [] : [body.kind === "changed" ? body.revision : body.kind],
    );
  }
}
