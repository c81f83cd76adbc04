/**
 * The state of the directed paths between hosts: cuts, clogs, delay, loss, duplication and reordering. A cut blocks a
 * path without notifying either end. A clog holds frames back and delivers them later.
 */
import type { DeterministicRandom } from "../random.ts";
import { quantised } from "../scheduler.ts";

/** Whether healing a path delivers its buffered frames, drops them or resets its connections. */
export type HealMode = "keep" | "drop" | "reset";

/**
 * The fault rates of links between nodes. Of these faults, only delay and corruption affect client connections, because
 * TCP hides loss, duplication and reordering.
 */
export interface LinkProfile {
  readonly minDelayMs: number;
  readonly meanDelayMs: number;
  readonly loss: number;
  readonly duplication: number;
  /** The probability that a frame may overtake earlier frames. */
  readonly reordering: number;
  /**
   * The probability that an extra copy of a frame arrives 1 to 30 s after the frame was sent. If it is not 0, a node
   * that restarts also receives some frames from before the restart.
   */
  readonly lateReplay: number;
  /** The probability that a frame swaps places with the next frame on its path. */
  readonly swapping: number;
  /** The probability that a frame is corrupted in transit. */
  readonly corruption: number;
  readonly healMode: HealMode;
  /** If a path stays cut for this long, its connections are closed at both ends. */
  readonly silenceMs: number;
}

export const healthyLink: LinkProfile = {
  minDelayMs: 0.5,
  meanDelayMs: 0.5,
  loss: 0,
  duplication: 0,
  reordering: 0,
  lateReplay: 0,
  swapping: 0,
  corruption: 0,
  healMode: "keep",
  silenceMs: 5_000,
};

const never: readonly number[] = [];

function pathKey(from: string, to: string): string {
  return `${from}>${to}`;
}

export class Paths {
  link: LinkProfile = healthyLink;
  /** The bytes per second of each connection of a host, if they are limited. */
  readonly bandwidths: Map<string, number> = new Map();
  readonly #cuts = new Map<string, number>();
  readonly #extraLoss = new Map<string, number>();
  /** The pending deliveries of each clogged path, in order. */
  readonly #clogs = new Map<string, (() => void)[]>();
  readonly #random: DeterministicRandom;
  readonly #healWatchers: ((from: string, to: string) => void)[] = [];
  readonly #unclogWatchers: ((from: string, to: string) => void)[] = [];

  constructor(random: DeterministicRandom) {
    this.#random = random;
  }

  isCut(from: string, to: string): boolean {
    return this.#cuts.size > 0 && this.#cuts.has(pathKey(from, to));
  }

  /** Returns the time of the oldest cut between two hosts in either direction, or undefined if there is none. */
  cutSinceMs(one: string, other: string): number | undefined {
    const there = this.#cuts.get(pathKey(one, other));
    const back = this.#cuts.get(pathKey(other, one));
    if (there === undefined || back === undefined) return there ?? back;
    return Math.min(there, back);
  }

  cut(from: string, to: string, nowMs: number): void {
    const key = pathKey(from, to);
    if (from !== to && !this.#cuts.has(key)) this.#cuts.set(key, nowMs);
  }

  heal(from: string, to: string): void {
    if (!this.#cuts.delete(pathKey(from, to))) return;
    for (const watcher of this.#healWatchers) watcher(from, to);
  }

  healAll(): void {
    this.#extraLoss.clear();
    for (const key of [...this.#cuts.keys()]) {
      const [from, to] = key.split(">") as [string, string];
      this.heal(from, to);
    }
    for (const key of [...this.#clogs.keys()]) {
      const [from, to] = key.split(">") as [string, string];
      this.unclog(from, to);
    }
  }

  /** Heals every path whose two ends are both in `names`. */
  healAmong(names: ReadonlySet<string>): void {
    for (const key of [...this.#cuts.keys(), ...this.#extraLoss.keys(), ...this.#clogs.keys()]) {
      const [from, to] = key.split(">") as [string, string];
      if (!names.has(from) || !names.has(to)) continue;
      this.#extraLoss.delete(key);
      this.heal(from, to);
      this.unclog(from, to);
    }
  }

  /** Returns false if the path is cut, is clogged or has a loss rate from `setExtraLoss`. */
  isIntact(from: string, to: string): boolean {
    const key = pathKey(from, to);
    return !this.#cuts.has(key) && !this.#extraLoss.has(key) && !this.#clogs.has(key);
  }

  get cutCount(): number {
    return this.#cuts.size;
  }

  onHeal(watcher: (from: string, to: string) => void): void {
    this.#healWatchers.push(watcher);
  }

  /** Holds back all deliveries on the path. */
  clog(from: string, to: string): void {
    const key = pathKey(from, to);
    if (from !== to && !this.#clogs.has(key)) this.#clogs.set(key, []);
  }

  /** Ends the clog on the path, and runs the deliveries that it held back, in order. */
  unclog(from: string, to: string): void {
    const key = pathKey(from, to);
    const waiting = this.#clogs.get(key);
    if (waiting === undefined) return;
    this.#clogs.delete(key);
    for (const run of waiting) run();
    for (const watcher of this.#unclogWatchers) watcher(from, to);
  }

  isClogged(from: string, to: string): boolean {
    return this.#clogs.size > 0 && this.#clogs.has(pathKey(from, to));
  }

  /** Calls `run` when the clog on the path ends. */
  whenUnclogged(from: string, to: string, run: () => void): void {
    this.#clogs.get(pathKey(from, to))?.push(run);
  }

  onUnclog(watcher: (from: string, to: string) => void): void {
    this.#unclogWatchers.push(watcher);
  }

  /** Sets the loss rate of one path. 0 restores the default. */
  setExtraLoss(from: string, to: string, loss: number): void {
    if (loss === 0) this.#extraLoss.delete(pathKey(from, to));
    else this.#extraLoss.set(pathKey(from, to), loss);
  }

  bytesPerMs(from: string, to: string): number {
    if (this.bandwidths.size === 0 || from === to) return Infinity;
    return Math.min(this.bandwidths.get(from) ?? Infinity, this.bandwidths.get(to) ?? Infinity) / 1_000;
  }

  delayMs(): number {
    return quantised(this.link.minDelayMs + this.#random.exponential(this.link.meanDelayMs));
  }

  /** Decides whether a frame may overtake earlier frames. */
  overtakes(): boolean {
    return this.link.reordering > 0 && this.#random.happens(this.link.reordering);
  }

  /** Decides whether a frame swaps places with the next frame. */
  swaps(): boolean {
    return this.link.swapping > 0 && this.#random.happens(this.link.swapping);
  }

  /** Returns a corrupted frame, or undefined if the frame arrives intact. */
  damaged(withChecksum: () => Uint8Array): Uint8Array | undefined {
    const { corruption } = this.link;
    if (corruption === 0 || !this.#random.happens(corruption)) return undefined;
    const bytes = withChecksum();
    const first = this.#random.below(bytes.length);
    const end = Math.min(bytes.length, first + this.#random.between(1, 4));
    for (let at = first; at < end; at += 1) bytes[at] = (bytes[at] as number) ^ this.#random.between(1, 255);
    return bytes;
  }

  /** Returns one delay for each copy of a frame that arrives. The list is empty if the frame is lost. */
  delaysMs(from: string, to: string): readonly number[] {
    const { loss, duplication, lateReplay } = this.link;
    const extra = this.#extraLoss.size === 0 ? 0 : (this.#extraLoss.get(pathKey(from, to)) ?? 0);
    const isLost = this.#random.fraction() < Math.max(loss, extra);
    const isRepeated = this.#random.fraction() < duplication;
    const isReplayed = this.#random.fraction() < lateReplay;
    if (isLost) return never;
    const delaysMs = [this.delayMs()];
    if (isRepeated) delaysMs.push(this.delayMs() + this.delayMs());
    if (isReplayed) delaysMs.push(1_000 + this.#random.below(29_000));
    return delaysMs;
  }
}
