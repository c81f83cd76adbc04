/**
 * Helpers for scripted scenarios on top of `openSimulation`. Every wait has a deadline in virtual time.
 * Timeout errors include the last lines of the trace.
 */

import { invalidOptions, QuorateError, showValue } from "@quorate/base";
import {
  integer,
  listOf,
  number,
  optionSet,
  parseOptions,
  requireArgument,
  text,
} from "@quorate/base/options";
import { configurationOf, hasQuorum, type StateMachine } from "@quorate/raft";
import type { SimulatedCluster } from "./cluster/cluster.ts";
import type { SimulatedHost } from "./cluster/host.ts";
import { cutsBetween, requireGroups } from "./faults/partitions.ts";
import type { ResultOf } from "./machine/machineUnderTest.ts";
import { virtualMs } from "./options.ts";
import type { SimulationResult } from "./simulate.ts";
import { type MachineSimulation, requireSimulation, runFor, type Simulation } from "./simulation.ts";
import { CommandWorkload } from "./workload/raft/commands.ts";

const shownLines = 20;

const leaderOptions = optionSet<{ among?: readonly string[]; withinMs?: number }>({
  among: listOf(text),
  withinMs: virtualMs,
});
const sendOptions = optionSet<SendOptions>({ client: integer(0, 2), timeoutMs: number(0, 1e9) });

type Stage = Pick<Simulation, "world" | "cluster" | "history">;

/**
 * Cuts all paths between different groups, without notifying the nodes. The paths stay cut until `heal` is called.
 * Throws `INVALID_OPTIONS` if a node is listed twice.
 */
export function partition(simulation: Simulation, ...groups: readonly (readonly string[])[]): void {
  requireSimulation(simulation);
  requireGroups(groups);
  const { cluster, world } = simulation;
  for (const [at, name] of groups.flat().entries()) {
    cluster.host(name);
    if (groups.flat().indexOf(name) === at) continue;
    throw invalidOptions(`The groups of a partition must not overlap, but node ${name} is listed twice.`);
  }
  world.trace.note("##", `partition ${groups.map((group) => group.join(" ")).join(" | ")}`);
  for (const [from, to] of cutsBetween(...groups)) world.network.cut(from, to);
}

/** Heals every path. */
export function heal(simulation: Simulation): void {
  requireSimulation(simulation);
  const { world } = simulation;
  world.trace.note("##", "every path heals");
  world.paths.healAll();
}

/**
 * Runs until a node in `among` (default: all nodes) is an established leader: a majority recognizes it as the leader,
 * and it has committed an entry in its term. Throws `TIMED_OUT` after `withinMs` of virtual time (default: 10,000).
 * Throws `INVARIANT_VIOLATED` if an invariant is violated.
 */
export async function runUntilLeader(
  simulation: Stage,
  options: { readonly among?: readonly string[]; readonly withinMs?: number } = {},
): Promise<SimulatedHost> {
  requireSimulation(simulation);
  parseOptions(leaderOptions, options, "runUntilLeader()");
  const { cluster } = simulation;
  if (cluster.hosts.every((host) => host.starts === 0))
    throw invalidOptions("No node has been started. Call simulation.cluster.startAll() first.");
  const { among = cluster.hosts.map((host) => host.name), withinMs = 10_000 } = options;
  const found = (): SimulatedHost | undefined =>
    cluster.hosts.find((host) => among.includes(host.name) && isFollowed(cluster, host));
  await runFor(simulation, withinMs, () => found() !== undefined);
  assertNoViolation(simulation);
  const leader = found();
  if (leader !== undefined) return leader;
  throw timedOut(
    simulation,
    `No node in [${among.join(", ")}] became the leader of a majority within ${withinMs} ms`,
  );
}

/**
 * Runs until the promise settles, and returns its result. Throws `TIMED_OUT` after `withinMs` of virtual
 * time. The promises of a crashed node never settle.
 */
export async function runUntil<T>(
  simulation: Simulation,
  promise: Promise<T>,
  withinMs: number = 10_000,
): Promise<T> {
  // JavaScript callers may pass the result of a function that returns nothing.
  if (typeof (promise as Promise<T> | undefined)?.then !== "function") {
    throw invalidOptions(
      `runUntil expects a promise, but received ${showValue(promise)}. Use send() or write() instead of perform().`,
    );
  }
  let isSettled = false;
  const settled = (): void => {
    isSettled = true;
  };
  promise.then(settled, settled);
  await runFor(simulation, withinMs, () => isSettled);
  if (isSettled) return promise;
  assertNoViolation(simulation);
  throw timedOut(simulation, `The promise is still pending after ${withinMs} ms`);
}

export interface SendOptions {
  /** The sending client, 0 to 2. Default: 0. */
  readonly client?: number;
  /** The timeout in virtual time, including retries. Default: 2,000. */
  readonly timeoutMs?: number;
}

/**
 * Sends a command to a custom state machine and resolves with the result of `apply`. The promise settles only while the
 * simulation runs, so use `await runUntil(simulation, send(simulation, command))`. If no result arrives within
 * `timeoutMs`, the promise rejects with `TIMED_OUT`. It rejects earlier with the same code if an attempt has an unknown
 * outcome and no `retries` are left. The error's `outcome` is `none` or `unknown`.
 */
export async function send<Command, M extends StateMachine<unknown>>(
  simulation: MachineSimulation<Command, M>,
  command: Command,
  options: SendOptions = {},
): Promise<ResultOf<M>> {
  const { client = 0, timeoutMs = 2_000 } = parseOptions(sendOptions, options, "send()");
  const response = await commandsOf(simulation, "send").send({ kind: "command", client, command, timeoutMs });
  if (response.kind === "ok") return response.result as ResultOf<M>;
  const isUnknown = response.kind === "unknown";
  throw new QuorateError(
    "TIMED_OUT",
    `The command got no result (timeout: ${timeoutMs} ms of virtual time) and ` +
      `${isUnknown ? "may have been applied" : "was not applied"}: ${response.reason}.`,
    { retryable: true, outcome: isUnknown ? "unknown" : "none" },
  );
}

/** Returns the state of the custom state machine on a node, or undefined if the node is down. */
export function stateOf<Command, M extends StateMachine<unknown>>(
  simulation: MachineSimulation<Command, M>,
  node: string,
): unknown {
  requireArgument(text, node, "node");
  return commandsOf(simulation, "stateOf").stateOf(simulation.cluster.host(node));
}

function commandsOf(simulation: Simulation, step: string): CommandWorkload {
  requireSimulation(simulation);
  const { workload } = simulation;
  if (workload instanceof CommandWorkload) return workload;
  throw invalidOptions(
    `${step} requires a custom state machine. Use openSimulation({ seed, nodes, machine }).`,
  );
}

/** Throws `INVARIANT_VIOLATED` with the last lines of the trace if the run has a violation. */
export function assertNoViolation(run: Pick<Simulation, "world" | "history"> | SimulationResult): void {
  if (!Array.isArray(Object(run).violations)) requireSimulation(run as Simulation);
  const violations = "history" in run ? run.history.violations : run.violations;
  const lines = "history" in run ? run.world.trace.lastLines() : run.lastLines;
  const seed = "history" in run ? run.world.seed : run.seed;
  const violation = violations[0];
  if (violation === undefined) return;
  throw new QuorateError(
    "INVARIANT_VIOLATED",
    `Seed ${seed} violates "${violation.invariant}" at ${violation.atMs} ms: ${violation.message}\n\n` +
      lines.slice(-shownLines).join("\n"),
  );
}

function isFollowed(cluster: SimulatedCluster, host: SimulatedHost): boolean {
  const state = host.member?.state;
  if (state?.leaderState === undefined || state.commitIndex < state.leaderState.noopIndex) return false;
  return hasQuorum(configurationOf(state.log), (id) =>
    cluster.hosts.some(({ member }) => member?.member === id && member.state?.leader === state.options.self),
  );
}

function timedOut({ world }: Pick<Stage, "world">, what: string): QuorateError {
  return new QuorateError(
    "TIMED_OUT",
    `${what} of virtual time. Last events:\n\n${world.trace.lastLines().slice(-shownLines).join("\n")}`,
  );
}
