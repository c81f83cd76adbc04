/**
 * The instance of a custom state machine in one process.
 *
 *   node ──▶ production adapter ──▶ CheckedInstance ──▶ the application's machine
 *
 * Each call is a step: virtual time stands still while the machine works and is checked, and the node gets the result
 * after a seeded delay. The speed of real I/O therefore cannot change the run.
 */
import { Readable } from "node:stream";
import { isDeepStrictEqual } from "node:util";
import { isThenable, propertiesOf, sleep } from "@quorate/base";
import {
  type CommandEntry,
  chunksOf,
  type RestoreContext,
  type SnapshotContext,
  type StateMachine,
} from "@quorate/node/raftAdapter";
import {
  errorMessage,
  type Files,
  type InvariantName,
  type MachineStorage,
  type SimulatedProcess,
  verdictOf,
  type WritingMethod,
} from "@quorate/sim-cluster";
import type { DeterministicRandom } from "@quorate/sim-cluster/random";
import { inRealTime } from "../nodejs/runtime/context.ts";
import { type Call, MachineCalls } from "./calls.ts";
import { DefinedMachine } from "./definitionUnderTest.ts";
import { detectNondeterminism } from "./determinism.ts";
import { type CheckedInstances, formatValue } from "./instances.ts";

const meanCallMs = 1;
/** A resumed snapshot is suspended this often, and for long enough that commands arrive meanwhile. */
const suspensions = 3;
const meanSuspensionMs = 80;
/** The probability that a waiting crash happens after a given write. */
const crashShare = 0.4;

/** Ends a step whose violation has been reported. */
const reported = Symbol("reported");

export class CheckedInstance {
  appliedIndex = 0;
  /** The state after the last step, formatted for comparison. */
  state = "";
  readonly #instances: CheckedInstances;
  readonly #process: SimulatedProcess;
  readonly #storage: MachineStorage;
  readonly #random: DeterministicRandom;
  readonly #calls: MachineCalls;
  readonly #ending = new AbortController();
  #machine: StateMachine<unknown> | undefined;
  /** The last call of `apply` or `restore`. */
  #writing: { readonly method: WritingMethod; readonly call: Call } | undefined;
  /** The real files as they were last seen, while a crash waits for `apply`. After that crash, what it has left. */
  #files: Files | undefined;
  #snapshotting: { readonly call: Call; readonly controller: AbortController } | undefined;

  constructor(instances: CheckedInstances, process: SimulatedProcess, storage: MachineStorage) {
    this.#instances = instances;
    this.#process = process;
    this.#storage = storage;
    this.#random = instances.run.random(`calls of ${process.name}`);
    this.#calls = new MachineCalls(instances.run, process, (call) => this.#checkFiles(call));
    // A faulty machine may also fail to close, which must not hide the violation.
    const dispose = (): Promise<void> =>
      this.#dispose().catch((error: unknown) => {
        if (instances.history.violations.length === 0) throw error;
      });
    instances.disposals.add(dispose);
    process.onExit(() => instances.disposals.delete(dispose) && instances.run.world.hold(dispose));
  }

  /** Creates the machine, and returns its stand-in for the adapter. */
  open(start: number, isRestoring: boolean): Promise<StateMachine<unknown>> {
    return this.#step(async () => {
      const instances = this.#instances;
      const storage = this.#storage;
      const disk = storage.openDisk(this.#process, (write) => this.#wrote(write));
      const create = () =>
        instances.subject.machine({
          node: this.#process.name,
          start,
          get disk() {
            storage.usesDisk = true;
            return disk;
          },
          get directory() {
            instances.usesDirectory = true;
            return storage.directory;
          },
        });
      const machine: StateMachine<unknown> = await this.#call("machine()", () =>
        this.#noteAsync(detectNondeterminism(create, () => (instances.needsRun = true))),
      );
      this.#machine = machine;
      instances.needsRun ||= disposerOf(machine) !== undefined;
      storage.hasSnapshots = machine?.snapshot !== undefined;
      if (machine?.lastApplied === undefined) await this.#lastApplied();
      let positionReads = 0;
      const methods: Required<StateMachine<unknown>> = {
        apply: (entry) => this.#step(() => this.#apply(entry)),
        snapshot: (context) => this.#snapshot(context),
        restore: async (source, context) => {
          const content = Buffer.concat(await source.toArray());
          await this.#step(() => this.#restore(content, context));
        },
        lastApplied: () => {
          // The later calls belong to a snapshot or a restore, which have their own checks.
          const isChecked = positionReads++ === 0 && !isRestoring;
          return isChecked ? this.#step(() => this.#lastApplied()) : this.#uncheckedPosition();
        },
      };
      // The adapter validates the machine's shape.
      for (const name of Object.keys(methods)) {
        const given = propertiesOf(machine)[name];
        if (typeof given !== "function") Reflect.set(methods, name, given);
      }
      return methods;
    });
  }

  /** Never settles if the process dies or the step finds a violation. */
  #step<T>(work: () => Promise<T>): Promise<T> {
    const { world } = this.#instances.run;
    const process = this.#process;
    return new Promise((resolve) => {
      const deliver = (value: T): void =>
        void world.scheduler.schedule(this.#random.exponential(meanCallMs), process, () => resolve(value));
      world.scheduler.schedule(0, process, () => world.hold(() => work().then(deliver, ignoreReported)));
    });
  }

  #noteAsync<T>(returned: T): T {
    this.#instances.needsRun ||= isThenable(returned);
    return returned;
  }

  #call<T>(name: string, work: () => T | PromiseLike<T>, invariant?: InvariantName): Promise<T> {
    return this.#finish(this.#calls.begin(name, work), invariant);
  }

  async #finish<T>(call: Call<T>, invariant: InvariantName = "no unexpected stop"): Promise<T> {
    await this.#calls.advance(call);
    return call.result.catch((error: unknown) => {
      this.#fail(invariant, `${call.name} throws: ${errorMessage(error)}${this.#likelyCause()}`, error);
      throw reported;
    });
  }

  /** Explains the failure of a machine that has not been read since its restart. */
  #likelyCause(): string {
    if (this.state !== "") return "";
    const interruption = this.#instances.interruptions.get(this.#process.name);
    const killed = interruption === undefined ? "" : `. The node was killed ${interruption}`;
    return this.#storage.isLeftOpen
      ? `${killed}. If the previous instance still holds its files, add close()`
      : killed;
  }

  #fail(invariant: InvariantName, message: string, cause?: unknown): void {
    this.#instances.history.fail(invariant, `on ${this.#process.name}, ${message}`, cause);
  }

  #readState(): Call<string> {
    return this.#calls.begin("state()", () => {
      const state = this.#instances.subject.state(this.#machine);
      return isThenable(state) ? state.then(formatValue) : formatValue(state);
    });
  }

  async #lastApplied(): Promise<string | null | undefined> {
    const position = await this.#call("lastApplied()", () => this.#machine?.lastApplied?.());
    this.state = await this.#finish(this.#readState());
    this.#instances.started(
      this.#process.name,
      this.state,
      position,
      this.#machine?.lastApplied !== undefined,
    );
    return position;
  }

  /** After an interrupted restore, the state may be incomplete or unreadable. The adapter must cope with both. */
  async #uncheckedPosition(): Promise<string | null | undefined> {
    const { result } = await this.#step(async () => {
      const call = this.#calls.begin("lastApplied()", () => this.#machine?.lastApplied?.());
      await this.#calls.advance(call);
      this.#instances.interruptions.delete(this.#process.name);
      return call;
    });
    return result;
  }

  /** Makes a call that changes the state, and checks that the state stays as it was when the call ended. */
  async #change(method: WritingMethod, name: string, work: () => unknown): Promise<unknown> {
    let atEnd: Call<string> | undefined;
    if (method === "apply" && this.#storage.crashes.has(method)) this.#files = this.#storage.copyFiles();
    const call = this.#calls.begin(
      name,
      (begun) => {
        this.#writing = { method, call: begun };
        return work();
      },
      () => {
        atEnd = this.#readState();
      },
    );
    const result = await this.#finish(call);
    this.#checkFiles(call);
    if (this.#process.isAlive) this.#files = undefined;
    call.isSuspended = true;
    const early = atEnd && (await this.#finish(atEnd));
    await this.#calls.drain(call);
    this.state = await this.#finish(this.#readState());
    if (this.state !== early) this.#endedEarly(call, `the state changes from ${early} to ${this.state}`);
    return result;
  }

  #endedEarly({ name }: Call, event: string): void {
    this.#fail("determinism", `${event} after ${name} has finished. Await every write`);
  }

  #wrote(write: string): void {
    if (this.#writing === undefined) return;
    const { call, method } = this.#writing;
    const { current } = this.#calls;
    inRealTime(() => {
      if (!call.hasEnded) this.#mayCrash(method, `after ${write} in ${call.name}`);
      else if (current === call) this.#endedEarly(call, `${write} happens`);
    });
  }

  /** A real write cannot be observed, but its effect is in the files when the next operation starts. */
  #checkFiles(call: Call): void {
    if (this.#files === undefined || call !== this.#writing?.call || !this.#process.isAlive) return;
    const files = this.#storage.copyFiles();
    if (files === undefined || isDeepStrictEqual(files, this.#files)) return;
    this.#files = files;
    this.#mayCrash("apply", `after a change of its files in ${call.name}`);
  }

  #mayCrash(method: WritingMethod, where: string): void {
    const crash = this.#storage.crashes.get(method);
    if (crash === undefined || !this.#random.happens(crashShare)) return;
    this.#storage.crashes.delete(method);
    this.#instances.history.probe(`killed in a machine's ${method}`);
    this.#instances.interruptions.set(this.#process.name, where);
    crash();
  }

  async #apply(entry: CommandEntry): Promise<unknown> {
    const { history, subject } = this.#instances;
    const { name: node } = this.#process;
    const where = this.#instances.describe(entry);
    const used: string[] = [];
    this.#instances.applying(node, entry);
    const result = await this.#change("apply", `apply() of ${where}`, () => {
      const apply = (): unknown => this.#machine?.apply({ ...entry, data: Buffer.from(entry.data) });
      const returned = detectNondeterminism(apply, (name) => used.push(name));
      // An asynchronous store may use timers and clocks, so only its results are compared.
      if (isThenable(returned)) used.length = 0;
      return this.#noteAsync(returned);
    });
    if (used.length > 0) {
      history.fail("determinism", `${node} calls ${used[0]} while it applies entry ${entry.index}`);
    }
    this.#instances.applied(node, entry, formatValue(result), this.state);
    const mistake = this.#machine instanceof DefinedMachine ? this.#machine.queryMistake() : undefined;
    if (mistake !== undefined) this.#fail("machine queries", `after ${where}, ${mistake}`);
    if (subject.invariant === undefined) return result;
    const commands = this.#instances.commandsUpTo(entry.index);
    const applied = { command: commands.at(-1), result, index: entry.index, node, commands };
    const check = (): unknown => this.#noteAsync(subject.invariant?.(this.#machine, applied));
    const returned = await this.#call(`invariant() after ${where}`, check, "machine invariant");
    if (verdictOf(returned, "The invariant") === false) {
      history.fail("machine invariant", `${node}, after ${where}, in the state ${this.state}`);
    }
    return result;
  }

  async #snapshot({ index, signal, resume }: SnapshotContext): Promise<Uint8Array> {
    const controller = new AbortController();
    const { state } = this;
    let isResumed = false;
    const context = {
      index,
      signal: controller.signal,
      resume() {
        isResumed = true;
      },
    };
    let call: Call<Buffer> | undefined;
    for (let left = suspensions; ; left -= 1) {
      const content = await this.#step(async () => {
        // A suspended call must get past the timer at which it stopped.
        let timers = call === undefined ? 1 : 0;
        call ??= this.#calls.begin(`snapshot() at entry ${index}`, (begun) => this.#read(begun, context));
        this.#snapshotting = { call, controller };
        if (signal.aborted) return this.#cancelSnapshot();
        await this.#calls.advance(call, () => isResumed && left > 0 && timers++ > 0);
        if (!call.hasEnded) return undefined;
        this.#snapshotting = undefined;
        return this.#finish(call, "snapshot equivalence");
      });
      if (this.#snapshotting === undefined) signal.throwIfAborted();
      if (content !== undefined) {
        if (this.state !== state) this.#instances.overlapped(index, content);
        return content;
      }
      resume();
      await sleep(this.#process.clock, this.#random.exponential(meanSuspensionMs));
    }
  }

  async #read(call: Call, context: SnapshotContext): Promise<Buffer> {
    // A pipe would otherwise read a small state to its end before any command can change it.
    call.delaysTicks = true;
    const resume = (): void => {
      call.delaysTicks = true;
      context.resume();
    };
    const source = await this.#machine?.snapshot?.({ ...context, resume });
    // If a stream fails before it is read, the loop below reports the error.
    (source as Partial<Readable> | undefined)?.on?.("error", () => {});
    await this.#calls.checkpoint(call);
    // With a clock this fast, the pieces of the source are not merged.
    let readings = 0;
    const clock = { nowMs: () => 1_000 * readings++ };
    const chunks: Uint8Array[] = [];
    for await (const chunk of chunksOf(source, clock, context.signal)) {
      if (chunks.push(chunk) < suspensions) await this.#calls.checkpoint(call);
    }
    return Buffer.concat(chunks);
  }

  /** A cancelled snapshot may end with any error. */
  async #cancelSnapshot(): Promise<undefined> {
    if (this.#snapshotting === undefined) return;
    const { call, controller } = this.#snapshotting;
    this.#snapshotting = undefined;
    await this.#call(call.name, () => controller.abort());
    await this.#calls.advance(call);
  }

  async #restore(content: Buffer, { index }: RestoreContext): Promise<void> {
    const before = this.state;
    const name = `restore() at entry ${index}`;
    const { history, restores } = this.#instances;
    restores.push({ index, node: this.#process.name, atMs: history.scheduler.nowMs });
    const source = Readable.from(slowly(cut(content, this.#random)), { objectMode: false, highWaterMark: 1 });
    const context = { index, signal: this.#ending.signal };
    await this.#change("restore", name, () => {
      const check = (): void => {
        if (!source.readableEnded) {
          this.#fail(
            "no unexpected stop",
            `${name} finishes before it has read the whole snapshot. Await the end of the stream`,
          );
        }
      };
      return Promise.resolve(this.#machine?.restore?.(source, context)).then(check);
    });
    this.#instances.restored(this.#process.name, { index, content }, before, this.state);
  }

  async #dispose(): Promise<void> {
    // Cancelling would not stop the source of a pipe, which would then fail unhandled when its file is removed.
    if (this.#snapshotting !== undefined) await this.#calls.advance(this.#snapshotting.call);
    await this.#call("close()", () => {
      this.#ending.abort();
      const dispose = disposerOf(this.#machine);
      this.#storage.isLeftOpen = this.#storage.usesDirectory && dispose === undefined;
      return typeof dispose === "function" ? dispose.call(this.#machine) : undefined;
    });
    if (this.#files !== undefined) this.#storage.revertFiles(this.#files);
  }
}

function disposerOf(machine: unknown): unknown {
  const members = propertiesOf(machine);
  return members[Symbol.asyncDispose] ?? members[Symbol.dispose] ?? members.close;
}

function ignoreReported(error: unknown): void {
  if (error !== reported) throw error;
}

/** Copies the content into a few chunks that end at random bytes. */
function cut(content: Buffer, random: DeterministicRandom): readonly Buffer[] {
  const ends = Array.from({ length: random.between(1, 6) }, () => random.below(content.length));
  return [...ends.sort((one, other) => one - other), content.length]
    .map((end, at) => Buffer.from(content.subarray(ends[at - 1] ?? 0, end)))
    .filter(({ length }) => length > 0);
}

/** Yields asynchronously, because a stream merges the chunks that are available at once. */
async function* slowly(chunks: readonly Buffer[]): AsyncGenerator<Buffer> {
  yield* chunks;
}
