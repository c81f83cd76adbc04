/** Replicas that run the four kinds of supervised work. The name of each job is its kind. */
import type { Cluster, ScheduleOptions } from "@quorate/client";
import type { VirtualWorld } from "@quorate/sim";
import { metWithin, type Stage } from "./stage.ts";

export const jobKinds = ["leader", "shard", "run", "message"] as const;
export type JobKind = (typeof jobKinds)[number];

export const quiet = { onError() {} };

export interface Deployment {
  /** A replica with the name of a node embeds that node. All replicas share one host. */
  readonly replicas: readonly string[];
  readonly kinds: readonly JobKind[];
  readonly work: (replica: string, kind: JobKind, signal: AbortSignal) => Promise<unknown>;
  readonly schedule?: ScheduleOptions;
}

interface Job {
  start(
    cluster: Cluster,
    work: (attempt: { signal: AbortSignal }) => Promise<unknown>,
    schedule: ScheduleOptions | undefined,
  ): unknown;
  supply?(cluster: Cluster): Promise<unknown>;
}

const jobs: Record<JobKind, Job> = {
  leader: { start: (cluster, work) => cluster.election("leader").lead(work, quiet) },
  shard: {
    start: (cluster, work) => cluster.shards("shard").run(work, quiet),
    supply: (cluster) => cluster.shards("shard").setKeys(["a"]),
  },
  run: {
    start: (cluster, work, schedule) => cluster.schedule("run", "@yearly", work, { ...quiet, ...schedule }),
    supply: (cluster) => cluster.schedule("run").trigger(),
  },
  message: {
    start: (cluster, work) => cluster.queue("message").process(work, quiet),
    supply: (cluster) => cluster.queue("message").send(1),
  },
};

/** Starts a job of each kind on each replica. Resolves when one attempt of each kind has started. */
export async function deployJobs(
  world: VirtualWorld,
  stage: Stage,
  { replicas, kinds, work, schedule }: Deployment,
): Promise<void> {
  let starts = 0;
  for (const replica of replicas) {
    world.process(replica, async ({ cluster }) => {
      if (world.nodes.includes(replica)) {
        stage.world.network.lifelines.open(stage.cluster.host(replica).process!, world.nodes);
      }
      const running = kinds.map((kind) => {
        const attempt = ({ signal }: { signal: AbortSignal }) => {
          starts += 1;
          return work(replica, kind, signal);
        };
        return jobs[kind].start(cluster, attempt, schedule);
      });
      await Promise.all(running);
    });
  }
  await world.sleep(1_000);
  const producer = world.connect("producer");
  for (const kind of kinds) await jobs[kind].supply?.(producer);
  await metWithin(world, 5_000, () => starts === kinds.length);
}
