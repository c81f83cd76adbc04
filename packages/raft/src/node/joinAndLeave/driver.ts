/** Holds a node's standing, and performs the actions of each transition. It makes no decision of its own. */

import {
  type Clock,
  deferred,
  invariant,
  type Logger,
  type QuorateError,
  type Standing,
  sleep,
  Timer,
  unreachable,
  within,
} from "@quorate/base";
import { isVoter, type MemberId, membersOf, nodeIdOf } from "../../core/index.ts";
import type { Departure, LogStore, MemberRequest, PeerAddress } from "../../ports/index.ts";
import type { LocalStatus } from "../raftNode.ts";
import type { StartOptions } from "../startOptions.ts";
import type { Action, Facts, Observation, Settings, StandingState, Transition } from "./contract.ts";
import { firstStanding } from "./start.ts";
import { transition } from "./transition.ts";

export interface StandingPorts
  extends Pick<StartOptions<unknown>, "address" | "joins" | "bootstrap" | "membership"> {
  readonly self: MemberId;
  readonly configuredPeers: readonly PeerAddress[];
  readonly electionTimeoutMaxMs: number;
  readonly log: Pick<LogStore, "lifecycle" | "ruleOutBootstrap">;
  readonly clock: Clock;
  readonly logger: Logger;
  status(): LocalStatus;
  changed(standing: Standing): void;
  coordinateBootstrap(): void;
  stopDialling(): void;
  transferLeadership(): Promise<void>;
  failed(error: unknown): void;
}

export class StandingDriver {
  #state: StandingState = { kind: "starting" };
  readonly #ports: StandingPorts;
  readonly #settings: Settings;
  readonly #stopped = deferred<QuorateError | undefined>();
  /** An action can cause an observation, which must wait until the other actions of its transition are done. */
  readonly #pending: (() => Transition)[] = [];
  readonly #timer: Timer;
  #request: AbortController | undefined;
  #stopSignal: AbortSignal | undefined;

  constructor(ports: StandingPorts) {
    const { self, address, configuredPeers: peers, electionTimeoutMaxMs, membership } = ports;
    this.#ports = ports;
    this.#timer = new Timer(ports.clock);
    this.#settings = {
      self,
      address,
      peers,
      electionTimeoutMaxMs,
      bootstrapDelayMs: membership?.autopilot?.bootstrapDelayMs ?? 0,
      sendsRequests: membership !== undefined,
      hasAutopilot: membership?.autopilot !== undefined,
    };
  }

  get state(): StandingState {
    return this.#state;
  }

  start(): void {
    const { log, joins, bootstrap = true, membership } = this.#ports;
    const { seeds, formerMembers } = membership ?? {};
    const origin = {
      directory: log.lifecycle,
      joins,
      bootstrap,
      hasSeeds: seeds !== undefined,
      formerMembers,
    };
    this.#run(() => firstStanding(origin, this.#settings));
  }

  observe(observation: Observation): void {
    this.#run(() => transition(this.#state, observation, this.#facts()));
  }

  /** Resolves when the node may close, with an error if the departure has failed. Only the first call counts. */
  stop(departure: Departure, signal?: AbortSignal): Promise<QuorateError | undefined> {
    this.#stopSignal ??= signal;
    this.observe({ kind: "stopRequested", departure });
    return this.#stopped.promise;
  }

  #run(step: () => Transition): void {
    if (this.#pending.push(step) > 1) return;
    for (const next of this.#pending) {
      try {
        const before = this.#state.kind;
        const { state, actions } = next();
        this.#state = state;
        for (const action of actions) this.#perform(action);
        if (state.kind !== before) this.#ports.changed(state.kind);
      } catch (error) {
        this.#ports.failed(error);
      }
    }
    this.#pending.length = 0;
  }

  #perform(action: Action): void {
    const ports = this.#ports;
    switch (action.kind) {
      case "send":
        this.#send(action.request, action.afterMs).catch(ports.failed);
        break;
      case "setTimer":
        this.#timer.set(action.afterMs, () => this.observe({ kind: "timer" }));
        break;
      case "cancel":
        this.#timer.clear();
        this.#request?.abort();
        this.#request = undefined;
        ports.membership?.requests.disconnect();
        break;
      case "log":
        ports.logger[action.level]({ member: ports.self }, action.message);
        break;
      case "coordinateBootstrap":
        ports.coordinateBootstrap();
        break;
      case "ruleOutBootstrap":
        ports.log.ruleOutBootstrap().catch(ports.failed);
        break;
      case "stopDialling":
        ports.stopDialling();
        break;
      case "rejoin":
        ports.membership?.autopilot?.rejoin(action.members);
        break;
      case "transferLeadership":
        this.#transferLeadership().catch(ports.failed);
        break;
      case "finishStop":
        this.#stopped.resolve(action.error);
        break;
      case "fail":
        ports.failed(action.error);
        break;
      default:
        unreachable(action);
    }
  }

  async #transferLeadership(): Promise<void> {
    await this.#ports.transferLeadership();
    this.observe({ kind: "transferred" });
    if (this.#stopSignal === undefined) return;
    await within(this.#stopped.promise, this.#stopSignal);
    this.observe({ kind: "stopAborted" });
  }

  async #send(request: MemberRequest, afterMs: number): Promise<void> {
    const { clock, membership, self } = this.#ports;
    invariant(membership !== undefined, "a node that sends requests has a port for them", { self });
    this.#request?.abort();
    this.#request = new AbortController();
    const { signal } = this.#request;
    if (afterMs > 0) await sleep(clock, afterMs, signal);
    if (signal.aborted) return;
    const lost = (): void => this.observe({ kind: "connectionLost" });
    const response = await membership.requests.send(request, signal, lost);
    if (!signal.aborted) this.observe(response);
  }

  #facts(): Facts {
    const { clock, membership } = this.#ports;
    const status = this.#ports.status();
    return {
      ...this.#settings,
      nowMs: clock.nowMs(),
      clusterId: status.clusterId,
      hasLeader: status.leader !== undefined,
      isVoter: status.configuration !== undefined && isVoter(status.configuration, status.member),
      commitIndex: status.commitIndex,
      removedAt: status.removedAt,
      others: othersIn(status),
      mayHandOver: membership?.autopilot?.mayHandOver(status) ?? false,
    };
  }
}

/**
 * The address in the log is outdated if a member was restarted elsewhere, so the advertised one counts too. The log may
 * even name no current member, if all of them joined while this node was away.
 */
function othersIn({ member: self, configuration, peers, discovered }: LocalStatus): PeerAddress[] {
  const advertised = peers.map(({ member, address }) => ({ id: member, address }));
  const logged = configuration === undefined ? [] : membersOf(configuration);
  const moved = logged.filter((one) => !advertised.some(({ address }) => address === one.address));
  return [...advertised, ...moved]
    .map(({ id, address }) => ({ nodeId: nodeIdOf(id), address }))
    .concat(discovered)
    .filter(({ nodeId }) => nodeId !== nodeIdOf(self));
}
