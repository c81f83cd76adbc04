import { QuorateError } from "@quorate/raft";
import { defaultSessionTtlMs, isFiniteTtl, maxRequestTimeoutMs, maxSessionTtlMs } from "./protocol/index.ts";

export interface ClientOptions {
  /** Node addresses, as `ws://host:port` or `wss://host:port`. At least one must be reachable. */
  readonly endpoints: readonly string[];
  /** Timeout for each request, including retries. Default: 5,000. */
  readonly requestTimeoutMs?: number;
  /** How long the client's session survives without a renewal. Default: 15,000. */
  readonly sessionTtlMs?: number;
  /**
   * Sends writes through a session, so that each is executed exactly once despite retries. If false, a write
   * whose response is lost is not retried and fails with `outcome: "unknown"`. Default: true.
   */
  readonly session?: boolean;
}

export interface ResolvedClientOptions {
  readonly endpoints: readonly string[];
  readonly requestTimeoutMs: number;
  readonly sessionTtlMs: number;
  readonly session: boolean;
}

const maxEndpoints = 64;

export function resolveClientOptions(options: ClientOptions): ResolvedClientOptions {
  const { endpoints, requestTimeoutMs = 5_000, sessionTtlMs = defaultSessionTtlMs, session = true } = options;
  if (!Array.isArray(endpoints) || endpoints.length < 1 || endpoints.length > maxEndpoints) {
    throw invalid(`endpoints must list 1 to ${maxEndpoints} node addresses, such as ws://127.0.0.1:7101`);
  }
  for (const endpoint of endpoints) {
    if (!/^wss?:\/\/[^\s/?#]+\/?$/.test(endpoint)) {
      throw invalid(
        `Invalid endpoint ${JSON.stringify(endpoint)}: expected an address such as ws://10.0.0.1:7101`,
      );
    }
  }
  if (!(requestTimeoutMs >= 1 && requestTimeoutMs <= maxRequestTimeoutMs)) {
    throw invalid(`requestTimeoutMs is ${requestTimeoutMs}; it must be from 1 to ${maxRequestTimeoutMs} ms`);
  }
  if (!isFiniteTtl(sessionTtlMs)) {
    throw invalid(`sessionTtlMs is ${sessionTtlMs}; it must be an integer from 1 to ${maxSessionTtlMs} ms`);
  }
  const trimmed = [...new Set(endpoints.map((endpoint) => endpoint.replace(/\/$/, "")))];
  return Object.freeze({ endpoints: Object.freeze(trimmed), requestTimeoutMs, sessionTtlMs, session });
}

function invalid(message: string): QuorateError {
  return new QuorateError("INVALID_OPTIONS", `${message}.`);
}
