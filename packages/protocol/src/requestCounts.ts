import { Histogram, type Latencies } from "@quorate/base/pure";
import { type RequestBody, requestSpecs } from "./rpc/requests.ts";
import type { RequestKind } from "./rpc/row.ts";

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

  /** Returns the counter for a request, or undefined for a long poll or a stream. */
  of(body: Pick<RequestBody, "kind">): Counter | undefined {
    const kind = requestSpecs[body.kind].class;
    return kind === "longPoll" || kind === "stream" ? undefined : this.#counters[kind];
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
