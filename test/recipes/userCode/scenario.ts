/**
 * The scenarios of all recipes. Clients and recipes have their default options, and no operator helps.
 *
 * A lasting fault occurs in an otherwise healthy cluster, where the expected reaction is known exactly. Random faults
 * of the work occur together with those of `checkService`. Each run ends with a recovery.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { maxCrashes } from "@quorate/client/internal";
import type { ServiceOptions } from "@quorate/sim/property";
import {
  Application,
  name,
  pick,
  type Recipe,
  Replica,
  replicaNames,
  type WorkFault,
} from "./application.ts";

type Create = (application: Application) => Recipe;
type Script = (application: Application) => Promise<unknown>;
type Options = ServiceOptions<Application>;

const minuteMs = 60_000;
const maxCrashDelayMs = 10_000;
const noQuorum = "/clusterCrash:30000:a:10000";

/** `script` runs after the faults of `checkService` have ended. */
function service(create: Create, initial: Partial<Application>, script?: Script): Options {
  return {
    // A single node is much cheaper, and each of its faults is an outage.
    nodes: 1,
    heartbeatMs: 500,
    withinMs: 60 * minuteMs,
    state: () => Object.assign(new Application(), initial),
    setup(application, cluster) {
      application.observer = cluster;
      application.recipe = create(application);
    },
    replica: ({ state, cluster }) => new Replica(state, cluster),
    always: {
      "the invariants of the application"({ violation }) {
        if (violation !== undefined) throw new Error(violation);
        return true;
      },
    },
    async endLoad(application) {
      await script?.(application);
      await recovers(application);
    },
    sometimes: { "work succeeds": ({ progressMs }) => progressMs > 0 },
  };
}

/** Runs the same scenario on three replicas that embed the nodes. */
export function embedded({ replay, ...options }: Options): Options {
  // A crash of all nodes would leave no replica to observe the outage.
  const partitions = "/partition:30000:n1:10000/partition:30000:n2:10000";
  const faults = replay && { replay: replay.replace(noQuorum, partitions).replace(":a:", ":n1:") };
  return { ...options, ...faults, embedded: true, nodes: 3, heartbeatMs: 250 };
}

export function randomFaults(create: Create): Options {
  const faults = ["throw", "throw", "crash", "hang", "block", "ignoreSignal", "deploy"] as const;
  const faultOf = () => (Math.random() < 0.1 ? pick(faults) : undefined);
  return { ...service(create, { faultOf }), nodes: 3, heartbeatMs: 250, durationMs: 20_000 };
}

export function* lastingFaults(
  recipe: string,
  create: Create,
): Generator<[string, (seed: number) => Options]> {
  const run =
    (script: Script, initial: Partial<Application> = {}, faults = "") =>
    (seed: number): Options => ({
      ...service(create, initial, script),
      replay: `${seed}/12000${faults}`,
    });
  const isEndless = recipe === "lead" || recipe === "shards";
  const isJob = isEndless || recipe === "schedule" || recipe === "queue";
  if (isJob || recipe === "group" || recipe === "cache") {
    yield ["a lost quorum", run((each) => isReported(each, "every"), {}, noQuorum)];
  }
  const stuck = { faultOf: () => "ignoreSignal" as const };
  yield [
    "a deploy with stuck work and no quorum",
    run(async () => {}, stuck, `${noQuorum}/deploy:1:a:11000`),
  ];
  yield ["an outage of its dependency", run((each) => outage(each, isEndless ? 15 * minuteMs : 0))];
  yield ["restarts of all replicas", run((each) => restartsAll(each, isJob && !isEndless))];
  if (!isJob) return;
  for (const fault of ["throw", "crash", "hang", "ignoreSignal"] as const) {
    const detectsHangs = fault === "hang" || fault === "ignoreSignal";
    yield [`${fault} on one replica`, run((each) => oneReplica(each, fault), { detectsHangs })];
  }
  for (const fault of ["crash", "block"] as const) {
    yield [`${fault} for one unit`, run((each) => (isEndless ? backsOff : fails)(each, fault))];
  }
  yield ["many deploys during one unit", run(deploys)];
  if (recipe === "shards" || recipe === "queue") yield ["failing neighbours", run(neighbours)];
  if (recipe === "queue") yield ["a burst of failing messages", run(burst)];
  if (recipe === "queue") yield ["a backlog with workers that fail everything", run(brokenWorkers)];
}

async function outage(application: Application, forMs: number): Promise<void> {
  application.faultOf = () => "throw";
  await isReported(application, "some");
  await sleep(forMs);
  for (const [unit, { faults }] of application.units) {
    application.require(faults.length < 30 + forMs / 4_000, "attempts are bounded", () => unit);
  }
  application.faultOf = () => undefined;
  await progresses(application, "work runs within 60 s after an outage of its dependency");
}

async function oneReplica(application: Application, fault: WorkFault): Promise<void> {
  let sick: string | undefined;
  application.faultOf = ({ name }) => {
    sick ??= name;
    return name === sick ? fault : undefined;
  };
  while (sick === undefined) await sleep(1_000);
  // A process that has died cannot report anything.
  if (fault !== "crash") await isReported(application, "some");
  await progresses(application, "failing work moves to another replica", recoveryMs(application));
}

/** Makes the next unit fail up to `times` times, and returns it. */
async function poison(application: Application, fault: WorkFault, times = Infinity): Promise<string> {
  let chosen: string | undefined;
  application.faultOf = (_, unit) => {
    chosen ??= unit;
    return unit === chosen && application.unit(unit).faults.length < times ? fault : undefined;
  };
  while (chosen === undefined) await sleep(1_000);
  return chosen;
}

async function fails(application: Application, fault: WorkFault): Promise<void> {
  const unit = await poison(application, fault);
  const { faults } = application.unit(unit);
  const withinMs = maxCrashes * (minuteMs + maxCrashDelayMs);
  await application.eventually("work ends or fails", withinMs, async () => {
    application.require(faults.length <= maxCrashes, "attempts are bounded", () => `${unit}: ${faults}`);
    return (faults.length === maxCrashes && (await application.recipe.failed?.())?.includes(unit)) || unit;
  });
}

async function backsOff(application: Application, fault: WorkFault): Promise<void> {
  const { faults } = application.unit(await poison(application, fault));
  await sleep(5 * minuteMs);
  // The delays average half of their limit.
  application.require(
    faults.length <= 6 + (5 * minuteMs) / (maxCrashDelayMs / 2),
    "attempts are bounded",
    () => `${faults}`,
  );
}

async function deploys(application: Application): Promise<void> {
  const unit = application.unit(await poison(application, "deploy", maxCrashes + 1));
  const sinceMs = Date.now();
  const problem = async () => unit.doneMs > sinceMs || `${unit.faults}`;
  await application.eventually("a deploy uses up no attempt", 2 * minuteMs, problem);
}

/** `isRecorded`: the recipe lets work finish during a drain, and records its result. */
async function restartsAll(application: Application, isRecorded: boolean): Promise<void> {
  for (let round = 0; round < 3; round += 1) {
    const { starts, replicas } = application;
    let due: WorkFault | undefined = "restartAll";
    application.faultOf = () => {
      const fault = due;
      due = undefined;
      return fault;
    };
    const problem = async () => application.starts >= starts + replicas.size || "no restart";
    await application.eventually("close() is bounded", 30_000, problem);
    await progresses(application, "work resumes soon after a restart", 12_000);
  }
  for (const [unit, { attempts }] of application.units) {
    application.require(!isRecorded || attempts.length <= 1, "finished work is not repeated", () => unit);
  }
}

/** Only one worker is healthy. It needs about 5 s for the backlog. */
async function brokenWorkers(application: Application): Promise<void> {
  const [healthy] = application.replicas.keys();
  const bodies = Array.from({ length: 50 }, (_, at) => `backlog${at}`);
  application.faultOf = (replica) => (replica.name === healthy ? undefined : "throw");
  await Promise.all(bodies.map((body) => application.observer.queue(name).send(body)));
  const problem = async () => bodies.filter((body) => application.unit(body).doneMs < 0).join() || true;
  await application.eventually("failing work moves to another replica", 15_000, problem);
}

/** Most units always throw. The others must keep their pace. */
async function neighbours(application: Application): Promise<void> {
  const isHealthy = (unit: string): boolean => /[a0]$/.test(unit);
  application.faultOf = (_, unit) => (isHealthy(unit) ? undefined : "throw");
  for (let second = 0; second < 60; second += 1) {
    await sleep(1_000);
    for (const [unit, { dueMs, doneMs }] of application.units) {
      // A shard is due five seconds after its last step.
      const lateMs = Date.now() - (dueMs ?? doneMs + 5_000);
      if (isHealthy(unit) && (dueMs === undefined || doneMs < 0)) {
        application.require(lateMs < 2_000, "healthy work is not delayed by failing work", () => unit);
      }
    }
  }
}

/** A good message may wait for one attempt of each message that was due before it, which takes about 4 s. */
async function burst(application: Application): Promise<void> {
  const queue = application.observer.queue(name);
  application.faultOf = (_, unit) => (unit.startsWith("bad") ? "throw" : undefined);
  await Promise.all(Array.from({ length: 100 }, (_, at) => queue.send(`bad${at}`)));
  for (const good of ["first", "second", "third"]) {
    await queue.send(good);
    const problem = async () => application.unit(good).doneMs > 0 || good;
    await application.eventually("healthy work is not delayed by failing work", 6_000, problem);
  }
}

function isReported(application: Application, by: "every" | "some"): Promise<void> {
  const problem = async () =>
    [...application.replicas.values()][by]((each) => each.hasReported) || "no report";
  return application.eventually("work progresses or is reported", 15_000, problem);
}

function progresses(application: Application, invariant: string, withinMs = minuteMs): Promise<void> {
  const sinceMs = Date.now();
  return application.eventually(invariant, withinMs, async () => {
    const stalled =
      application.recipe.units?.filter((unit) => application.unit(unit).doneMs <= sinceMs) ?? [];
    return (application.progressMs > sinceMs && stalled.length === 0) || `no progress ${stalled}`;
  });
}

/** Work may wait for the delay after a crash. */
function recoveryMs(application: Application): number {
  const { starts, units } = application;
  const hasBlocked = [...units.values()].some(({ faults }) => faults.includes("block"));
  const hasCrashed = [...units.values()].some(({ faults }) => faults.includes("crash"));
  const mayWait = hasBlocked || hasCrashed || starts > replicaNames.length;
  return minuteMs + (mayWait ? maxCrashDelayMs : 0);
}

async function recovers(application: Application): Promise<void> {
  const { recipe, replicas } = application;
  application.faultOf = () => undefined;
  await progresses(application, "work resumes", recoveryMs(application));
  await application.eventually("every replica takes part", minuteMs, async () => {
    const count = await recipe.participants().catch(String);
    return count === replicas.size || `found ${count}`;
  });
  await recipe.check?.();
  const isInnocent = (unit: string) =>
    application.unit(unit).faults.every((fault) => fault === "deploy" || fault === "restartAll");
  const innocent = (await recipe.failed?.())?.filter(isInnocent) ?? [];
  application.require(innocent.length === 0, "good work does not fail", () => `${innocent}`);
  await application.eventually("problems are cleared", minuteMs, async () => {
    const problems = await Promise.all([...replicas.values()].map((each) => each.problems()));
    return problems.flat().join(" ") || true;
  });
}
