/** Property testing for an application's own code. */
import { types } from "node:util";
import { invalidArgument, propertiesOf, QuorateError } from "@quorate/base";
import { Recorder } from "@quorate/sim-cluster";
import { fc } from "../checkSafety/fastCheck.ts";
import { traced } from "../nodejs/net/asyncSites.ts";
import { networks } from "../nodejs/net/virtualNetwork.ts";
import { retireDatabases } from "../postgres/database.ts";
import { counted, duration } from "../story/story.ts";
import { messageOf, withStory } from "../virtualCluster/failure.ts";
import { failureOf } from "../virtualCluster/virtualCluster.ts";
import {
  describeSite,
  draws,
  FaultPlanner,
  formatScenario,
  parseScenario,
  type Scenario,
  type ServiceFaultKind,
  type Site,
  siteKey,
} from "./faults.ts";
import {
  type ResolvedServiceOptions,
  resolveServiceOptions,
  type ServiceOptions,
  withEmbeddedNodes,
} from "./options.ts";
import {
  identityOf,
  maxUncaughtErrors,
  type ServiceReport,
  showProgress,
  type UncaughtErrorReport,
  warnOfSerialRequests,
  warnOfSkippedKinds,
  warnOfSkippedSites,
  warnOfUncaughtErrors,
} from "./report.ts";
import { ServiceRun, type Unmet } from "./serviceRun.ts";

/** The first run is long enough for a schedule that is due every minute. */
const surveyMs = 70_000;
const minDurationMs = 10_000;
const maxShrinkRuns = 60;
const shrinkWithinMs = 15_000;
/** Shrinking does not try to save less time than this. */
const precisionMs = 300;

const causes =
  "The code keeps something from one run to the next, such as a module-level variable or the data of a fake, or " +
  'it saved a clock or a random function before "@quorate/sim" was imported. A replica function shares all ' +
  "modules between replicas and runs, including packages such as nanoid. An entry file shares only those in modules. " +
  "A native addon has its own random numbers, so give it the salt of a hash, or replace it through modules. " +
  "An id of a server, such as a transaction id, may differ only if the service passes it on unchanged.";

/**
 * Runs replicas of a service in a virtual cluster, and searches for faults that violate a condition. A replica that
 * exits is restarted.
 *
 * Resolves with what the search has seen and skipped. It also emits a process warning for each uncaught error that
 * killed a replica, if more than a quarter of the call sites got no fault, if a kind in `faults` never occurred, and if
 * no two requests of `load` overlapped.
 *
 * Rejects with `INVARIANT_VIOLATED` if a condition fails, or with the error of a failed assertion. The message tells
 * the story of the smallest failing run, and the error's `replay` property repeats that run. Rejects with
 * `INVALID_ARGUMENT` if an option is invalid, if the replicas do nothing, or if one seed gives two different runs.
 */
export async function checkService<State = undefined>(
  options: ServiceOptions<State>,
): Promise<ServiceReport> {
  const resolved = await resolveServiceOptions(options);
  const { replay, service } = resolved;
  const search = new Search(resolved);
  const endProgress = replay === undefined ? await showProgress(search) : undefined;
  let report: ServiceReport;
  try {
    const found = await (replay === undefined ? search.find() : search.replay(replay));
    if (found !== undefined) {
      throw await search.explain(replay === undefined ? await search.shrink(found) : found);
    }
    report = await search.report();
  } catch (error) {
    // If the server is gone, the first error says more.
    await Promise.allSettled([retireDatabases(false)]);
    throw service?.withHints(error) ?? error;
  } finally {
    endProgress?.();
  }
  await retireDatabases(true);
  if (replay === undefined && service?.unusedModules) throw invalidArgument(service.unusedModules);
  warnOfUncaughtErrors(report);
  warnOfSkippedSites(report);
  if (replay === undefined) warnOfSkippedKinds(report, options.faults ?? []);
  if (replay === undefined && resolved.load && search.hasOverlap === false) warnOfSerialRequests();
  return report;
}

/** Yields scenarios that are simpler than `scenario`, the simplest first. */
function* simpler(scenario: Scenario): Generator<Scenario> {
  const { faults } = scenario;
  if (faults.length > 2) for (const fault of faults) yield { ...scenario, faults: [fault] };
  for (const at of faults.keys()) yield { ...scenario, faults: faults.toSpliced(at, 1) };
  // Two faults may merely have added up to a longer one.
  if (faults.length > 1) {
    for (const fault of faults) yield { ...scenario, faults: [{ ...fault, forMs: 2 * fault.forMs }] };
  }
  for (const [index, fault] of faults.entries()) {
    for (const at of new Set([0, 1, fault.at >> 1])) {
      if (faults.length > 1 && at !== fault.at) yield { ...scenario, faults: [{ ...fault, at }] };
      if (at < fault.at) yield { ...scenario, faults: faults.with(index, { ...fault, at }) };
    }
  }
  // Less happens during a shorter fault.
  for (const [index, fault] of faults.entries()) {
    if (["pause", "lateRequest"].includes(fault.kind) && fault.forMs > precisionMs) {
      yield { ...scenario, faults: faults.with(index, { ...fault, forMs: fault.forMs >> 2 }) };
    }
  }
}

function failsLate({ stage }: ServiceRun): boolean {
  return stage.history.violations[0]?.invariant === "eventually";
}

class Search {
  /** Whether two requests from the test have overlapped. It is undefined until a run has had two. */
  hasOverlap: boolean | undefined;
  progress = "first runs, without faults";
  readonly #totals = { runs: 0, faults: 0, virtualMs: 0 };
  readonly #faultsByKind: Partial<Record<ServiceFaultKind, number>> = {};
  /** For each distinct uncaught error, the scenario with the fewest faults that leads to it. */
  readonly #deaths = new Map<string, { message: string; count: number; scenario: Scenario }>();
  /** The result of a search that has passed. */
  #searched: { readonly baseline: Scenario; readonly sites: readonly Site[] } | undefined;
  #options: ResolvedServiceOptions;
  readonly #unmet: Unmet = new Map();

  constructor(options: ResolvedServiceOptions) {
    this.#options = options;
    for (const [name, condition] of Object.entries(options.sometimes)) {
      this.#unmet.set(name, types.isAsyncFunction(condition) || condition.length > 1 ? "end" : "event");
    }
  }

  /** Returns the first run that fails. */
  async find(): Promise<ServiceRun | undefined> {
    const { embedded = false, maxFaults, runs, seed } = this.#options;
    const survey = await this.#search({
      seed,
      durationMs: this.#options.durationMs ?? surveyMs,
      hasCluster: embedded,
      faults: [],
    });
    if (survey.failure !== undefined) return survey;
    if (Object.keys(this.#options.sometimes).length === 0) requireWork(survey);
    const { durationMs = Math.round(survey.lastNewMs / 1_000) * 1_000 + minDurationMs } = this.#options;
    const baseline = await this.#run({ ...survey.scenario, durationMs });
    if (baseline.failure !== undefined) return baseline;
    await this.#requireRepeatable(baseline);
    const baselineOptions = this.#options;
    const { replicas, requestTimeoutMs, ttlMs } = baseline;
    const planner = new FaultPlanner(
      { ...this.#options, durationMs, replicas, requestTimeoutMs, survey: survey.visits, ttlMs },
      baseline,
    );
    // The meaning of a draw depends on the runs before it, so the search shrinks scenarios instead of draws.
    for (const drawn of fc.sample(draws(maxFaults), { seed, numRuns: runs })) {
      const result = this.#count(await this.#search(planner.plan(drawn, this.#totals.runs >= 0.8 * runs)));
      if (result.failure !== undefined) return result;
      planner.learn(result);
    }
    // A fault may have left something in a fake, such as a lock, that kept all later runs from working.
    if (this.#totals.faults > 0 && this.#options === baselineOptions) await this.#requireRepeatable(baseline);
    const names = [...this.#unmet.keys()].map((name) => JSON.stringify(name)).join(" and ");
    this.#searched = { baseline: baseline.scenario, sites: planner.sites };
    if (names === "") return undefined;
    const remedy = `The test does not reach what it should check. ${remedyOf(survey, "Add load, or raise durationMs or runs.")}`;
    const story = baseline.run.story.summary().join("\n");
    throw new QuorateError(
      "INVARIANT_VIOLATED",
      `${names} never held in ${counted(runs, "run")} (seed ${seed}). ${remedy}\n\n${story}`,
    );
  }

  async replay(text: string): Promise<ServiceRun | undefined> {
    const result = this.#count(this.#observe(await this.#run(parseScenario(text))));
    if (result.failure !== undefined) return result;
    if (result.injected.size === result.scenario.faults.length) return undefined;
    throw invalidArgument("The code no longer reaches a fault of the replay. Remove replay to search again.");
  }

  /** Returns the result of a check that has passed. */
  async report(): Promise<ServiceReport> {
    const uncaughtErrors: UncaughtErrorReport[] = [];
    for (const { count, message, scenario } of this.#deaths.values()) {
      const { deaths } = await traced(() => this.#run(scenario));
      const { place = "" } = deaths[scenario.ignoredErrors ?? 0]?.uncaught ?? {};
      uncaughtErrors.push({ message, place, count, replay: formatScenario(scenario) });
    }
    const { baseline, sites = [] } = this.#searched ?? {};
    const skipped = sites.flatMap(({ hasFault, point }) => (hasFault ? [] : point));
    const lacksLines = skipped.some(({ kind, site }) => kind === "outbound" && site.place === "");
    const again = baseline && lacksLines ? await traced(() => this.#run(baseline)) : undefined;
    const callSitesWithoutFault = skipped.map((point) =>
      describeSite(again?.visits.get(siteKey(point))?.point ?? point),
    );
    const totals = { ...this.#totals, faultsByKind: this.#faultsByKind };
    return { ...totals, uncaughtErrors, callSites: sites.length, callSitesWithoutFault };
  }

  /** Most of a run that fails `eventually` is the wait, so shrinking tries a shorter one and checks the result. */
  async shrink(found: ServiceRun): Promise<ServiceRun> {
    this.progress += ", shrinking a failure";
    if (!failsLate(found) || this.#options.withinMs <= shrinkWithinMs) return this.#shrinkFaults(found);
    const quick = new Search({ ...this.#options, withinMs: shrinkWithinMs });
    let result = await quick.#run(found.effective);
    if (result.failure === found.failure) {
      result = await this.#run((await quick.#shrinkFaults(result)).effective);
    }
    return result.failure === found.failure ? result : this.#shrinkFaults(found);
  }

  /** Shrinking is limited by runs instead of time, so that a seed gives the same result on every computer. */
  async #shrinkFaults(found: ServiceRun, tried: Set<string> = new Set()): Promise<ServiceRun> {
    for (const scenario of simpler(found.effective)) {
      if (tried.size >= maxShrinkRuns || this.#options.signal?.aborted) break;
      if (tried.has(formatScenario(scenario))) continue;
      tried.add(formatScenario(scenario));
      const result = await this.#run(scenario);
      if (result.failure === found.failure) return this.#shrinkFaults(result, tried);
    }
    return failsLate(found) ? this.#shrinkLoad(found) : found;
  }

  /** `eventually` fails long after the bug. The shortest load with which it still fails shows when the bug occurs. */
  async #shrinkLoad(found: ServiceRun): Promise<ServiceRun> {
    let shortest = found;
    let passingMs = Math.floor(found.faultsEndMs);
    // The load lasts as long as the faults, which is usually enough.
    let durationMs = passingMs || found.scenario.durationMs >> 1;
    while (shortest.scenario.durationMs - passingMs > precisionMs && !this.#options.signal?.aborted) {
      const result = await this.#run({ ...found.effective, durationMs });
      if (result.failure === found.failure) shortest = result;
      else passingMs = durationMs;
      durationMs = (passingMs + shortest.scenario.durationMs) >> 1;
    }
    if (shortest === found || found.injected.size === 0) return shortest;
    // A condition such as "100 orders are stored" also fails if the load is merely too short.
    const { failure } = await this.#run({ ...shortest.scenario, faults: [] });
    return failure === undefined ? shortest : found;
  }

  /** Replays the failure with a recorder, and returns its error. */
  async explain(found: ServiceRun): Promise<unknown> {
    const { replay: given, seed, service, timeline } = this.#options;
    const scenario = found.replayed;
    const replay = formatScenario(scenario);
    const recorder = new Recorder({ messages: false });
    const repeat = () => this.#run(scenario, { recorder }, this.#unmet);
    const again = await (service !== undefined || networks.get(found.run)?.isUsed
      ? traced(repeat)
      : repeat());
    const isRepeatable = again.failure === found.failure;
    const { run, stage } = isRepeatable ? again : found;
    const error = failureOf(stage, run, {
      origin: given === undefined ? `seed ${seed}, run ${this.#totals.runs}` : "replayed",
      replay: `add the option replay: "${replay}"`,
      recorder,
      timeline: isRepeatable && timeline,
    });
    Reflect.defineProperty(propertiesOf(error), "replay", { value: replay, configurable: true });
    if (found.withoutResult.has(String(found.failure))) {
      withStory(
        error,
        "The condition returned undefined, which counts as false. After assertions, return true.",
      );
    }
    return isRepeatable ? error : withStory(error, `The failure did not repeat. ${causes}`);
  }

  async #search(scenario: Scenario): Promise<ServiceRun> {
    const { runs, signal } = this.#options;
    if (signal?.aborted) {
      throw new QuorateError("ABORTED", `The search was aborted after ${this.#totals.runs} of ${runs} runs.`);
    }
    return this.#observe(await this.#run(scenario, {}, this.#unmet));
  }

  #observe(result: ServiceRun): ServiceRun {
    for (const isOverlap of result.requestOverlaps) this.hasOverlap ||= isOverlap;
    for (const { scenario, uncaught } of result.deaths) {
      const identity = identityOf(uncaught);
      const found = { message: messageOf(uncaught), scenario };
      const death = this.#deaths.get(identity) ?? { ...found, count: 0 };
      death.count += 1;
      if (scenario.faults.length < death.scenario.faults.length) Object.assign(death, found);
      if (this.#deaths.size < maxUncaughtErrors) this.#deaths.set(identity, death);
    }
    return result;
  }

  /** A run that turns out to need a cluster starts again, so that its first call does not wait for an election. */
  async #run(
    scenario: Scenario,
    observers: ConstructorParameters<typeof ServiceRun>[3] = {},
    unmet: Unmet = new Map(),
  ): Promise<ServiceRun> {
    const result = await new ServiceRun(this.#options, scenario, unmet, observers).play();
    if (this.#options.service?.needsOtherNodes) {
      this.#options.service.needsOtherNodes = false;
      this.#options = withEmbeddedNodes(this.#options);
      return this.#run({ ...scenario, hasCluster: true }, {}, unmet);
    }
    return result.lacksCluster ? this.#run({ ...scenario, hasCluster: true }, {}, unmet) : result;
  }

  #count(result: ServiceRun): ServiceRun {
    this.#totals.runs += 1;
    this.#totals.faults += result.injected.size;
    for (const { kind } of result.injected.keys()) {
      this.#faultsByKind[kind] = (this.#faultsByKind[kind] ?? 0) + 1;
    }
    this.#totals.virtualMs += result.stage.world.scheduler.nowMs;
    this.progress = `${this.#totals.runs} of ${this.#options.runs} runs, ${counted(this.#totals.faults, "fault")}`;
    return result;
  }

  /** Throws if a second run differs, because shrinking and replays would then be unreliable. */
  async #requireRepeatable(first: ServiceRun): Promise<void> {
    const lines = first.run.story.differenceFrom((await this.#run(first.scenario)).run.story);
    if (lines === undefined) return;
    const problem = `Seed ${first.scenario.seed} gave two different runs. The first difference is:`;
    throw invalidArgument(`${problem}\n\n  ${lines.join("\n  ")}\n\n${causes}`);
  }
}

/** More load does not help a service whose calls fail without any fault, so such an error replaces `otherwise`. */
function remedyOf({ run }: ServiceRun, otherwise: string): string {
  const step = run.story
    .told()
    .findLast(({ outcome, subkind }) => outcome === "failed" || subkind === "failure");
  if (step === undefined) return otherwise;
  return `Look for the cause of this error, which needs no fault: ${step.process} ${step.text}${step.site && ` at ${step.site}`}.`;
}

/** Stands in for a `sometimes` condition. */
function requireWork(survey: ServiceRun): void {
  const { replicas, run, scenario } = survey;
  const steps = run.story.told();
  const [idleJob] = [...run.jobs].find(([, calls]) => calls === 0) ?? [];
  const keepsDying = (name: string): boolean =>
    steps.filter(({ process, subkind }) => process === name && subkind === "failure").length > 1;
  let problem = idleJob && `The callback of ${idleJob} never ran, or always threw,`;
  if (replicas.every(keepsDying)) problem ??= "Every replica died again and again";
  if (
    networks.get(run)?.hasLoad &&
    !steps.some(({ outcome, subkind }) => outcome === "ok" && subkind === "inbound")
  ) {
    problem ??= "No request of the load succeeded";
  }
  if (!steps.some(({ kind, outcome }) => kind === "lease" || outcome === "ok")) {
    problem ??= "No call of a replica succeeded";
  }
  if (problem === undefined) return;
  const remedy = remedyOf(
    survey,
    networks.get(run)?.hasLoad
      ? "Look for errors in the story."
      : "Add load, raise durationMs, or set startsAt to a minute before the job is due.",
  );
  const message =
    `${problem} in ${duration(scenario.durationMs)} without faults. ${remedy} ` +
    "If this is intended, state in a sometimes condition what must happen.";
  throw invalidArgument([message, ...run.story.summary()].join("\n"));
}
