/** What every service needs: response headers, authorization, local reads and forwarded writes. */

import { createHash } from "node:crypto";
import { type Steps, scheduled, scheduledSteps, type WorkQueue } from "@quorate/base";
import type { AccessLevel, Command, CommandResult, Requirement } from "@quorate/protocol";
import type { Backend, Forwarder, Guard } from "../backend.ts";
import { etcdError, readFailureOf } from "../errors.ts";
import type { Message, Method } from "../wire/schema.ts";
import type { Call } from "./call.ts";
import type { LargeReads } from "./largeReads.ts";

/** Returns the nonzero 64-bit id of a cluster or member. */
export function numericId(id: string): bigint {
  return createHash("sha256").update(id).digest().readBigUInt64BE() || 1n;
}

const refreshMs = 20;

/**
 * Caches the cluster id, the member id and the Raft term for response headers, because a node's status is too expensive
 * to build for every watch event.
 */
export class Identity {
  readonly #backend: Backend;
  #fields: Message<"ResponseHeader"> = {};
  #readAtMs = -Infinity;

  constructor(backend: Backend) {
    this.#backend = backend;
  }

  header(revision: number = this.#backend.store.revision): Message<"ResponseHeader"> {
    const { clock, node } = this.#backend;
    if (clock.nowMs() - this.#readAtMs >= refreshMs || !this.#fields.raft_term) {
      const { clusterId, member, term } = node.status();
      this.#fields = {
        cluster_id: clusterId === undefined ? 0n : numericId(clusterId),
        member_id: numericId(member),
        raft_term: term,
      };
      this.#readAtMs = clock.nowMs();
    }
    const { cluster_id, member_id, raft_term } = this.#fields;
    return { cluster_id, member_id, revision, raft_term };
  }
}

/** The state that is shared by all calls to one node. */
export interface Shared {
  readonly identity: Identity;
  readonly largeReads: LargeReads;
  keepAlivesInFlight: number;
}

export class Context {
  readonly backend: Backend;
  readonly guard: Guard;
  readonly shared: Shared;
  readonly #call: Call<Method>;

  constructor(backend: Backend, shared: Shared, guard: Guard, call: Call<Method>) {
    this.backend = backend;
    this.guard = guard;
    this.shared = shared;
    this.#call = call;
  }

  get queue(): WorkQueue {
    return this.#call.queue;
  }

  get isEnded(): boolean {
    return this.#call.isEnded;
  }

  /** Forwards requests to the leader, which checks the caller's permissions as it would for a Quorate client. */
  get leader(): Forwarder {
    return this.backend.forwarder(this.#call.caller, this.guard.principal);
  }

  /** Returns a response header. `revision` defaults to the revision of the local store. */
  header(revision?: number): Message<"ResponseHeader"> {
    return this.shared.identity.header(revision);
  }

  /**
   * Returns true if the caller has the required permission. This node may not have applied a recent change of
   * permissions yet, so it catches up with the leader and checks again before it denies access.
   */
  async permits(action: string, required: AccessLevel | readonly Requirement[]): Promise<boolean> {
    if (this.guard.lacks(required) === undefined) return true;
    await this.backend.catchUp();
    const lacking = this.guard.lacks(required);
    if (lacking !== undefined) this.guard.deny(action, lacking);
    return lacking === undefined;
  }

  /**
   * Runs a read that this node serves itself, and records it in the request metrics. Forwarded requests are recorded by
   * the leader instead.
   */
  async measured<Result>(read: () => Promise<Result>): Promise<Result> {
    const { backend } = this;
    const startMs = backend.clock.nowMs();
    try {
      const result = await read();
      backend.countRead(backend.clock.nowMs() - startMs);
      return result;
    } catch (error) {
      backend.countRead(backend.clock.nowMs() - startMs, readFailureOf(error));
      throw error;
    }
  }

  async authorize(action: string, required: AccessLevel | readonly Requirement[]): Promise<void> {
    if (!(await this.permits(action, required))) throw etcdError("permissionDenied");
  }

  /** Runs `task` when the node's scheduler has time for it. If the call has ended by then, rejects instead. */
  step<Result>(task: () => Result): Promise<Result> {
    return scheduled(this.#call.queue, () => {
      if (this.#call.isEnded) throw etcdError("timedOut");
      return task();
    });
  }

  /** Like `step`, but runs a generator one step at a time. */
  run<Result>(steps: Steps<Result>, queue: WorkQueue = this.queue): Promise<Result> {
    return scheduledSteps(queue, steps, () => {
      if (this.#call.isEnded) throw etcdError("timedOut");
      return false;
    }) as Promise<Result>;
  }

  /**
   * Executes a command on the leader, and waits until this node has applied it too. A later serializable read or new
   * watch on this node therefore starts from a state that includes the command.
   */
  async execute(command: Command): Promise<CommandResult> {
    const result = await this.leader.execute(command);
    if (result.kind === "transacted" && result.revision <= this.backend.store.revision) return result;
    await this.backend.catchUp().catch(() => Promise.reject(etcdError("timedOut")));
    return result;
  }
}
