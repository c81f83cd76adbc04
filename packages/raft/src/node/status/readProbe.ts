/**
 * The one test of whether a node is current: a linearizable read of its own has recently finished. Contact with a
 * leader proves nothing, because heartbeats also reach a node whose disk hangs or whose link is saturated. Neither does
 * the node's commit index, which is as late as its entries.
 *
 * The time that a read spends behind one large entry does not count, because every node applies that entry at the same
 * time. Only one entry is excused for each read, so a node that is too slow for a series of them stops being current.
 *
 * The probe has no timer. It runs in the turns of the core, so that it does not wake an idle node.
 */

import type { Clock, QuorateError, WarningCondition } from "@quorate/base";
import { type Index, isBehind, nodeIdOf, type Term } from "../../core/index.ts";
import type { CoreDriver } from "../driver/coreDriver.ts";
import { notCurrent } from "../driver/waiters.ts";

const minIntervalMs = 1_000;
const limitIntervals = 5;

/** Returns how long a node stays current after its last read. The limit outlasts a failover. */
export function currentLimitMs(electionTimeoutMaxMs: number): number {
  return limitIntervals * Math.max(minIntervalMs, electionTimeoutMaxMs);
}

export interface ProbePorts {
  readonly driver: Pick<
    CoreDriver<unknown>,
    "state" | "isDiskStalled" | "probeRead" | "machineCaughtUp" | "steppingIndex" | "readResponseMs"
  >;
  readonly clock: Clock;
  /** Called when `isCurrent` has changed. */
  readonly changed: (isCurrent: boolean) => void;
  /** Called when `firstIndex` has been set, which can make the node ready between two turns. */
  readonly caughtUp: () => void;
}

/** A period in which the node knows one leader, and receives no snapshot. */
interface Contact {
  readonly term: Term;
  sinceMs: number;
  hasRead: boolean;
  firstIndex: Index | undefined;
}

export class ReadProbe {
  /** See `RaftNode.hasCaughtUp`. */
  hasCaughtUp = false;
  /** See `RaftNode.isCurrent`. */
  isCurrent = false;
  readonly #ports: ProbePorts;
  readonly #limitMs: number;
  #contact: Contact | undefined;
  /** True if the node is not current, although it has known its leader for the whole limit. */
  #isLagging = false;
  #isDue = false;
  #isReading = false;
  #nextCheckMs = -Infinity;
  #lastReadMs = -Infinity;
  /** Like `#lastReadMs`, but also set by a read that was late only because of a large entry. */
  #lastCurrentMs = -Infinity;
  #stepping: { readonly index: Index | undefined; readonly sinceMs: number } = {
    index: undefined,
    sinceMs: 0,
  };
  /** When a read last expired although the leader responds. */
  #expiredMs = -Infinity;
  /** The longest time in one entry since the last read finished. */
  #excusedMs = 0;
  #checksSinceRead = 0;

  constructor(ports: ProbePorts) {
    this.#ports = ports;
    this.#limitMs = currentLimitMs(ports.driver.state.options.electionTimeoutMaxMs);
  }

  /** See `RaftNode.hasRecentRead`. */
  get hasRecentRead(): boolean {
    return this.#ports.clock.nowMs() - this.#lastReadMs < this.#limitMs;
  }

  /** The index of the first read under the present leader, once the state machine has run that far. */
  get firstIndex(): Index | undefined {
    return this.#contact?.firstIndex;
  }

  /** True if the node is not current because the leader's responses to its reads keep arriving too late. */
  get isFar(): boolean {
    const { nowMs, options } = this.#ports.driver.state;
    // The next read starts at once. If it has not expired too by now, it only waits for entries.
    return this.#isLagging && nowMs - this.#expiredMs < 3 * options.electionTimeoutMaxMs;
  }

  /**
   * A node that is still catching up after its start is only not ready, so that a slow restart raises no alarm. A
   * stalled disk has its own warning, and this one would suggest the wrong remedy.
   */
  get warning(): WarningCondition | undefined {
    const { driver } = this.#ports;
    const { leader, nowMs, options } = driver.state;
    if (!this.#isLagging || !(this.hasCaughtUp || this.isFar) || leader === undefined) return undefined;
    if (driver.isDiskStalled(nowMs)) return undefined;
    return {
      code: "NOT_CURRENT",
      leader: nodeIdOf(leader),
      isLeader: leader === options.self,
      limitMs: this.#limitMs,
      slowerThanMs: this.isFar ? options.electionTimeoutMaxMs : undefined,
    };
  }

  /** Returns an error if a read would probably wait in vain. A leader refuses none, because no node is faster. */
  get refusal(): QuorateError | undefined {
    return this.#isLagging && this.#ports.driver.state.role !== "leader" ? notCurrent() : undefined;
  }

  turnEnded(nowMs: number): void {
    const { state } = this.#ports.driver;
    const term = state.leader === undefined || isBehind(state) ? undefined : state.currentTerm;
    if (term !== this.#contact?.term) {
      this.#contact =
        term === undefined ? undefined : { term, sinceMs: nowMs, hasRead: false, firstIndex: undefined };
      this.#isLagging = false;
    }
    this.#timeEntry(nowMs);
    if (nowMs >= this.#nextCheckMs) this.#check(nowMs);
    const contact = this.#contact;
    if (contact !== undefined && !this.#isReading && (this.#isDue || !contact.hasRead)) {
      this.#read(contact, nowMs);
    }
  }

  #timeEntry(nowMs: number): void {
    const index = this.#ports.driver.steppingIndex;
    if (index !== this.#stepping.index) this.#stepping = { index, sinceMs: nowMs };
    else if (index !== undefined) this.#excusedMs = Math.max(this.#excusedMs, nowMs - this.#stepping.sinceMs);
  }

  #check(nowMs: number): void {
    this.#nextCheckMs = nowMs + this.#limitMs / limitIntervals;
    this.#isDue = true;
    this.#checksSinceRead += 1;
    // After a pause of the process, the node first gets an interval in which to read.
    if (this.#checksSinceRead < 2 || nowMs - this.#lastCurrentMs - this.#excusedMs < this.#limitMs) return;
    this.#isLagging ||= nowMs - (this.#contact?.sinceMs ?? nowMs) >= this.#limitMs;
    this.#setCurrent(false);
  }

  #read(contact: Contact, startMs: number): void {
    this.#isReading = true;
    this.#isDue = false;
    this.#ports.driver.probeRead().then(
      ({ index }) => {
        this.#isReading = false;
        this.#finished(contact, startMs);
        if (!contact.hasRead) void this.#awaitMachine(contact, index);
      },
      // The next turn repeats the read.
      () => {
        this.#isReading = false;
        this.#isDue = true;
        this.#refused(startMs);
      },
    );
  }

  /** A read also expires if the leader does not respond at all, as while it catches up after a restart. */
  #refused(startMs: number): void {
    const { state, readResponseMs } = this.#ports.driver;
    const hasExpired = state.nowMs - startMs >= state.options.electionTimeoutMaxMs;
    if (hasExpired && state.nowMs - readResponseMs < this.#limitMs) this.#expiredMs = state.nowMs;
  }

  #finished(contact: Contact, startMs: number): void {
    const nowMs = this.#ports.clock.nowMs();
    const excusedMs = this.#excusedMs;
    this.#excusedMs = 0;
    if (!this.hasCaughtUp) {
      // The time of a slow restart must not count towards a warning.
      contact.sinceMs = nowMs;
      this.#isLagging = false;
      this.hasCaughtUp = true;
    }
    // A late read shows only that the node has what was committed long ago.
    if (nowMs - startMs - excusedMs >= this.#limitMs) return;
    if (nowMs - startMs < this.#limitMs) this.#lastReadMs = nowMs;
    this.#lastCurrentMs = nowMs;
    this.#checksSinceRead = 0;
    this.#isLagging = false;
    this.#setCurrent(true);
  }

  async #awaitMachine(contact: Contact, index: Index): Promise<void> {
    contact.hasRead = true;
    await this.#ports.driver.machineCaughtUp();
    contact.firstIndex = index;
    this.#ports.caughtUp();
  }

  #setCurrent(isCurrent: boolean): void {
    if (isCurrent === this.isCurrent) return;
    this.isCurrent = isCurrent;
    this.#ports.changed(isCurrent);
  }
}
