import type { OnApplicationBootstrap, OnModuleDestroy } from "@nestjs/common";
import type { ModulesContainer } from "@nestjs/core";
import { type Cluster, type QueueOptions, QuorateError, type ScheduleControl } from "quorate";
import { type DeclaredWork, discoverQueues, discoverWork } from "./discovery.ts";
import { prepareLeader, type Running } from "./leader.ts";
import { logFailure } from "./logging.ts";
import type { QuorateModuleOptions } from "./options.ts";

/** Inspects and controls the jobs that `@Cron()` declares. Inject it by its class. */
export abstract class ScheduleRegistry {
  /**
   * Returns the schedule `name`, whichever replica runs it. If this replica runs the job, `trigger()` works as soon as
   * the application has started. Otherwise, it rejects with `NOT_FOUND` until some replica has run the schedule.
   */
  abstract get(name: string): ScheduleControl;
}

/** Starts and stops the decorated work. */
export class Workers implements ScheduleRegistry, OnApplicationBootstrap, OnModuleDestroy {
  readonly #cluster: Cluster;
  readonly #options: QuorateModuleOptions;
  readonly #modules: ModulesContainer;
  readonly #schedules: Map<string, ScheduleControl> = new Map();
  readonly #running: Running[] = [];
  #starting: Promise<void> | undefined;

  constructor(cluster: Cluster, options: QuorateModuleOptions, modules: ModulesContainer) {
    this.#cluster = cluster;
    this.#options = options;
    this.#modules = modules;
  }

  get(name: string): ScheduleControl {
    return this.#schedules.get(name) ?? this.#cluster.schedule(name);
  }

  /** Nest calls this twice in a hybrid application with `deferInitialization`. */
  onApplicationBootstrap(): Promise<void> {
    this.#starting ??= this.#start();
    return this.#starting;
  }

  async #start(): Promise<void> {
    try {
      const works = discoverWork(this.#modules);
      const queues = discoverQueues(this.#modules);
      if (this.#options.workers === false) return;
      const starts = new Map<DeclaredWork, () => Running | undefined>();
      for (const work of works) {
        starts.set(work, await this.#prepare(work, queues).catch((error) => rethrowAt(work, error)));
      }
      // Nothing waits between the starts, so no work runs if one of them throws.
      for (const [work, start] of starts) {
        try {
          this.#running.push(...[start() ?? []].flat());
        } catch (error) {
          rethrowAt(work, error);
        }
      }
    } catch (error) {
      // Nest calls no shutdown hook after a failed bootstrap.
      await this.#stop(0);
      if (this.#options.cluster === undefined) await this.#cluster.close();
      throw error;
    }
  }

  onModuleDestroy(): Promise<unknown> {
    return this.#stop(this.#options.shutdownTimeoutMs ?? 5_000);
  }

  #stop(timeoutMs: number): Promise<unknown> {
    return Promise.all(this.#running.map((each) => each.close({ timeoutMs })));
  }

  async #prepare(
    work: DeclaredWork,
    queues: ReadonlyMap<string, QueueOptions>,
  ): Promise<() => Running | undefined> {
    const { name, call } = work;
    const failed = (subject: string) => (error: unknown, attempt: { readonly id: string } | undefined) =>
      logFailure(`The ${subject} "${name}" failed${attempt === undefined ? "" : ` on ${attempt.id}`}`, error);
    if (work.kind === "LeaderOnly") return prepareLeader(this.#cluster, work);
    if (work.kind === "Processor") {
      const queue = this.#cluster.queue(name, queues.get(name));
      return () => queue.process(call, { onError: failed("worker of the queue"), ...work.options });
    }
    const { disabled, ...options } = work.options;
    return () => {
      if (disabled) return undefined;
      const schedule = this.#cluster.schedule(name, work.cron, call, {
        onError: failed("schedule"),
        ...options,
      });
      this.#schedules.set(name, schedule);
      return schedule;
    };
  }
}

function rethrowAt({ place }: DeclaredWork, error: unknown): never {
  if (!(error instanceof QuorateError)) throw error;
  throw new QuorateError(error.code, `Cannot start ${place}. ${error.message}`, { cause: error });
}
