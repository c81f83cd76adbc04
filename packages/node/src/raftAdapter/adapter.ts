/**
 * Puts an application's state machine behind the node's port. The adapter makes one call at a time. The only exception
 * is a snapshot that has called `resume`, which runs beside `apply`.
 */
import type { Readable } from "node:stream";
import {
  deferred,
  errorText,
  invalidArgument,
  invariant,
  isThenable,
  type Notice,
  notices,
  QuorateError,
  showValue,
  within,
  withTimeout,
  yieldTurn,
} from "@quorate/base";
import {
  asIndex,
  type Entry,
  type Index,
  type LastIncluded,
  type LogStore,
  type MachinePort,
  type RestorationPort,
  type ViewPort,
} from "@quorate/raft";
import { type Call, type CallPorts, callFailure, PendingCalls } from "./calls.ts";
import {
  checkPosition,
  checkRestored,
  formatPosition,
  type Position,
  parsePosition,
  snapshotPrefix,
  snapshotPrefixBytes,
} from "./position.ts";
import type { StateMachine } from "./stateMachine.ts";
import { chunksOf, restorationInto } from "./streams.ts";

export type AdapterPorts = CallPorts;

/** Promises that wait for no I/O never yield to the event loop, so the adapter yields this often. */
const maxTurnMs = 5;

const snapshotRemedy = "Check that its stream ends, and call resume() as soon as the state is copied.";

const replayWarning =
  "The state machine reports no position, so the node applies all commands of its log. If the state was not empty, " +
  "they now take effect twice. Check that apply() stores the position that lastApplied() returns.";

const halfRestored =
  "A restore of the state machine was interrupted, and its snapshot is lost. " +
  "Remove the machine's own files, and start the node again.";

/** The machines whose node has closed during a call. Another node would repeat that call. */
const stillRunning = new WeakSet<object>();

export function throwIfStartAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new QuorateError("ABORTED", "The start was aborted.", { cause: signal.reason });
}

export class MachineAdapter<Result> {
  readonly #machine: StateMachine<Result>;
  readonly #ports: AdapterPorts;
  readonly #calls: PendingCalls;
  readonly #stopping = new AbortController();
  #opened: { readonly log: LogStore; readonly port: MachinePort<Result> } | undefined;
  #lastApplied: Promise<Position | undefined> | undefined;
  /** Set while commands must wait for a snapshot. */
  #paused: Promise<void> | undefined;
  #snapshotFailure: string | undefined;
  #yieldedMs = 0;

  /** Throws `INVALID_ARGUMENT` if `machine` does not have the shape of a state machine, or `IN_USE`. */
  constructor(machine: StateMachine<Result>, ports: AdapterPorts) {
    checkShape(machine);
    if (stillRunning.has(machine)) {
      const message =
        "The state machine is still running a call of a closed node. Wait until it has finished.";
      throw new QuorateError("IN_USE", message, { retryable: true });
    }
    this.#machine = machine;
    this.#ports = ports;
    this.#calls = new PendingCalls(ports);
  }

  /** The state machine to start the node with. Available after `open`. */
  get port(): MachinePort<Result> {
    invariant(this.#opened !== undefined, "the adapter is open");
    return this.#opened.port;
  }

  get #log(): LogStore {
    invariant(this.#opened !== undefined, "the adapter is open");
    return this.#opened.log;
  }

  get warnings(): readonly Notice[] {
    return [
      ...notices("MACHINE_SAVE_FAILED", this.#snapshotFailure),
      ...notices("MACHINE_SLOW", ...this.#calls.warnings),
    ];
  }

  get notReadyReason(): string | undefined {
    return this.#calls.blockingWarning;
  }

  /** Returns the position at which the machine starts. */
  lastApplied(signal?: AbortSignal): Promise<Position | undefined> {
    this.#lastApplied ??= this.#readPosition(signal);
    return this.#lastApplied;
  }

  async #readPosition(signal: AbortSignal | undefined): Promise<Position | undefined> {
    const read = async (): Promise<unknown> => this.#machine.lastApplied?.();
    const value = await this.#run("lastApplied()", () => within(read(), signal));
    throwIfStartAborted(signal);
    return parsePosition(value);
  }

  /** Checks the machine against the log. Rejects with `WRONG_DIRECTORY` if they do not belong together. */
  async open(log: LogStore, signal?: AbortSignal): Promise<void> {
    const machine = this.#machine;
    // After an interrupted restore, the machine may have its position but only a part of its state, or be unreadable.
    const canRepeat = log.isRestoring && log.snapshots.kept.length > 0;
    const position = await this.lastApplied(signal).catch((error: unknown) => {
      if (!canRepeat || signal?.aborted) throw error;
      this.#ports.warn(`${errorText(error)} The node repeats the restore that was interrupted.`);
    });
    if (position !== undefined) checkPosition(position, log.lifecycle);
    else if (machine.lastApplied !== undefined && replaysCommands(log)) this.#ports.warn(replayWarning);
    // Without a snapshot to repeat the restore from, an empty machine starts afresh.
    if (log.isRestoring && !canRepeat && position === undefined) await log.setRestoring(false);
    const storedIndex = log.isRestoring || position === undefined ? asIndex(0) : position.index;
    const port: MachinePort<Result> = {
      storedIndex: machine.lastApplied === undefined ? undefined : storedIndex,
      stallReason: () => this.notReadyReason,
      apply: (entry) => this.#apply(entry),
      close: () => this.close(),
      ...(machine.snapshot !== undefined && {
        view: (index, signal) => this.#view(index, signal),
        restore: ({ index }) => this.#restoration(index),
      }),
    };
    this.#opened = { log, port };
  }

  /** Waits at most `stallMs` for the pending calls, so that the application can close its store afterwards. */
  async close(): Promise<void> {
    const { clock, stallMs, warn } = this.#ports;
    this.#stopping.abort();
    const isIdle = this.#calls.idle().then(() => true);
    if (await withTimeout(clock, stallMs, isIdle)) return;
    this.#calls.stopWatching();
    stillRunning.add(this.#machine);
    void isIdle.then(() => stillRunning.delete(this.#machine));
    warn("The node has closed while a call of its state machine is still running.");
  }

  #positionOf(entry: LastIncluded): string {
    const { lifecycle } = this.#log;
    invariant(lifecycle.kind === "initialized", "a node that has entries is initialized");
    return formatPosition(entry, lifecycle.bootstrap.clusterId);
  }

  async #run<T>(name: string, work: (call: Call) => T | PromiseLike<T>): Promise<T> {
    const call = this.#calls.begin(name);
    try {
      return await work(call);
    } catch (error) {
      throw callFailure(name, error);
    } finally {
      call.end();
    }
  }

  #apply(entry: Entry): Result | Promise<Result> {
    const { index, term, kind, data } = entry;
    // No caller waits for the result in these cases.
    if (kind !== "command" || this.#stopping.signal.aborted) return undefined as Result;
    if (this.#log.isRestoring) throw new QuorateError("DATA_LOST", halfRestored);
    if (this.#paused !== undefined) return this.#paused.then(() => this.#apply(entry));
    const command = { index, term, kind, data: Buffer.from(data), position: this.#positionOf(entry) };
    try {
      const result = this.#machine.apply(command);
      return isThenable(result) ? this.#awaitResult(index, result) : result;
    } catch (error) {
      throw callFailure(applyName(index), error);
    }
  }

  async #awaitResult(index: Index, pending: PromiseLike<Result>): Promise<Result> {
    const { clock } = this.#ports;
    const result = await this.#run(applyName(index), () => pending);
    if (clock.nowMs() - this.#yieldedMs < maxTurnMs) return result;
    await yieldTurn(clock);
    this.#yieldedMs = clock.nowMs();
    return result;
  }

  /** The machine is called only when the node starts to read, so an unread view holds nothing of the machine's. */
  #view(index: Index, signal: AbortSignal): ViewPort {
    const pause = deferred();
    this.#paused = pause.promise;
    const release = (): void => {
      if (this.#paused === pause.promise) this.#paused = undefined;
      pause.resolve();
    };
    return { chunks: () => this.#snapshot(index, signal, release), release };
  }

  async *#snapshot(index: Index, signal: AbortSignal, release: () => void): AsyncGenerator<Uint8Array> {
    signal.throwIfAborted();
    const name = `snapshot() at entry ${index}`;
    const call = this.#calls.begin(name, snapshotRemedy);
    const resume = (): void => {
      call.unblock();
      release();
    };
    try {
      yield snapshotPrefix(parsePosition(await this.#machine.lastApplied?.()));
      signal.throwIfAborted();
      const source = await this.#machine.snapshot?.({ index, signal, resume });
      // No command can change a string.
      if (typeof source === "string") resume();
      for await (const chunk of chunksOf(source, this.#ports.clock, signal)) {
        if (this.#paused === undefined) call.progressed();
        yield chunk;
      }
      this.#snapshotFailure = undefined;
    } catch (error) {
      if (signal.aborted) throw error;
      const failure = callFailure(name, error);
      this.#snapshotFailure = `${failure.message} The log is not compacted until a snapshot succeeds.`;
      this.#ports.warn(this.#snapshotFailure);
      throw failure;
    } finally {
      call.end();
      release();
    }
  }

  #restoration(index: Index): RestorationPort {
    const prefix = Buffer.alloc(snapshotPrefixBytes);
    let filled = 0;
    const content = restorationInto((source) => this.#restore(source, index, prefix), this.#stopping.signal);
    return {
      add(chunk) {
        const head = chunk.subarray(0, prefix.length - filled);
        prefix.set(head, filled);
        filled += head.length;
        return content.add(chunk.subarray(head.length));
      },
      finish: content.finish,
    };
  }

  /** `prefix` is complete by the end of `source`. */
  async #restore(source: Readable, index: Index, prefix: Buffer): Promise<void> {
    const { signal } = this.#stopping;
    const isOnDisk = this.port.storedIndex !== undefined;
    await this.#calls.idle();
    if (isOnDisk) await this.#log.setRestoring(true);
    signal.throwIfAborted();
    await this.#run(`restore() at entry ${index}`, async (call) => {
      source.on("drain", call.progressed);
      await this.#machine.restore?.(source, { index, signal });
      if (!source.readableEnded) {
        throw new Error("It finished before it had read the whole snapshot. Await the end of the stream");
      }
      if (isOnDisk) checkRestored(parsePosition(await this.#machine.lastApplied?.()), prefix, index);
    });
    if (isOnDisk) await this.#log.setRestoring(false);
  }
}

/** Returns true if the log has no snapshot, and more entries than its terms and configurations account for. */
function replaysCommands({ lifecycle }: LogStore): boolean {
  if (lifecycle.kind !== "initialized") return false;
  const { snapshot, lastIndex, termRuns, configurations } = lifecycle.restored;
  return snapshot === undefined && lastIndex > termRuns.length + configurations.length - 1;
}

function applyName(index: Index): string {
  return `apply() of entry ${index}`;
}

function checkShape(machine: StateMachine<unknown>): void {
  for (const name of ["apply", "snapshot", "restore", "lastApplied"] as const) {
    const value: unknown = machine?.[name];
    if (typeof value === "function" || (value === undefined && name !== "apply")) continue;
    throw invalidArgument(`machine.${name} must be a function, but is ${showValue(value)}`);
  }
  if ((machine.snapshot === undefined) !== (machine.restore === undefined)) {
    throw invalidArgument("A state machine must have both snapshot() and restore(), or neither");
  }
}
