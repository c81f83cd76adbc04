/**
 * Starts and closes the parts of a node in the right order. If the node joins its cluster again, its parts are replaced
 * with empty ones. The listeners and the local client, with its sessions and leases, are not affected.
 */

import { deferred, errorText, type Logger, type Notice, QuorateError } from "@quorate/base";
import type { ClientServer, MachineHost } from "@quorate/kv";
import type { CommandResult } from "@quorate/protocol";
import type { LocalStatus, PeerAddress, RaftNode } from "@quorate/raft";
import type { AlarmScan } from "./jobs/jobAlarms.ts";
import { stoppedMessage } from "./nodeControl.ts";
import { ObservableStatus, type WordedStatus, worded } from "./status/observable.ts";

/** The parts of a node that belong to one incarnation. */
export interface NodeParts {
  readonly raft: RaftNode<CommandResult>;
  readonly host: MachineHost;
  readonly server: ClientServer;
  readonly alarms: AlarmScan;
}

export interface RunningParts extends NodeParts {
  /** Returns the warnings of all parts. */
  warnings(): readonly Notice[];
}

export interface DepartureOptions {
  /** If false, the node hands its vote to a spare, and stays a member. */
  readonly leave: boolean;
  /** Ends the attempts. */
  readonly signal: AbortSignal;
}

interface LifecyclePorts {
  readonly logger: Logger;
  readonly onClosed?: (() => void) | undefined;
  /** Archives the data of the closed parts, and starts empty ones. */
  startEmpty(old: LocalStatus, formerMembers: readonly PeerAddress[]): Promise<RunningParts>;
  stopClient(reason: string, hasFailed: boolean): Promise<void>;
  closeListeners(): Promise<unknown>;
}

export class NodeLifecycle {
  /** See `NodeControl.closed`. */
  readonly closed: Promise<void>;
  readonly status: ObservableStatus = new ObservableStatus(() => this.#currentStatus());
  parts: RunningParts;
  readonly #ports: LifecyclePorts;
  #rejoining: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  #failure: unknown;
  readonly #closed = deferred();

  constructor(ports: LifecyclePorts, startParts: (status: ObservableStatus) => RunningParts) {
    this.#ports = ports;
    this.parts = startParts(this.status);
    this.closed = this.#closed.promise;
    // Awaiting `closed` is optional, so a rejection of `closed` must not be reported as unhandled.
    this.closed.catch(() => {});
    this.#closeWithRaft();
  }

  /** The node as a whole is not closed while its parts are being replaced. */
  #currentStatus(): WordedStatus {
    const { raft, warnings } = this.parts;
    const status = raft.status();
    return worded(this.#rejoining === undefined ? status : { ...status, standing: "rejoining" }, warnings);
  }

  /** Waits until the leader has answered the join request of a new node. If it rejects, the node is closed. */
  async untilAnswered(signal: AbortSignal | undefined): Promise<void> {
    const answered = await this.status.until(({ standing }) => standing !== "joining", signal);
    if (answered?.standing === "closed") await this.closed;
    if (answered !== undefined) return;
    const message = "The start was aborted while the node waited for its seeds.";
    await this.close(message);
    throw new QuorateError("ABORTED", message, { outcome: "unknown", cause: signal?.reason });
  }

  /** If the node cannot leave or hand its vote over, rejects once the node is closed. */
  close(reason: string, departure?: DepartureOptions): Promise<void> {
    if (this.#closing !== undefined) return this.#closing;
    this.#closing = this.#end(reason, departure);
    this.#closed.resolve(
      this.#closing.catch(ignoreFailedDeparture).then(async () => {
        await this.parts.raft.closed;
        if (this.#failure !== undefined) throw this.#failure;
      }),
    );
    return this.#closing;
  }

  rejoin(formerMembers: readonly PeerAddress[]): void {
    this.#rejoining = this.#replaceParts(formerMembers).catch((error: unknown) => {
      const code = error instanceof QuorateError ? error.code : undefined;
      this.#ports.logger.error({ code, err: error }, `Stopping the node: ${errorText(error)}`);
      this.#fail(error);
    });
  }

  async #replaceParts(formerMembers: readonly PeerAddress[]): Promise<void> {
    const { raft, server } = this.parts;
    const old = raft.status();
    try {
      server.close("this node is joining again");
      await raft.close();
      await raft.closed;
      this.parts = await this.#ports.startEmpty(old, formerMembers);
    } finally {
      this.#rejoining = undefined;
    }
    this.#closeWithRaft();
    this.status.publish("event");
  }

  #closeWithRaft(): void {
    const { raft, server } = this.parts;
    raft.closed.then(
      () => void (this.#rejoining ?? this.close("The node was closed.")),
      (error: unknown) => {
        server.close("this node stopped after an error");
        this.#fail(error);
      },
    );
  }

  #fail(error: unknown): void {
    this.#failure ??= error;
    void this.close(stoppedMessage(errorText(error)));
  }

  /**
   * The order matters. Leadership and the vote are handed over first, while the node can still redirect its clients.
   * The local client stops next, while the node still serves it. Then the server closes, so that remote clients
   * fail over immediately.
   */
  async #end(reason: string, departure: DepartureOptions | undefined): Promise<void> {
    if (this.#rejoining !== undefined) await this.#rejoining;
    const { raft, server } = this.parts;
    const retiring = departure
      ? raft.retire(departure.leave ? "leave" : "handOver", departure)
      : raft.retire();
    await Promise.allSettled([retiring]);
    await server.drain();
    await this.#ports.stopClient(reason, this.#failure !== undefined);
    server.close("this node is closing");
    // Close the listeners and the data directory at the same time. A replacement process binds the same TCP port as
    // soon as it has locked the directory, so the port must be free by then.
    await Promise.all([raft.close(), this.#ports.closeListeners()]);
    if (this.#failure === undefined) this.#ports.onClosed?.();
    await retiring;
  }
}

/** The caller of `close()` gets this error. The node itself has closed normally. */
function ignoreFailedDeparture(error: unknown): void {
  if (!(error instanceof QuorateError) || error.code !== "TIMED_OUT") throw error;
}
