/**
 * Runs the code of one application-defined machine, in steps and behind the log.
 *
 * Applying an entry only stores its command. The machine runs the stored commands in order, and stands still while its
 * state is loaded, saved or hashed. Each image and digest is therefore of exactly one offset, and only the machine's
 * own requests wait for it.
 *
 * A state with changes that must not last is rebuilt from the image and the commands. A machine that has diverged is
 * halted, because a rebuild would not make it equal to that of the other nodes.
 */
import { type Cancel, errorText, type Notice, type Steps } from "@quorate/base";
import type { MachineResult } from "@quorate/protocol";
import {
  bytesIn,
  commandsUpTo,
  emptyMachine,
  type HostedMachine,
  haltNotice,
  type Image,
  type MachineCode,
  type MachineDigest,
  type MachineInstance,
  machineProblem,
  type QueryResult,
  replaceBase,
  type StoredCommand,
  type StoreState,
  smallImageBytes,
} from "../../machine/index.ts";

export interface RunPorts {
  readonly store: StoreState;
  /** Calls `step` until it returns false. */
  repeat(step: () => boolean): void;
  after(delayMs: number, fn: () => void): Cancel | undefined;
  halted(): void;
  takeSnapshot(): void;
}

/** The leader refuses commands while an image is overdue by this weight. */
export const maxOverdueBytes: number = 32 * 1024 * 1024;
/**
 * Small commands can build a large state. So that its size is known, a new machine takes an image at this offset, and
 * then whenever the offset has doubled, until an image has grown by less than `fastGrowth`.
 */
const firstImageBytes = 4_096;
const fastGrowth = 1.5;
/** The weight of the commands that may wait for the machine. During a rebuild, each of them may need another one. */
const maxWaitingBytes = 4 * 1024 * 1024;
const maxWaitingInRebuildBytes = 65_536;
/** A restart repeats the rebuilds since the last snapshot. A snapshot follows once they have loaded this much. */
const maxRebuiltBytes = 32 * 1024 * 1024;
const maxCommandsPerStep = 256;
/** The steps that `takeImage` runs at once. They complete the image of a small state. */
const immediateSteps = 4;
/** The delays from a command or query to the image that checks it: for the first call of each, and for later ones. */
const firstCheckMs = 5_000;
const laterCheckMs = 300_000;
/** Stands for `apply` among the names of queries, none of which can contain parentheses. */
const applyName = "apply()";

interface Waiter<Value = void> {
  readonly offset: number;
  readonly done: (value: Value) => void;
}

interface Position {
  readonly instance: MachineInstance;
  offset: number;
}

interface Running extends Position {
  /** How many of the instance's unchecked queries are known to have changed nothing. */
  harmlessQueries: number;
  /** The offset of the last attempt to take an image. */
  triedOffset: number;
}

interface Found extends MachineDigest, Pick<MachineInstance, "uncheckedQueries"> {
  readonly wasQueried: boolean;
}

export class MachineRun {
  readonly #ports: RunPorts;
  readonly #name: string;
  readonly #code: MachineCode;
  /** Stands in until the first command, because only a command may add a machine to the replicated state. */
  readonly #empty: HostedMachine = emptyMachine();
  #running: Running | undefined;
  /** The work for which commands wait. */
  #task: Steps | undefined;
  /** The work on a copy of the state, for which commands do not wait. */
  #copying: Steps | undefined;
  /** Each of these lists is in the order of offsets. */
  readonly #requests: Waiter[] = [];
  readonly #images: Waiter[] = [];
  readonly #digests: (Waiter<MachineDigest | undefined> & { readonly check: number })[] = [];
  /** The offset after which a command was last interrupted. */
  #interruptedAt = -1;
  /** The offset after the last failed command that made a rebuild necessary. */
  #rebuiltAt = 0;
  #rebuiltBytes = 0;
  readonly #checkedNames = new Set<string>();
  #cancelCheck: Cancel | undefined;
  #isGrowing = true;
  #isScheduled = false;

  constructor(ports: RunPorts, name: string, code: MachineCode) {
    this.#ports = ports;
    this.#name = name;
    this.#code = code;
  }

  get #machine(): HostedMachine {
    return this.#ports.store.machines.get(this.#name) ?? this.#empty;
  }

  /** The offset of the running state, or -1 if there is none. */
  get offset(): number {
    return this.#running?.offset ?? -1;
  }

  get saveFailure(): string | undefined {
    return this.#running?.instance.saveFailure;
  }

  /** Unlike `machineProblem`, this also covers a machine that has no command yet. */
  get halt(): Notice | undefined {
    return haltNotice(this.#name, this.#machine);
  }

  get isTakingImage(): boolean {
    return this.#images.length > 0;
  }

  /** The leader then refuses commands, so that the log does not have to wait for the machine. */
  get isBehind(): boolean {
    const { offset, base } = this.#machine;
    const reached = Math.max(this.offset, base.offset);
    if (reached < this.#rebuiltAt) return offset - this.#rebuiltAt >= maxWaitingInRebuildBytes;
    return offset - reached >= maxWaitingBytes;
  }

  /** The weight of commands between two images. */
  get intervalBytes(): number {
    return Math.max(this.#ports.store.thresholds.imageIntervalBytes, bytesIn(this.#machine.base));
  }

  /** Call this after the machine has got a command or an image. */
  wake(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#ports.repeat(() => (this.#isScheduled = this.#step()));
  }

  /** Call this after a snapshot has replaced the store. */
  restored(): void {
    this.#discard();
    this.#interruptedAt = -1;
    this.#rebuiltAt = 0;
    this.wake();
  }

  /** Halts the machine, because its state differs from that of another node or of a replay. */
  diverged(reason: string): void {
    this.#machine.divergedAt = this.#machine.offset;
    this.#halt(reason);
    this.wake();
  }

  /** Resolves when the machine has run all commands that are stored now, or cannot run them. */
  caughtUp(): Promise<void> {
    return new Promise((done) => {
      this.#requests.push({ offset: this.#machine.offset, done });
      this.wake();
    });
  }

  /** Does the machine's work in the caller's steps, until the machine is at `offset` or cannot get there. */
  *runTo(offset: number): Steps {
    while (this.offset < offset && this.#step()) yield;
  }

  /** Returns undefined unless the running state includes the commands up to `offset`. */
  query(offset: number, name: string, inputs: readonly Uint8Array[]): QueryResult[] | undefined {
    if (this.#running === undefined || this.offset < offset) return undefined;
    const { instance } = this.#running;
    const { uncheckedQueries } = instance;
    const results = instance.query(name, inputs);
    if (instance.isChanged) {
      this.#discard();
      this.wake();
    } else if (instance.uncheckedQueries > uncheckedQueries) this.#scheduleCheck(name);
    return results;
  }

  /** A machine that gets few commands would otherwise take no image, and never be compared with a replay. */
  #scheduleCheck(name: string): void {
    const isFirst = !this.#checkedNames.has(name);
    if (!isFirst && this.#cancelCheck !== undefined) return;
    this.#checkedNames.add(name);
    this.#cancelCheck?.();
    this.#cancelCheck = this.#ports.after(isFirst ? firstCheckMs : laterCheckMs, () => {
      this.#cancelCheck = undefined;
      void this.takeImage();
    });
  }

  stop(): void {
    this.#cancelCheck?.();
  }

  /** Computes the digest after the commands that are stored now. It is undefined if the machine does not get there. */
  digest(check: number, done: (digest: MachineDigest | undefined) => void): void {
    this.#digests.push({ offset: this.#machine.offset, check, done });
    this.wake();
  }

  /** Resolves after an attempt to replace the commands that are stored now with an image. Applies no entry. */
  takeImage(): Promise<void> {
    return new Promise((done) => {
      this.#images.push({ offset: this.#machine.offset, done });
      for (let steps = 0; steps < immediateSteps && this.isTakingImage; steps += 1) this.#step();
      this.wake();
    });
  }

  /** Returns false if there was nothing to do. */
  #step(): boolean {
    this.#task ??= this.#nextTask();
    const hasWork = this.#task !== undefined || this.#copying !== undefined;
    try {
      if (this.#task?.next().done) this.#task = undefined;
      if (this.#copying?.next().done) this.#copying = undefined;
    } catch (error) {
      // Try once more from the image, because a pause of the whole process can also exceed the time limit.
      if (this.offset <= this.#interruptedAt) this.#halt(errorText(error));
      else this.#interruptedAt = this.offset;
      this.#discard();
    }
    release(this.#requests, this.offset);
    return hasWork;
  }

  #nextTask(): Steps | undefined {
    const machine = this.#machine;
    const from = commandsUpTo(machine, this.offset);
    const isTooNew = ({ version }: StoredCommand): boolean => version > this.#code.version;
    const next = machine.commands[from];
    if (this.offset < machine.base.offset || (next !== undefined && isTooNew(next))) this.#discard();
    const running = this.#running;
    if (running === undefined) {
      if (machine.failure === undefined && machineProblem(this.#ports.store, this.#name, 1) === undefined) {
        return this.#load(machine.base);
      }
      for (const waiters of [this.#requests, this.#images, this.#digests]) release(waiters, Infinity);
      return undefined;
    }
    release(this.#digests, running.offset - 1);
    const digest = this.#digests[0];
    if (digest?.offset === running.offset) return this.#hash(running, digest.check);
    if (this.#copying === undefined && this.#isImageDue(running)) return this.#save(running);
    if (next === undefined) return undefined;
    // A rebuild pauses at its end, because the next command may cause another one before a due image is taken.
    const pauseAt = running.offset < this.#rebuiltAt ? this.#rebuiltAt : machine.offset;
    const to = commandsUpTo(machine, Math.min(pauseAt, digest?.offset ?? Infinity));
    const commands = machine.commands.slice(from, Math.min(to, from + maxCommandsPerStep));
    const end = commands.findIndex(isTooNew);
    if (bytesIn(machine.base) <= smallImageBytes) this.#scheduleCheck(applyName);
    return this.#run(running, end < 0 ? commands : commands.slice(0, end));
  }

  *#run(running: Running, commands: readonly StoredCommand[]): Steps {
    yield* runCommands(running, commands);
    const { isChanged, divergence } = running.instance;
    if (divergence !== undefined) this.diverged(divergence);
    else if (isChanged) this.#rebuild(running.offset);
  }

  #rebuild(offset: number): void {
    this.#rebuiltAt = offset;
    this.#rebuiltBytes += bytesIn(this.#machine.base);
    this.#discard();
    if (this.#rebuiltBytes < maxRebuiltBytes) return;
    this.#rebuiltBytes = 0;
    // The snapshot must have an image that follows the failed commands.
    this.#images.push({ offset, done: () => this.#ports.takeSnapshot() });
    this.#images.sort((a, b) => a.offset - b.offset);
  }

  #isImageDue({ offset, triedOffset }: Running): boolean {
    if (offset >= (this.#images[0]?.offset ?? Infinity)) return true;
    const last = Math.max(triedOffset, this.#machine.base.offset);
    if (this.#isGrowing && offset >= Math.max(firstImageBytes, 2 * last)) return true;
    // Otherwise each failed command of a series would replay all commands before it.
    if (offset === this.#rebuiltAt && offset - last > bytesIn(this.#machine.base)) return true;
    return offset - last >= this.intervalBytes;
  }

  *#load({ offset, pieces }: Image): Steps {
    const instance = yield* this.#code.start(pieces);
    this.#running = { instance, offset, harmlessQueries: 0, triedOffset: offset };
  }

  *#hash({ instance, offset }: Running, check: number): Steps {
    const digest = yield* instance.digest(check);
    while (this.#digests[0]?.offset === offset) this.#digests.shift()?.done(digest);
  }

  /** The commands are replayed if a query may have changed the state, or if the previous image is small. */
  *#save(running: Running): Steps {
    const { instance, offset } = running;
    const isTrusted = (): boolean => instance.uncheckedQueries === running.harmlessQueries;
    const pieces = isTrusted() && offset > running.triedOffset ? yield* instance.save() : undefined;
    const { base, commands } = this.#machine;
    const isSmall = pieces !== undefined && bytesIn(base) <= smallImageBytes;
    // Queries also run between the steps.
    const wasQueried = !isTrusted();
    const replayed = commands.slice(0, commandsUpTo(this.#machine, offset));
    if (!wasQueried) this.#saved(running, offset, pieces);
    if (!wasQueried && !isSmall) return;
    const { uncheckedQueries } = instance;
    const digest = yield* instance.digest(0);
    this.#copying = this.#replay(running, base, replayed, { ...digest, uncheckedQueries, wasQueried });
  }

  /**
   * Replays the commands on a copy, and compares it with `found`, which describes the running state after the same
   * commands. If `wasQueried`, takes the image from the copy, so that a query's change never reaches a snapshot or
   * another node.
   */
  *#replay(running: Running, base: Image, commands: readonly StoredCommand[], found: Found): Steps {
    const copy = yield* this.#build(base, commands);
    const digest = yield* copy.instance.digest(0);
    if (found.wasQueried) {
      this.#saved(running, copy.offset, commands.length > 0 ? yield* copy.instance.save() : undefined);
    }
    if (!isSame(digest, found)) {
      const mayBeQuery = running.instance.uncheckedQueries > running.harmlessQueries;
      this.#discard();
      this.#task = this.#explain(base, commands, mayBeQuery ? digest : undefined);
    } else if (digest.state !== 0) running.harmlessQueries = found.uncheckedQueries;
  }

  /** A state has differed from a replay. A query is the cause only if a second replay has the `expected` digest. */
  *#explain(base: Image, commands: readonly StoredCommand[], expected: MachineDigest | undefined): Steps {
    const copy = expected && (yield* this.#build(base, commands));
    if (copy && isSame(yield* copy.instance.digest(0), expected)) {
      this.#code.reportChange(true);
      return;
    }
    const machine = this.#machine;
    // Drop the new image, so that all nodes build the same state from the commands once the code is corrected.
    if (machine.base.offset === commands.at(-1)?.offset) {
      Object.assign(machine, { base, commands: [...commands, ...machine.commands] });
    }
    this.diverged(this.#code.reportChange(false));
  }

  *#build(base: Image, commands: readonly StoredCommand[]): Steps<Position> {
    for (;;) {
      const copy = { instance: yield* this.#code.start(base.pieces), offset: base.offset };
      yield* runCommands(copy, commands);
      if (!copy.instance.isChanged) return copy;
    }
  }

  /** If the state could not be saved, the commands stay, and reproduce the state exactly. */
  #saved(running: Running, offset: number, pieces: Uint8Array[] | undefined): void {
    running.triedOffset = offset;
    const bytesBefore = bytesIn(this.#machine.base);
    if (pieces !== undefined && replaceBase(this.#machine, { offset, pieces })) {
      this.#isGrowing = bytesIn(this.#machine.base) >= fastGrowth * bytesBefore;
    }
    release(this.#images, offset);
    // A leader that could not save its state would have refused these commands. Halting makes it send an image.
    const isAlone = offset - this.#machine.base.offset > 4 * (this.intervalBytes + maxOverdueBytes);
    if (isAlone && this.saveFailure !== undefined) this.#halt(this.saveFailure);
  }

  #halt(failure: string): void {
    this.#machine.failure = failure;
    this.#discard();
    this.#ports.halted();
  }

  #discard(): void {
    this.#running = undefined;
    this.#task = undefined;
    this.#copying = undefined;
  }
}

function isSame(one: MachineDigest, other: MachineDigest): boolean {
  return one.results === other.results && one.state === other.state;
}

/** Ends early if the instance becomes unusable. */
function* runCommands(state: Position, commands: readonly StoredCommand[]): Steps {
  for (let at = 0; at < commands.length && !state.instance.isChanged; ) {
    if (at > 0) yield;
    const results: MachineResult[] = [];
    try {
      state.instance.apply(commands.slice(at, at + maxCommandsPerStep), results);
    } finally {
      for (const result of results) {
        const command = commands[at++] as StoredCommand;
        if (command.result !== undefined) Object.assign(command.result, result);
        command.result = undefined;
        state.offset = command.offset;
      }
    }
  }
}

function release(waiters: Waiter<undefined>[], upTo: number): void {
  const count = waiters.findIndex(({ offset }) => offset > upTo);
  for (const { done } of waiters.splice(0, count < 0 ? waiters.length : count)) done(undefined);
}
