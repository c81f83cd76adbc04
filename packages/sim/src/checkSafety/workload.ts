/**
 * Clients of a custom state machine. Each client sends commands to the node that it believes is the leader. After a
 * definite failure, the client retries until its timeout. After an unknown outcome, it retries at most `retries` times
 * (an option of the state machine under test). Each acknowledgement is checked against the applied entry.
 */
import {
  type AnyMachineUnderTest,
  abortAfter,
  acceptError,
  type ClientOperation,
  emptyStats,
  type History,
  readAt,
  type SimulatedCluster,
  type SimulatedHost,
  type Workload,
  type WorkloadEvent,
  type WorkloadStats,
} from "@quorate/sim-cluster";
import { checkLinearizability, explain, OperationRecorder } from "@quorate/sim-cluster/linearizability";
import { type CheckedInstances, formatCommand } from "./instances.ts";

type Command = Extract<ClientOperation, { kind: "command" }>;

type CommandOutcome =
  | { readonly kind: "ok"; readonly result: unknown }
  /** `failed` means that the command had no effect. */
  | { readonly kind: "failed" | "unknown"; readonly reason: string };

const pauseMs = 50;

export class CommandWorkload implements Workload {
  readonly stats: WorkloadStats = emptyStats();
  readonly #cluster: SimulatedCluster;
  readonly #history: History;
  readonly #subject: AnyMachineUnderTest;
  readonly #instances: CheckedInstances;
  readonly #recorder = new OperationRecorder<unknown, unknown>();
  readonly #retries = new Set<WorkloadEvent>();
  #acknowledgedIndex = 0;

  constructor(cluster: SimulatedCluster, subject: AnyMachineUnderTest, instances: CheckedInstances) {
    this.#cluster = cluster;
    this.#history = cluster.checks.history;
    this.#subject = subject;
    this.#instances = instances;
  }

  /** Generates nothing, because custom commands come only from a schedule. */
  generate(): undefined {
    return undefined;
  }

  perform(operation: ClientOperation): void {
    // An error from the user's `encode` is thrown here and ends the run.
    if (operation.kind === "command") {
      void this.#deliver(operation, this.#instances.encode(operation.command));
    }
    if (operation.kind !== "read") return;
    const host = this.#cluster.hosts.find(({ name }) => name === operation.node);
    if (host?.running !== undefined && !host.isPaused) void this.read(host, operation.timeoutMs);
  }

  takesWrites(): boolean {
    return false;
  }

  write(): Promise<boolean> {
    return Promise.resolve(false);
  }

  read(host: SimulatedHost, timeoutMs: number): Promise<boolean> {
    return readAt(this.#cluster, host, timeoutMs, this.#acknowledgedIndex, this.stats);
  }

  checkFinalState(): void {}

  checkHistory(): number {
    const { model } = this.#subject;
    if (model === undefined) return 0;
    const verdict = checkLinearizability(model, this.#recorder.operations());
    if (verdict.kind !== "linearizable") this.#history.fail("linearizability", explain(model, verdict));
    return this.#recorder.operations().length;
  }

  retries(): readonly WorkloadEvent[] {
    return [...this.#retries];
  }

  async #deliver({ client, command, timeoutMs }: Command, data: Uint8Array): Promise<void> {
    const { scheduler, trace } = this.#cluster.world;
    const open = this.#recorder.call(`${client}`, command);
    const ended = trace.observer?.operated(`client ${client}`, "write", formatCommand(command));
    const untilMs = scheduler.nowMs + timeoutMs;
    let uncertain: CommandOutcome | undefined;
    let response: CommandOutcome;
    for (let retries = this.#subject.retries ?? 0; ; ) {
      const host = this.#presumedLeader(client);
      const message = `client ${client} resends ${formatCommand(command)} to ${host?.name} after an unknown outcome`;
      const retry = { atMs: scheduler.nowMs, message };
      if (uncertain !== undefined) this.#retries.add(retry);
      response = await this.#request(host, client, command, data, untilMs - scheduler.nowMs);
      if (response.kind === "ok") {
        this.stats.acknowledged += 1;
        open.ok(response.result);
        ended?.("ok");
        return;
      }
      trace.note(`c${client}`, `${formatCommand(command)} ${response.kind}: ${response.reason}`);
      // A definite failure cannot cause a duplicate, so `retries()` does not list that attempt.
      if (response.kind === "failed") this.#retries.delete(retry);
      if (response.kind === "unknown") {
        uncertain = response;
        retries -= 1;
        if (retries < 0) break;
      }
      if (scheduler.nowMs + pauseMs >= untilMs) break;
      await this.#passed(pauseMs);
    }
    const outcome = uncertain === undefined ? "failed" : "unknown";
    this.stats[outcome] += 1;
    open[outcome]();
    ended?.(outcome);
  }

  /** Makes one attempt, which ends when the node responds, the node dies or `timeoutMs` passes. */
  #request(
    host: SimulatedHost | undefined,
    client: number,
    command: unknown,
    data: Uint8Array,
    timeoutMs: number,
  ): Promise<CommandOutcome> {
    const { scheduler, trace } = this.#cluster.world;
    if (host?.running === undefined) return Promise.resolve({ kind: "failed", reason: "no node is running" });
    const { raft } = host.running;
    trace.note(`c${client}`, `asks ${host.name} to apply ${formatCommand(command)}`);
    return new Promise((resolve, reject) => {
      const gaveUp = (reason: string) => (): void => resolve({ kind: "unknown", reason });
      const forget = scheduler.schedule(timeoutMs, undefined, gaveUp("timed out"));
      host.process?.onExit(gaveUp(`${host.name} died`));
      const abort = abortAfter(this.#cluster, host, timeoutMs);
      raft
        .propose(data, { signal: abort.signal })
        .then(
          ({ index, result }) => {
            this.#acknowledged(host, command, data, index);
            resolve({ kind: "ok", result });
          },
          (error: unknown) => {
            const { history } = this.#instances;
            if (!acceptError(history, `client ${client}`, error, ["ABORTED", "TOO_LARGE"])) return;
            resolve({ kind: error.outcome === "none" ? "failed" : "unknown", reason: error.code });
          },
        )
        .finally(() => {
          forget();
          abort.cancel();
        })
        .catch(reject);
    });
  }

  /**
   * Returns the node that `client` believes is the leader. If several nodes claim leadership, different clients choose
   * different nodes.
   */
  #presumedLeader(client: number): SimulatedHost | undefined {
    const there = this.#cluster.up().filter((host) => host.running !== undefined);
    const leaders = there.filter((host) => host.member?.state?.role === "leader");
    const known = leaders.length > 0 ? leaders : there;
    return known[client % known.length];
  }

  #acknowledged(host: SimulatedHost, command: unknown, data: Uint8Array, index: number): void {
    this.#acknowledgedIndex = Math.max(this.#acknowledgedIndex, index);
    this.#history.require(
      this.#history.commitIndex >= index && this.#instances.isAppliedAt(index, data),
      "durability",
      () =>
        `${host.name} acknowledges ${formatCommand(command)} at index ${index}, but that command was not committed and applied at that index`,
    );
  }

  #passed(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#cluster.world.scheduler.schedule(delayMs, undefined, resolve);
    });
  }
}
