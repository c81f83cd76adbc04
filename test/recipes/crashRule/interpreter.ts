/**
 * Runs the commands of a transcript. A scenario begins with `deploy COUNT embedded|connected KIND...`, which starts
 * replicas on one host, each with a job of each kind. An attempt runs until a command ends it.
 */
import type { Cluster } from "@quorate/client";
import {
  attemptsIn,
  attemptsPrefix,
  type ScheduleState,
  scheduleKey,
  waitIn,
  waitsPrefix,
} from "@quorate/protocol";
import type { VirtualWorld } from "@quorate/sim";
import { deployJobs, type JobKind } from "../../harness/simulated/jobs.ts";
import { metWithin, onStage, type Stage } from "../../harness/simulated/stage.ts";

const counters: Record<JobKind, (cluster: Cluster) => Promise<string>> = {
  leader: attemptCounters,
  shard: attemptCounters,
  run: runCounters,
  message: messageCounters,
};

async function runCounters(cluster: Cluster): Promise<string> {
  const { active, lastRun, crashesInRow } = (await cluster.kv.get<ScheduleState>(scheduleKey("run")))!.value;
  const { attempts, failures, crashes } = active[0] ?? lastRun!;
  const state = active[0] === undefined ? lastRun!.status : active[0].isRunning ? "running" : "waiting";
  return `${state}, attempts ${attempts}, failures ${failures}, crashes ${crashes}, crashes in a row ${crashesInRow}`;
}

async function messageCounters(cluster: Cluster): Promise<string> {
  const states = ["ready", "delayed", "inFlight", "dead"] as const;
  const [message] = (await Promise.all(states.map((state) => cluster.queue("message").peek(state)))).flat();
  if (message === undefined) return "acknowledged";
  // A message that waits for a voter is delivered and released again and again.
  const state = message.state === "inFlight" || message.state === "dead" ? message.state : "waiting";
  return `${state}, attempts ${message.attempts}, crashes ${message.crashes}`;
}

async function attemptCounters(cluster: Cluster): Promise<string> {
  const [entry] = (await cluster.kv.list({ prefix: attemptsPrefix })).entries;
  if (entry === undefined) return "no record";
  const { term, failures, crashes } = attemptsIn(entry.value);
  return `${term === 0 ? "ended" : "started"}, failures ${failures}, crashes in a row ${crashes}`;
}

class Scenario {
  readonly #world: VirtualWorld;
  readonly #operator: Cluster;
  readonly #events: string[] = [];
  /** Replicas are named by the order of their first attempts, so that the seed does not show. */
  readonly #letters = new Map<string, string>();
  #kinds: readonly JobKind[] = [];
  #replicas: readonly string[] = [];
  #starts = 0;
  #latest!: { replica: string; resolve(): void; reject(error: Error): void };
  #lineMs = 0;

  constructor(world: VirtualWorld) {
    this.#world = world;
    this.#operator = world.connect("operator");
  }

  async deploy(stage: Stage, replicas: readonly string[], kinds: readonly JobKind[]): Promise<void> {
    this.#replicas = replicas;
    this.#kinds = kinds;
    const work = this.#work.bind(this);
    await deployJobs(this.#world, stage, { replicas, kinds, work, schedule: { maxAttempts: 3 } });
    this.#events.length = 0;
    void this.#reportWaits();
  }

  /** Returns the output of a line. The counters are read half a second after its last command. */
  async perform(line: string): Promise<string[]> {
    this.#lineMs = this.#world.nowMs;
    for (const command of line === "" ? [] : line.split("; ")) await this.#command(command);
    await this.#world.sleep(500);
    const stored = await Promise.all(
      this.#kinds.map(async (kind) => `${kind}: ${await counters[kind](this.#operator)}`),
    );
    return [...this.#events.splice(0), ...stored];
  }

  /** A command acts on the replica that has started the latest attempt. */
  #command(command: string): unknown {
    const world = this.#world;
    const { replica, resolve, reject } = this.#latest;
    const starts = this.#starts;
    const [name, argument] = command.split(" ");
    switch (name) {
      case "crash":
        return world.crash(replica);
      case "shut-down":
        return world.node(replica).close({ timeoutMs: 0 });
      case "restart":
        return this.#replicas
          .filter((each) => world.stateOf(each) === "down")
          .map((each) => world.start(each));
      case "isolate":
        return world.partition(
          [replica],
          [...world.nodes, "operator"].filter((each) => each !== replica),
        );
      case "heal":
        return world.heal();
      case "break-lease":
        return this.#operator.lease.break("leader", { force: true });
      case "return":
        return resolve();
      case "throw":
        return reject(new Error("The work failed."));
      case "wait":
        return world.sleep(Number(argument) * 1_000);
      case "await-start":
        return metWithin(world, 700_000, () => this.#starts >= starts + Number(argument ?? 1));
      default:
        throw new Error(`unknown command: ${command}`);
    }
  }

  #work(replica: string, kind: string, signal: AbortSignal): Promise<void> {
    if (!this.#letters.has(replica)) this.#letters.set(replica, "abcde"[this.#letters.size]!);
    this.#report(`${this.#letters.get(replica)} starts the ${kind}`);
    this.#starts += 1;
    return new Promise((resolve, reject) => {
      this.#latest = { replica, resolve, reject };
      signal.addEventListener("abort", () => resolve());
    });
  }

  /** A queue renews the record of a wait with each receive, so only a new wait is reported. */
  async #reportWaits(): Promise<void> {
    const subjects = { voter: "a voter", lastChance: "a last chance", delay: "a random delay" };
    const shown = new Map<string, string>();
    for await (const event of this.#operator.kv.watch({ prefix: waitsPrefix })) {
      const wait = event.kind === "put" ? waitIn(event.entry.value) : undefined;
      const subject = wait === undefined ? "" : subjects[wait.reason];
      if (wait !== undefined && subject !== shown.get(event.key)) {
        const limitS = Math.round((wait.untilMs - this.#world.clock.wallMs()) / 1_000);
        const kind = this.#kinds.find((each) => event.key.includes(each));
        this.#report(`the ${kind} waits for ${subject}, up to ${limitS} s`);
      }
      shown.set(event.key, subject);
    }
  }

  #report(event: string): void {
    const seconds = Math.round((this.#world.nowMs - this.#lineMs) / 1_000);
    this.#events.push(`${String(seconds).padStart(5)} s  ${event}`);
  }
}

/** Returns a transcript with new output. Comments, empty lines and commands are kept. */
export async function replay(transcript: string): Promise<string> {
  const [header = "", ...scenarios] = transcript.split(/\n(?=> deploy )/);
  if (!/^(#.*\n)+$/.test(header)) throw new Error(`not a comment before the first scenario: ${header}`);
  const lines = [header];
  for (const scenario of scenarios) lines.push(...(await replayScenario(scenario.split("\n"))));
  return lines.join("\n");
}

async function replayScenario(given: readonly string[]): Promise<string[]> {
  const [first = "", ...rest] = given;
  const [, count, mode, kinds] = /^> deploy (\d) (embedded|connected) (.+)$/.exec(first) ?? [];
  if (kinds === undefined) throw new Error(`unknown deployment: ${first}`);
  const lines = [first];
  const nodes = mode === "embedded" ? Number(count) : 3;
  await onStage({ nodes, withinMs: 3_600_000 }, async (world, stage) => {
    const scenario = new Scenario(world);
    const clients = Array.from({ length: Number(count) }, (_, at) => `client${at}`);
    await scenario.deploy(stage, mode === "embedded" ? world.nodes : clients, kinds.split(" ") as JobKind[]);
    lines.push(...(await scenario.perform("")));
    for (const line of rest) {
      if (line === "" || line.startsWith("#")) lines.push(line);
      else if (line.startsWith("> ")) lines.push(line, ...(await scenario.perform(line.slice(2))));
    }
  });
  return lines;
}
