/**
 * Decides whether an injected fault explains why a node exited. If no fault explains the exit, the run fails.
 *
 * If a member was available for long enough to handle a join request, the join must not time out. Availability is
 * derived from the simulated hosts and network. The nodes' own view of their connections is not used, because the code
 * that tracks connections is under test.
 */

import { type Notice, QuorateError } from "@quorate/base";
import { isJoint, isMember, type MemberId, newestConfiguration } from "@quorate/raft";
import { defaultLinkSettings } from "@quorate/transport/links";
import type { SimulatedProcess } from "../environment/process.ts";
import type { World } from "../environment/world.ts";
import type { RunningNode, SimulatedHost } from "./host.ts";
import { areQuorum, belongs, type CheckedHosts, isDismissed } from "./membership.ts";

const sampleIntervalMs = 10;
/**
 * The time within which a member must contact a newly added node. It covers the longest retry delay, even if a clock
 * runs at half speed.
 */
const contactWithinMs = 2 * defaultLinkSettings.retryMaxMs + 500;
/** Time allowed for a joining node to find the leader and be added. */
const addWithinMs = 15_000;

export class ExitChecker {
  readonly #cluster: CheckedHosts & { readonly world: World };
  /** The hosts that should have joined by now, because a member was available for long enough. */
  readonly #overdue = new Set<SimulatedHost>();
  /** The processes whose node was joining when it began to stop. */
  readonly #stoppedWhileJoining = new WeakSet<SimulatedProcess>();
  /**
   * A partition can drop a connection attempt. For each healed path, this map holds the time by which a dropped attempt
   * has timed out.
   */
  readonly #dialLostUntilMs = new Map<string, number>();
  /** For each member that lost power, the latest time at which its old connections may appear open. */
  readonly #halfOpenUntilMs = new Map<MemberId, number>();

  constructor(cluster: CheckedHosts & { readonly world: World }) {
    this.#cluster = cluster;
    const { paths, scheduler } = cluster.world;
    paths.onHeal((from, to) => {
      this.#dialLostUntilMs.set(`${from}>${to}`, scheduler.nowMs + defaultLinkSettings.dialTimeoutMs);
    });
  }

  isExpected(host: SimulatedHost, error: unknown): boolean {
    if (!(error instanceof QuorateError)) return false;
    switch (error.code) {
      case "REMOVED":
        return host.autopilot === undefined
          ? !belongs(this.#cluster, host)
          : isDismissed(this.#cluster, host);
      case "TIMED_OUT":
        return host.autopilot === undefined && this.wasJoining(host) && !this.#overdue.has(host);
      case "MEMBERSHIP_CHANGE_REJECTED":
        return host.isJoining && host.running === undefined && !this.#overdue.has(host);
      case "UNSUPPORTED_VERSION":
        return host.supportedVersion !== undefined;
      case "WRONG_DIRECTORY":
        // A rollback does not include the files of a custom state machine, which are checked once the log is open.
        return host.isForeign || (host.damage === "rolledBack" && host.log !== undefined);
      case "STORAGE_FAILED":
        return host.diskProfile.hasFailed || (host.diskProfile.hasSnapshotFailed && host.log === undefined);
      case "DATA_LOST":
        if ((error.cause as Notice | undefined)?.code === "QUORUM_LOST") {
          return !areQuorum(this.#cluster, () => true);
        }
        return host.damage === "rot" || host.damage === "rolledBack";
      default:
        return false;
    }
  }

  /** Returns true if the exiting node had not joined. Its bootstrap record can become durable while it stops. */
  wasJoining({ isJoining, process }: SimulatedHost): boolean {
    return isJoining || (process !== undefined && this.#stoppedWhileJoining.has(process));
  }

  watchStop(host: SimulatedHost, process: SimulatedProcess, { raft }: RunningNode): void {
    raft.observe((event) => {
      const isStop = event.kind === "standingChanged" && event.standing === "closed";
      if (isStop && host.isJoining) this.#stoppedWhileJoining.add(process);
    });
  }

  powerLost({ member }: SimulatedHost): void {
    const { paths, scheduler } = this.#cluster.world;
    if (member !== undefined) {
      this.#halfOpenUntilMs.set(member.member, scheduler.nowMs + paths.link.silenceMs);
    }
  }

  /** Samples the cluster until the host's current process has joined or ended. */
  watchJoin(host: SimulatedHost): void {
    const { hosts, world } = this.#cluster;
    const { process } = host;
    const availableMs = new Map<SimulatedHost, number>();
    let isAdded = false;
    const sample = (): void => {
      if (host.process !== process || !host.isJoining) return;
      if (!isAdded && host.running !== undefined) {
        isAdded = true;
        availableMs.clear();
      }
      for (const peer of hosts) {
        const ms = this.#canServe(peer, host, isAdded) ? (availableMs.get(peer) ?? 0) + sampleIntervalMs : 0;
        availableMs.set(peer, ms);
        if (ms >= (isAdded ? contactWithinMs : addWithinMs)) this.#overdue.add(host);
      }
      world.scheduler.schedule(sampleIntervalMs, undefined, sample);
    };
    this.#overdue.delete(host);
    sample();
  }

  /**
   * Returns true if `peer` can handle the next step of the join. Adding `joiner` requires a leader with no membership
   * change in progress. Once `joiner` is added, any peer that has the new configuration can contact it.
   */
  #canServe(peer: SimulatedHost, joiner: SimulatedHost, isAdded: boolean): boolean {
    const state = peer.member?.state;
    const id = joiner.member?.member;
    if (state === undefined || id === undefined) return false;
    if (!this.#canSend(peer, joiner) || !this.#canSend(joiner, peer)) return false;
    if (this.#cluster.world.scheduler.nowMs < (this.#halfOpenUntilMs.get(id) ?? 0)) return false;
    const { index, configuration } = newestConfiguration(state.log);
    if (isAdded) return isMember(configuration, id);
    if (state.leaderState === undefined || isJoint(configuration)) return false;
    return state.commitIndex >= Math.max(index, state.leaderState.noopIndex);
  }

  #canSend(from: SimulatedHost, to: SimulatedHost): boolean {
    const { paths, scheduler } = this.#cluster.world;
    if (!from.isUp || from.isPaused || from.process?.eventMs !== 0) return false;
    const lostUntilMs = this.#dialLostUntilMs.get(`${from.name}>${to.name}`) ?? 0;
    return paths.isIntact(from.name, to.name) && scheduler.nowMs >= lostUntilMs;
  }
}
