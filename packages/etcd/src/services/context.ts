/** What every service needs: response headers, authorization, local reads and forwarded writes. */
import { createHash } from "node:crypto";
import type { AccessLevel, Command, CommandResult, Requirement } from "@quorate/protocol";
import { type Steps, scheduled, type WorkQueue } from "@quorate/raft";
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

/** Caches the ids and the term, because a node's status is too expensive to build for every watch event. */
export class Identity {
  readonly #backend: Backend;
  #fields: Message<"ResponseHeader"> = {};
  #readAtMs = Number.NEGATIVE_INFINITY;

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
    return { ...this.#fields, revision };
  }
}

/** The state that all calls of a node share. */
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

  /** `revision` defaults to that of the local store. */
  header(revision?: number): Message<"ResponseHeader"> {
    return this.shared.identity.header(revision);
  }

  /** Checks a permission. This node may be behind, so it catches up and checks again before it denies access. */
  async permits(action: string, required: AccessLevel | readonly Requirement[]): Promise<boolean> {
    if (this.guard.lacks(required) === undefined) return true;
    await this.backend.catchUp();
    const lacking = this.guard.lacks(required);
    if (lacking !== undefined) this.guard.deny(action, lacking);
    return lacking === undefined;
  }

  /** Measures a read that this node serves itself. The leader measures the requests that are forwarded to it. */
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

  /** Runs `task` within the node's time budget, unless the call has ended. */
  step<Result>(task: () => Result): Promise<Result> {
    return scheduled(this.#call.queue, () => {
      if (this.#call.isEnded) throw etcdError("timedOut");
      return task();
    });
  }

  /** Like `step`, but runs a generator one step at a time. */
  run<Result>(steps: Steps<Result>, queue: WorkQueue = this.queue): Promise<Result> {
    return new Promise((resolve, reject) => {
      queue.repeat(() => {
        try {
          if (this.#call.isEnded) throw etcdError("timedOut");
          const next = steps.next();
          if (next.done) resolve(next.value);
          return !next.done;
        } catch (error) {
          reject(error);
          return false;
        }
      });
    });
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
