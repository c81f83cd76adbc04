/**
 * Connects to a member directly or, if that is impossible, through another node that relays the connection.
 *
 * A relay only forwards traffic to the member, so using a relay does not affect routing, deduplication or lease
 * deadlines.
 */
import { ConnectionRefusedError, QuorateError, withTimeout } from "@quorate/base";
import { type Connection, type ConnectionLimits, type ConnectionPorts, dialNode } from "./connection.ts";
import { CallContext } from "./context.ts";
import type { EndpointSet } from "./endpointSet.ts";

/** A firewall may drop packets silently, so a relay is tried long before the direct attempt times out. */
const directHeadStartMs = 250;
/**
 * How long the leader must be unreachable before the client tries a relay. A crashed leader is replaced in less time
 * than this, so a crash does not make clients send relay attempts to the other nodes.
 */
const unreachableLeaderMs = 1_000;

/** The results of direct attempts. */
interface Reachability {
  wasReached: boolean;
  failingSinceMs: number | undefined;
}

export interface DialerOptions {
  readonly limits: ConnectionLimits;
  /**
   * The embedded node. It is not used as a relay, because it is on the client's network and cannot reach any member
   * that the client cannot reach.
   */
  readonly preferred: string | undefined;
}

export class Dialer {
  readonly #ports: ConnectionPorts;
  readonly #options: DialerOptions;
  readonly #endpoints: EndpointSet;
  readonly #reachability: Map<string, Reachability> = new Map();
  #relayAttempts = 0;
  #reportedLeader = { id: "", atMs: 0 };

  constructor(ports: ConnectionPorts, options: DialerOptions, endpoints: EndpointSet) {
    this.#ports = ports;
    this.#options = options;
    this.#endpoints = endpoints;
  }

  /**
   * Records the leader that a node reported, or "" for none. A node without a leader does not overrule a recent report,
   * because it may be cut off from the leader together with this client, as an embedded node would be.
   */
  reportLeader(id: string): void {
    const atMs = this.#ports.clock.nowMs();
    if (id !== "" || atMs - this.#reportedLeader.atMs >= unreachableLeaderMs) {
      this.#reportedLeader = { id, atMs };
    }
  }

  /**
   * If both the direct attempt and the relayed attempt fail, rejects with the error of the direct attempt, unless the
   * relay has rejected the client's credentials.
   */
  async dial(endpoint: string, signal: AbortSignal, dialTimeoutMs: number): Promise<Connection> {
    const limits = { ...this.#options.limits, dialTimeoutMs };
    const relay = this.#relayFor(endpoint);
    const direct = this.#dialDirectly(endpoint, limits, signal);
    if (relay === undefined) return direct;
    const hasFailed = direct.then(
      () => false,
      (error: unknown) => !(error instanceof ConnectionRefusedError),
    );
    const needsRelay = (await withTimeout(this.#ports.clock, directHeadStartMs, hasFailed)) ?? true;
    if (!needsRelay || signal.aborted) return direct;
    const attempts = [direct, this.#dialThrough(relay, endpoint, limits, signal)];
    const first = await Promise.any(attempts).catch(
      ({ errors: [directError, relayError] }: AggregateError) => {
        const isRejected =
          relayError instanceof ConnectionRefusedError && relayError.code === "UNAUTHENTICATED";
        throw isRejected ? relayError : directError;
      },
    );
    void Promise.allSettled(
      attempts.map(async (attempt) => {
        const connection = await attempt;
        if (connection !== first) connection.close("REPLACED", "another connection opened first");
      }),
    );
    return first;
  }

  async #dialDirectly(endpoint: string, limits: ConnectionLimits, signal: AbortSignal): Promise<Connection> {
    for (const known of this.#reachability.keys()) {
      if (!this.#endpoints.all.includes(known)) this.#reachability.delete(known);
    }
    const record = this.#reachability.get(endpoint) ?? { wasReached: false, failingSinceMs: undefined };
    this.#reachability.set(endpoint, record);
    record.failingSinceMs ??= this.#ports.clock.nowMs();
    const connection = await dialNode(this.#ports, endpoint, limits, signal);
    record.wasReached = true;
    record.failingSinceMs = undefined;
    return connection;
  }

  /** Returns the node to relay through, if `endpoint` is probably running but out of this client's reach. */
  #relayFor(endpoint: string): string | undefined {
    const { all, configured, members } = this.#endpoints;
    const member = members.find((each) => each.endpoint === endpoint);
    if (member === undefined) return undefined;
    const nowMs = this.#ports.clock.nowMs();
    const { wasReached = false, failingSinceMs = nowMs } = this.#reachability.get(endpoint) ?? {};
    const mayBePrivate = !wasReached && !configured.includes(endpoint);
    const stillLeads = member.id === this.#reportedLeader.id && nowMs - failingSinceMs >= unreachableLeaderMs;
    // With a `clientId`, the sessions would end before `unreachableLeaderMs` has passed.
    const isUrgent = this.#ports.clientId !== undefined && nowMs > failingSinceMs;
    if (!mayBePrivate && !stillLeads && !isUrgent) return undefined;
    const relays = all.filter(
      (other) =>
        other !== endpoint && other !== this.#options.preferred && this.#reachability.get(other)?.wasReached,
    );
    const working = relays.filter((other) => this.#reachability.get(other)?.failingSinceMs === undefined);
    const choices = working.length > 0 ? working : relays;
    this.#relayAttempts += 1;
    return choices[this.#relayAttempts % choices.length];
  }

  /**
   * Connects through a relay, and tests the connection with a status request. The test is needed because the relay
   * accepts the connection before it has reached the member.
   */
  async #dialThrough(
    relay: string,
    endpoint: string,
    limits: ConnectionLimits,
    signal: AbortSignal,
  ): Promise<Connection> {
    const connection = await dialNode(this.#ports, endpoint, limits, signal, relay);
    using context = new CallContext(this.#ports.clock, { timeoutMs: limits.dialTimeoutMs, signal });
    const attempt = await connection.request({ kind: "status" }, context);
    const status =
      attempt.kind === "answered" && attempt.body.kind === "status" ? attempt.body.status : undefined;
    // Check which node responded. If a proxy drops the hello's `relay` field, the relay responds instead of the member.
    if (
      status &&
      this.#endpoints.members.some((each) => each.id === status.id && each.endpoint === endpoint)
    ) {
      connection.clusterId = status.clusterId;
      return connection;
    }
    connection.close("TIMED_OUT", "the member did not respond");
    throw new QuorateError("UNAVAILABLE", `Cannot reach ${endpoint} through ${relay}.`, {
      retryable: true,
    });
  }
}
