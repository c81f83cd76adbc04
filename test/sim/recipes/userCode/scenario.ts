/**
 * One scenario for all recipes. A seed has three parts:
 *
 * 1. One lasting fault in an otherwise healthy cluster, where the expected reaction is known exactly.
 * 2. Random faults of the application's code, together with the cluster faults, deploys and refused credentials.
 * 3. Recovery, and a shutdown that may have no quorum or stuck work.
 */

import { whenAborted } from "@quorate/base";
import type { StopOptions } from "@quorate/client";
import type { Clients, RecipeClient, RecipeRun, RecipeWorkload, WorkFault } from "../harness.ts";
import { Application, type Limits, Replica, ttlMs, workFaults } from "./application.ts";

/** The name of every recipe under test. */
export const name = "subject";

export interface Recipe extends Limits {
  /** Starts the recipe in one process. Returns the function that stops it. */
  start(replica: Replica): (options: StopOptions) => Promise<unknown>;

  /** Counts the replicas that work or are ready to. */
  participants(): Promise<number>;
  /** Returns the units that the recipe has given up on. */
  failed?(): Promise<readonly string[]>;
  /** Checks the recipe's own invariants after the recovery. */
  check?(): Promise<void>;
  /** The faults of the work that the recipe need not report. */
  readonly unreported?: readonly WorkFault[];
  /** Each call returns its errors to the caller, so there is no `onError`, and `health()` need not name the recipe. */
  readonly isUnsupervised?: boolean;
  /** The units belong to one replica each, so they cannot move. */
  readonly isLocal?: boolean;
}

type LastingFault =
  | { readonly kind: "noQuorum" | "role" | "token" | "deploys" }
  /** The work fails on every replica, on one replica, or for one unit. */
  | { readonly kind: "everywhere" | "oneReplica" | "oneUnit"; readonly fault: WorkFault };

/** Consecutive seeds take turns. */
export const lastingFaults: readonly LastingFault[] = [
  ...(["noQuorum", "role", "token", "deploys"] as const).map((kind) => ({ kind })),
  ...(["oneUnit", "everywhere", "oneReplica"] as const).flatMap((kind) =>
    workFaults.map((fault) => ({ kind, fault })),
  ),
];

const reportWithinMs = 15_000;
const recoverWithinMs = 60_000;
/** `close()` waits 2 s for interrupted work, and Docker waits 10 s for a process. */
const [abandonAfterMs, exitWithinMs] = [2_000, 10_000];

export class Scenario implements RecipeWorkload {
  readonly #run: RecipeRun;
  readonly #application: Application;
  readonly #recipe: Recipe;
  #closeTimeoutMs = 100;

  constructor(run: RecipeRun, create: (application: Application) => Recipe) {
    this.#run = run;
    this.#application = new Application(run);
    this.#recipe = create(this.#application);
    this.#application.limits = this.#recipe;
  }

  async client(client: RecipeClient): Promise<void> {
    const close = this.#recipe.start(new Replica(this.#application, client));
    await whenAborted(client.signal);
    await client.sleep(0);
    const timeoutMs = this.#closeTimeoutMs;
    let leftMs = exitWithinMs;
    if (this.#run.random.happens(0.7))
      leftMs -= await this.#bounded(client, "The recipe", timeoutMs + abandonAfterMs, close({ timeoutMs }));
    await this.#bounded(client, "The client", leftMs, client.cluster.close());
  }

  async begin(clients: Clients): Promise<void> {
    const { seed, world, random } = this.#run;
    const application = this.#application;
    application.clients = clients;
    await this.#resumes("the start");
    const lasting = lastingFaults[(seed - 1) % lastingFaults.length] as LastingFault;
    world.note(`lasting fault: ${JSON.stringify(lasting)}`);
    await this.#inject(lasting, clients);
    application.faultOf = () => undefined;
    await this.#resumes(JSON.stringify(lasting));

    world.note("random faults");
    this.#closeTimeoutMs = random.pick([0, 500, 3_000]);
    const enabled = random.shuffled(workFaults).slice(random.below(workFaults.length));
    const canEnd = this.#recipe.failed !== undefined && this.#recipe.units === undefined;
    const poisons = new Map<string, WorkFault | undefined>();
    const sometimes = (share: number) => (random.happens(share) ? random.pick(enabled) : undefined);
    application.faultOf = (_, unit) => {
      if (!poisons.has(unit)) poisons.set(unit, sometimes(canEnd ? 0.15 : 0));
      return poisons.get(unit) ?? sometimes(0.15);
    };
    // A poison stays one after the other faults have ended.
    this.calm = () => {
      application.faultOf = (_, unit) => poisons.get(unit);
    };
  }

  calm(): void {}

  async settle(clients: Clients): Promise<void> {
    const { world, random } = this.#run;
    world.note("recovery");
    await this.#resumes("the random faults");
    await this.#recipe.check?.();
    await this.#application.eventually("problems are cleared", recoverWithinMs, async () => {
      const healths = await Promise.all(this.#replicas().map((replica) => replica.health()));
      return healths.flatMap((health) => health?.problems ?? "A replica is down.").join(" ") || true;
    });
    world.note("shutdown");
    const fault = random.pick([undefined, "hang", "ignoreSignal"] as const);
    this.#application.faultOf = () => fault;
    if (fault !== undefined) await world.sleep(1_000);
    if (random.happens(0.3)) world.partition(clients.names);
  }

  async #inject(lasting: LastingFault, clients: Clients): Promise<void> {
    const { world, random } = this.#run;
    const application = this.#application;
    switch (lasting.kind) {
      case "noQuorum": {
        const down = random.shuffled(world.nodes).slice(world.nodes.length >> 1);
        for (const node of down) world.crash(node, { silent: random.happens(0.5) });
        await this.#isReported("every");
        for (const node of down) world.start(node);
        return;
      }
      case "role":
      case "token": {
        const { kind } = lasting;
        const admits = await Promise.all(clients.names.map((each) => clients.refuse(each, kind)));
        await this.#isReported("some");
        await world.sleep(random.below(4_000));
        await Promise.all(admits.map((admit) => admit()));
        return;
      }
      case "everywhere":
        // A process that is always blocked cannot respond to `health()`, so the blocking ends with the first report.
        application.faultOf = ({ errorMs }) =>
          lasting.fault === "block" && errorMs >= 0 ? undefined : lasting.fault;
        // A process that has died cannot report anything.
        if (lasting.fault === "crash" || this.#recipe.unreported?.includes(lasting.fault))
          await world.sleep(4_000);
        // Four handlers that have started can block one after another before any other code runs.
        else await this.#isReported("work", lasting.fault === "block" ? 4 * 1.5 * ttlMs : 0);
        return;
      case "oneReplica": {
        let sick: string | undefined;
        application.faultOf = ({ client }) => {
          sick ??= client.name;
          return client.name === sick ? lasting.fault : undefined;
        };
        await world.until(() => sick !== undefined);
        await world.sleep(500);
        return this.#progresses(
          "failing work moves to another replica",
          this.#recipe.isLocal ? [] : undefined,
        );
      }
      case "oneUnit":
        return this.#poison(lasting.fault);
      case "deploys":
        return this.#poison("deploy");
    }
  }

  /** One unit always fails, or is interrupted by more deploys than it has attempts. No other unit may suffer. */
  async #poison(fault: WorkFault | "deploy"): Promise<void> {
    const application = this.#application;
    const { failed, maxAttempts = 2, units } = this.#recipe;
    let poison: string | undefined;
    let left = fault === "deploy" ? maxAttempts + 1 : Number.POSITIVE_INFINITY;
    // A recipe that never gives up on a unit gets a single fault.
    if (failed === undefined) left = 1;
    application.isPoisoned = true;
    application.faultOf = (_, unit) => {
      poison ??= unit;
      return unit === poison && left-- > 0 ? fault : undefined;
    };
    await application.eventually("work ends or fails", 2 * recoverWithinMs, async () => {
      if (poison === undefined) return "no work has started";
      return left <= 0 || (await failed?.())?.includes(poison) || `${poison} has neither ended nor failed`;
    });
    if (units === undefined) await this.#progresses("work resumes after a poison");
    application.isPoisoned = false;
    // The shards of one process all lose an attempt if the process crashes or is blocked.
    if (units !== undefined && (fault === "crash" || fault === "block")) return;
    const innocent = (await failed?.())?.filter((unit) => !application.unit(unit).isFaulted) ?? [];
    application.require(
      innocent.length === 0,
      "good work does not fail",
      () => `${innocent} beside ${poison}`,
    );
  }

  /**
   * Waits until the replicas report that they cannot work. A standby need not notice refused credentials, and only
   * the replica that runs failing work can report it.
   */
  async #isReported(by: "every" | "some" | "work", blockedMs = 0): Promise<void> {
    const withinMs = reportWithinMs + blockedMs;
    const sinceMs = this.#run.world.nowMs;
    const { isUnsupervised } = this.#recipe;
    const reports = async (replica: Replica): Promise<boolean> => {
      const isHeard = replica.errorMs >= sinceMs;
      if (isUnsupervised) return isHeard || (await replica.health())?.isHealthy === false;
      const { problems = [], warnings = [] } = (isHeard ? await replica.health() : undefined) ?? {};
      return [...problems, ...(by === "work" ? warnings : [])].some((text) => text.includes(name));
    };
    await this.#application.eventually("work progresses or is reported", withinMs, async () => {
      const replicas = this.#replicas();
      const results = await Promise.all(replicas.map(reports));
      if (by === "every" ? results.every(Boolean) : results.some(Boolean)) return true;
      const { nowMs } = this.#run.world;
      if (nowMs > sinceMs + withinMs && this.#application.progressMs > nowMs - 3_000) return true;
      const missing = (replica: Replica): string => (replica.errorMs < sinceMs ? "onError" : "health()");
      return replicas
        .flatMap((each, at) => (results[at] ? [] : `nothing in ${missing(each)} of ${each.id}`))
        .join(", ");
    });
  }

  async #resumes(after: string): Promise<void> {
    await this.#progresses(`work resumes after ${after}`);
    await this.#application.eventually(
      `every replica takes part after ${after}`,
      recoverWithinMs,
      async () => {
        const count = await this.#recipe.participants().catch(String);
        return count === this.#application.replicas.size || `found ${count}`;
      },
    );
  }

  #progresses(invariant: string, units = this.#recipe.units ?? []): Promise<void> {
    const application = this.#application;
    const sinceMs = this.#run.world.nowMs;
    return this.#application.eventually(invariant, recoverWithinMs, async () => {
      const stalled = units.filter((unit) => application.unit(unit).doneMs <= sinceMs);
      return (application.progressMs > sinceMs && stalled.length === 0) || `no progress ${stalled}`;
    });
  }

  /** Returns how long `closing` took. Counts timers instead of reading a clock, so that a pause does not count. */
  async #bounded(
    client: RecipeClient,
    what: string,
    maxMs: number,
    closing: Promise<unknown>,
  ): Promise<number> {
    const tickMs = 250;
    const closed = closing.then(() => true);
    let tookMs = 0;
    while (!(await Promise.race([closed, client.sleep(tickMs)]))) {
      tookMs += tickMs;
      const detail = (): string => `${what} of ${client.id} is not closed after ${tookMs} ms`;
      this.#application.require(tookMs <= maxMs + 2 * tickMs, "close() is bounded", detail);
    }
    return tookMs;
  }

  #replicas(): Replica[] {
    return [...this.#application.replicas.values()];
  }
}
