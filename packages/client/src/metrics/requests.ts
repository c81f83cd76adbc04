import { type RequestBody, unreachable } from "@quorate/protocol";
import type { RequestKind, RequestMetrics } from "../api/metrics.ts";

export const requestKinds: readonly RequestKind[] = ["write", "read", "renewal", "admin"];
const boundsMs: readonly number[] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000];

class Counter {
  completed = 0;
  failed = 0;
  inFlight = 0;
  retries = 0;
  redirects = 0;
  sumMs = 0;
  maxMs = 0;
  /** Non-cumulative count per bucket. */
  readonly byBound: number[] = boundsMs.map(() => 0);

  record(tookMs: number): void {
    this.completed += 1;
    this.sumMs += tookMs;
    this.maxMs = Math.max(this.maxMs, tookMs);
    const at = boundsMs.findIndex((boundMs) => tookMs <= boundMs);
    if (at >= 0) this.byBound[at] = (this.byBound[at] ?? 0) + 1;
  }

  read(): RequestMetrics {
    const { completed, failed, inFlight, retries, redirects, sumMs, maxMs } = this;
    let sum = 0;
    const buckets = boundsMs.map((boundMs, at) => {
      sum += this.byBound[at] ?? 0;
      return [boundMs, sum] as const;
    });
    return { completed: completed, failed, inFlight, retries, redirects, latency: { sumMs, maxMs, buckets } };
  }
}

export class RequestCounts {
  readonly #counters: Readonly<Record<RequestKind, Counter>> = {
    write: new Counter(),
    read: new Counter(),
    renewal: new Counter(),
    admin: new Counter(),
  };
  readonly #failures: Map<string, number> = new Map();

  /** Returns undefined for long polls and watches, whose duration does not reflect cluster performance. */
  of(body: RequestBody): Counter | undefined {
    const kind = kindOf(body.kind);
    return kind === undefined ? undefined : this.#counters[kind];
  }

  failed(counter: Counter | undefined, code: string): void {
    if (counter === undefined) return;
    counter.failed += 1;
    this.#failures.set(code, (this.#failures.get(code) ?? 0) + 1);
  }

  read(): Readonly<Record<RequestKind, RequestMetrics>> {
    const { write, read, renewal, admin } = this.#counters;
    return { write: write.read(), read: read.read(), renewal: renewal.read(), admin: admin.read() };
  }

  /** The number of failures, by error code. */
  get failures(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#failures);
  }
}

export type RequestCounter = Counter;

function kindOf(kind: RequestBody["kind"]): RequestKind | undefined {
  switch (kind) {
    case "execute":
      return "write";
    case "get":
    case "list":
    case "queryMachine":
    case "getLease":
    case "leaseHistory":
    case "listCandidates":
    case "listLeases":
    case "listSessions":
      return "read";
    case "keepAlive":
    case "renew":
    case "renewAll":
      return "renewal";
    case "status":
    case "transfer":
    case "listMembers":
    case "listAccess":
    case "changeMembers":
    case "joinCluster":
    case "takeSnapshot":
    case "snapshotPart":
      return "admin";
    case "awaitSession":
    case "awaitLease":
    case "awaitLeases":
    case "watch":
    case "watchCredit":
    case "unwatch":
      return undefined;
    default:
      return unreachable(kind);
  }
}
