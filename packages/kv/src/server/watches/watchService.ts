/**
 * Starts watches, sends periodic progress notifications, and ends all watches if the node has no leader for
 * too long.
 */
import type { ResponseBody, WatchRequest } from "@quorate/client/protocol";
import type { Cancel, Clock, QuorateError, RaftNode, Steps, WorkQueue } from "@quorate/raft";
import { LeaderMonitor, leaderCheckMs, leaderlessError } from "../leaderless.ts";
import type { ReadBatch } from "../readBatch.ts";
import type { ServerLimits } from "../serverLimits.ts";
import type { ConnectionWatches } from "./connectionWatches.ts";
import { ServedWatch, type WatchSink } from "./servedWatch.ts";
import { WatchHub, type WatchHubPorts } from "./watchHub.ts";

export interface WatchServicePorts extends Pick<WatchHubPorts, "store"> {
  readonly node: Pick<RaftNode<unknown>, "status" | "scheduler">;
  readonly clock: Clock;
  readonly reads: ReadBatch;
  readonly limits: ServerLimits;
  readonly failed: (error: QuorateError) => ResponseBody;
}

export class WatchService {
  readonly hub: WatchHub;
  readonly #ports: WatchServicePorts;
  readonly #connections: Set<ConnectionWatches> = new Set();
  readonly #starting: Set<ServedWatch> = new Set();
  readonly #leaderMonitor: LeaderMonitor;
  readonly #queue: WorkQueue;
  #cancelRound: Cancel | undefined;
  #isStopped = false;

  constructor(ports: WatchServicePorts) {
    this.#ports = ports;
    this.hub = new WatchHub({ store: ports.store, scheduler: ports.node.scheduler });
    this.#queue = ports.node.scheduler.queue("node");
    this.#leaderMonitor = new LeaderMonitor(() => ports.node.status().leader !== undefined);
  }

  get limits(): ServerLimits {
    return this.#ports.limits;
  }

  get size(): number {
    return this.hub.size + this.#starting.size;
  }

  failed(error: QuorateError): ResponseBody {
    return this.#ports.failed(error);
  }

  join(connection: ConnectionWatches): void {
    this.#connections.add(connection);
  }

  leave(connection: ConnectionWatches): void {
    connection.endAll();
    this.#connections.delete(connection);
  }

  /**
   * A watch without a start revision first waits for a read index, so that it starts after all acknowledged
   * writes.
   */
  begin(id: number, request: WatchRequest, sink: WatchSink): ServedWatch {
    const watch = new ServedWatch(id, request, sink);
    this.#armRound();
    if (request.from > 0) {
      this.hub.begin(watch);
      return watch;
    }
    this.#starting.add(watch);
    this.#ports.reads.add(
      () =>
        this.#queue.add(() => {
          if (!this.#starting.delete(watch)) return;
          watch.next = this.#ports.store().revision + 1;
          this.hub.begin(watch);
        }),
      (error) =>
        this.#queue.add(() => {
          if (this.#starting.delete(watch)) watch.end(this.#ports.failed(error));
        }),
    );
    return watch;
  }

  resume(watch: ServedWatch): void {
    this.hub.resume(watch);
  }

  remove(watch: ServedWatch): void {
    this.#starting.delete(watch);
    this.hub.remove(watch);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelRound?.();
    this.#starting.clear();
    this.hub.stop();
  }

  /** Schedules the next progress notification and leader check. */
  #armRound(): void {
    if (this.#isStopped) return;
    this.#cancelRound ??= this.#ports.clock.after(leaderCheckMs, () => this.#queue.run(this.#round()));
  }

  *#round(): Steps {
    if (this.#leaderMonitor.hasTimedOut()) yield* this.#endAll();
    else {
      yield* this.hub.endSlow();
      for (const connection of this.#connections) yield connection.sendProgress(this.hub.deliveredRevision);
    }
    this.#cancelRound = undefined;
    if (this.size > 0) this.#armRound();
  }

  *#endAll(): Steps {
    const failed = this.#ports.failed(leaderlessError());
    for (const watch of [...this.#starting]) if (this.#starting.delete(watch)) yield watch.end(failed);
    yield* this.hub.endAll(failed);
  }
}
