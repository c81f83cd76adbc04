/** Runs one test: starts the cluster and the clients, injects faults, and returns the history. */
import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createRandom } from "@quorate/sim-cluster/random";
import type { Database } from "../database.ts";
import { databases } from "../databases/index.ts";
import type { History } from "../history.ts";
import { nemeses } from "../nemeses/index.ts";
import type { Nemesis, Test } from "../nemeses/nemesis.ts";
import { Clients } from "./clients.ts";
import { buildMutant } from "./mutants.ts";
import type { RunOptions } from "./options.ts";
import { Progress } from "./progress.ts";
import { messageOf, Recorder } from "./recorder.ts";
import { repository, Sandbox } from "./sandbox.ts";
import { TestCluster } from "./testCluster.ts";

/** The number of attempts that a nemesis gets to have an effect, even if the run's time is up. */
const maxAttempts = 4;

const nemesisNamed = (name: string): Nemesis => nemeses[name] as Nemesis;

/** If a step fails or `signal` aborts, the run ends early and its history contains an error event. */
export async function run(options: RunOptions, command: string, signal: AbortSignal): Promise<History> {
  const progress = new Progress(process.stderr);
  const recorder = new Recorder((event) => progress.show(event));
  const sandbox = new Sandbox(recorder, join(options.out, "logs"));
  const root = options.mutant === undefined ? repository : buildMutant(options.mutant, sandbox.directory);
  const context = { options, recorder, sandbox, root, database: databases[options.database] as Database };
  const cluster = await TestCluster.create(context);
  const test: Test = { ...context, cluster, clients: new Clients(context, cluster) };
  const services: { close(): Promise<void> }[] = [];
  recorder.record({
    kind: "run",
    time: 0,
    startedAt: new Date(Date.now() - recorder.now()).toISOString(),
    database: options.database,
    seed: options.seed,
    nodes: cluster.members.map((node) => node.id),
    workloads: options.workload,
    nemeses: options.nemesis,
    recoveryBoundMs: options.recoveryBound * 1_000,
    command,
  });
  try {
    for (const name of options.workload) {
      const service = await test.database.workloads[name]?.serve?.();
      if (service === undefined) continue;
      services.push(service);
      test.clients.services[name] = service.address;
    }
    if (!signal.aborted) await Promise.race([runPhases(test, progress), once(signal, "abort")]);
    signal.throwIfAborted();
  } catch (error) {
    recorder.record({ kind: "error", message: messageOf(error) });
  }
  await Promise.all([sandbox.close(), cluster.close()]);
  await Promise.all(services.map((service) => service.close()));
  recorder.record({ kind: "phase", phase: "end" });
  progress.close();
  return recorder.history();
}

async function runPhases(test: Test, progress: Progress): Promise<void> {
  const { options, recorder, cluster, clients } = test;
  for (const prepare of new Set(options.nemesis.map((name) => nemesisNamed(name).prepare))) {
    await prepare?.(test);
  }
  await cluster.start();
  await clients.start();
  recorder.record({ kind: "phase", phase: "main" });
  await clients.run(options.workload);
  if (options.nemesis.length === 0) await sleep(options.time * 1_000);
  else await injectFaults(test, progress);
  recorder.record({ kind: "phase", phase: "recovery" });
  await recover(test);
  await clients.run([]);
  recorder.record({ kind: "phase", phase: "final" });
  await clients.finalReads();
  await cluster.recordReplicas();
}

/** Checks liveness: while no fault is active, every node must become ready and every workload must make progress. */
async function recover({ cluster, clients }: Test): Promise<void> {
  await Promise.all([cluster.healthy(), clients.progress(), sleep(1_000)]);
}

/** Runs the nemeses in shuffled rounds, until the time is up and each has had an effect. */
async function injectFaults(test: Test, progress: Progress): Promise<void> {
  const { options, recorder } = test;
  const random = createRandom(options.seed, "schedule");
  const endTime = recorder.now() + options.time * 1_000;
  const attemptsLeft = new Map(options.nemesis.map((name) => [name, maxAttempts]));
  const isDue = (name: string): boolean => recorder.now() < endTime || (attemptsLeft.get(name) as number) > 0;
  let count = 0;
  while (options.nemesis.some(isDue)) {
    for (const first of random.shuffled(options.nemesis)) {
      if (!isDue(first)) continue;
      await recover(test);
      const partners = options.nemesis.filter((other) => options.overlap && canOverlap(first, other));
      const names = partners.length > 0 && random.happens(0.6) ? [first, random.pick(partners)] : [first];
      await Promise.all(
        names.map(async (name, index) => {
          const number = count++;
          await sleep(index * random.below(1_000));
          progress.faults.add(name);
          const hadEffect = await injectFault(test, name, number);
          progress.faults.delete(name);
          attemptsLeft.set(name, hadEffect ? 0 : (attemptsLeft.get(name) as number) - 1);
        }),
      );
    }
  }
}

function canOverlap(first: string, second: string): boolean {
  const scopes = new Set([nemesisNamed(first).scope, nemesisNamed(second).scope]);
  return scopes.size === 2 && !scopes.has("cluster");
}

async function injectFault(test: Test, nemesis: string, number: number): Promise<boolean> {
  const { recorder, options } = test;
  // Each fault has its own random stream, so that timing cannot change the choices of later faults.
  const random = createRandom(options.seed, `fault ${number}`);
  const event = { kind: "fault", nemesis, time: recorder.now() } as const;
  try {
    const fault = await nemesisNamed(nemesis).inject({
      ...test,
      random,
      durationMs: random.between(1_500, 3_500),
    });
    recorder.record({ ...event, endTime: recorder.now(), ...fault, effect: fault.effect || null });
    return fault.effect !== false;
  } catch (cause) {
    recorder.record({ ...event, endTime: recorder.now(), targets: [], effect: null });
    throw new Error(`Nemesis ${nemesis} failed: ${messageOf(cause)}`, { cause });
  }
}
