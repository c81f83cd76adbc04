import type { Notice, ProblemCode } from "@quorate/base";
import type { RequestKind, RequestMetrics } from "@quorate/protocol";
import type { LossReason } from "../errors.ts";
import type { LeaseStatus } from "./lease.ts";

export interface ClusterMetrics {
  readonly requests: Readonly<Record<RequestKind, RequestMetrics>>;
  /** The number of failed requests, by error code. */
  readonly failures: Readonly<Record<string, number>>;
  readonly connections: number;
  /** The endpoint that receives writes, or null if no leader is known. */
  readonly leaderEndpoint: string | null;
  readonly sessions: {
    readonly open: readonly SessionMetrics[];
    readonly opened: number;
    /** The number of sessions that were ended by the cluster rather than by this client. */
    readonly expired: number;
  };
  readonly leases: {
    readonly held: readonly LeaseMetrics[];
    readonly acquired: number;
    readonly jeopardies: number;
    /** The number of lost or released leases, by reason. */
    readonly ended: Readonly<Partial<Record<LossReason, number>>>;
  };
  /** Work that is still running after its lease was lost. */
  readonly overdueWork: readonly OverdueWork[];
  /**
   * The recipes that are running, or that were used within an hour and have no `close()`, sorted by kind and name. Of
   * each kind, only the 1,000 that were used most recently are kept.
   */
  readonly recipes: readonly RecipeMetrics[];
  /** Up to 100 running recipes that cannot work. */
  readonly blockedRecipes: readonly RecipeProblem[];
}

/** What keeps a recipe from working, such as an outage, a limit or refused credentials. */
export interface RecipeProblem extends Pick<RecipeMetrics, "recipe" | "name"> {
  readonly message: string;
  /** Time since the problem began. */
  readonly forMs: number;
}

/** The metrics of one recipe. The events and gauges are listed in the documentation of each recipe. */
export interface RecipeMetrics {
  /** The kind of recipe, such as `schedule`. */
  readonly recipe: string;
  readonly name: string;
  /** The time from its first use to its latest one, or until now if it is in use. */
  readonly usedMs: number;
  /** How many times each event has occurred in this client. */
  readonly events: Readonly<Record<string, number>>;
  readonly gauges: Readonly<Record<string, number>>;
}

export interface SessionMetrics {
  readonly id: number;
  readonly ttlMs: number;
  /**
   * How much longer the session is valid, based on its last confirmed renewal. 0 means that the session may have
   * expired.
   */
  readonly remainingMs: number;
}

export interface LeaseMetrics {
  readonly name: string;
  readonly term: number;
  readonly status: LeaseStatus;
  /** Time until the local deadline. */
  readonly remainingMs: number;
  /** Time since the lease was acquired. */
  readonly heldMs: number;
  /** Time since the last progress report, or null if `progressMs` is not set. */
  readonly sinceProgressMs: number | null;
}

export interface OverdueWork {
  readonly name: string;
  readonly term: number;
  /** Time since this process detected the loss of the lease. */
  readonly overdueMs: number;
}

export interface ClusterHealth {
  /** True if `problems` is empty. */
  readonly isHealthy: boolean;
  /** Current failures and hazards, such as work that is still running after its lease was lost. */
  readonly problems: readonly Notice<ProblemCode>[];
  /** Conditions that need attention, but do not make the client unhealthy. */
  readonly warnings: readonly Notice[];
  /** True if a linearizable read succeeded during the check, and the leader's writes are not stalled. */
  readonly hasQuorum: boolean;
  /**
   * The leader's id, according to the nodes that have the highest Raft term. If they disagree, the most common answer
   * is used.
   */
  readonly leader: string | null;
  readonly raftTerm: number;
  /** This client's open sessions. */
  readonly sessions: readonly SessionMetrics[];
  readonly leases: readonly LeaseMetrics[];
}

/** The context of the tracing channel `quorate:request`. A trace covers one request and its retries. */
export interface RequestTrace {
  readonly kind: RequestKind;
  /** The command or request, such as `put`, `transaction` or `get`. */
  readonly operation: string;
  /** Set if the request failed. */
  readonly error?: unknown;
}

/** The context of the tracing channel `quorate:work`. A trace covers a function that runs under a lease. */
export interface WorkTrace {
  readonly lease: string;
  readonly term: number;
  /** Set if the function failed. */
  readonly error?: unknown;
}
