import { Histogram, type Latencies, unreachable } from "@quorate/base/pure";
import type { RequestBody } from "./rpc/requests.ts";

/** `write` covers all commands, `renewal` covers session keep-alives, and `admin` covers cluster administration. */
export type RequestKind = "write" | "read" | "renewal" | "admin";

export interface RequestMetrics {
  readonly completed: number;
  /** The number of requests that were rejected or got no response. */
  readonly failed: number;
  readonly inFlight: number;
  /** The number of attempts, not counting the first attempt of each request. */
  readonly retries: number;
  /** The number of `NOT_LEADER` responses. */
  readonly redirects: number;
  /** Duration of completed requests, including retries. */
  readonly latency: Latency;
}

export type Latency = Omit<Latencies, "count">;

export const requestKinds: readonly RequestKind[] = ["write", "read", "renewal", "admin"];

class Counter {
  readonly kind: RequestKind;
  /** The durations of completed requests. */
  readonly latency: Histogram = new Histogram();
  failed = 0;
  inFlight = 0;
  retries = 0;
  redirects = 0;

  constructor(kind: RequestKind) {
    this.kind = kind;
  }

  read(): RequestMetrics {
    const { failed, inFlight, retries, redirects } = this;
    const { count: completed, ...latency } = this.latency.read();
    return { completed, failed, inFlight, retries, redirects, latency };
  }
}

export class RequestCounts {
  readonly #counters: Readonly<Record<RequestKind, Counter>> = {
    write: new Counter("write"),
    read: new Counter("read"),
    renewal: new Counter("renewal"),
    admin: new Counter("admin"),
  };
  readonly #failures: Map<string, number> = new Map();

  get writes(): Counter {
    return this.#counters.write;
  }

  /**
   * Returns the counter for a request. Returns undefined for long polls and watches, because their duration does not
   * reflect cluster performance.
   */
  of(body: Pick<RequestBody, "kind">): Counter | undefined {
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
    case "keyTime":
    case "usage":
    case "list":
    case "queryMachine":
    case "getLease":
    case "leaseHistory":
    case "listCandidates":
    case "listLeases":
    case "listSessions":
    case "getQueue":
    case "listQueues":
    case "peekMessages":
    case "sessionTime":
    case "sessionExpiries":
      return "read";
    case "keepAlive":
    case "renew":
    case "renewAll":
      return "renewal";
    case "status":
    case "transfer":
    case "upgrade":
    case "listMembers":
    case "listAccess":
    case "listAlarms":
    case "changeMembers":
    case "joinCluster":
    case "takeSnapshot":
    case "snapshotPart":
      return "admin";
    case "awaitSession":
    case "awaitLease":
    case "awaitLeases":
    case "awaitMessages":
    case "awaitMachine":
    case "watch":
    case "watchCredit":
    case "unwatch":
      return undefined;
    default:
      return unreachable(kind);
  }
}
