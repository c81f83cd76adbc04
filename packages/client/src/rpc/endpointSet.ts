import type { ConnectionRefusedError } from "@quorate/base";
import { maxReportedMembers, type ReportedMember } from "@quorate/protocol";

interface LastResult {
  readonly message: string;
  /** The error with which the node rejected this client permanently, or undefined if it did not. */
  readonly refusal: ConnectionRefusedError | undefined;
}

/**
 * The known endpoints. The last result from each endpoint is kept for use in error messages.
 *
 * Configured endpoints are permanent. Discovered endpoints are replaced by the latest member list, so the set
 * stays bounded.
 */
export class EndpointSet {
  readonly configured: readonly string[];
  #members: readonly ReportedMember[] = [];
  #all: readonly string[];
  readonly #lastResults: Map<string, LastResult> = new Map();

  constructor(configured: readonly string[]) {
    this.configured = configured;
    this.#all = configured;
  }

  /** The configured endpoints, followed by the discovered endpoints. */
  get all(): readonly string[] {
    return this.#all;
  }

  get members(): readonly ReportedMember[] {
    return this.#members;
  }

  setMembers(members: readonly ReportedMember[]): void {
    if (members.length === 0 || members.length > maxReportedMembers) return;
    this.#members = members;
    this.#all = [...new Set([...this.configured, ...members.map((member) => member.endpoint)])];
    for (const endpoint of this.#lastResults.keys()) {
      if (!this.#all.includes(endpoint)) this.#lastResults.delete(endpoint);
    }
  }

  endpointOf(nodeId: string): string | undefined {
    return this.#members.find((member) => member.id === nodeId)?.endpoint;
  }

  record(endpoint: string, message: string, refusal?: ConnectionRefusedError): void {
    if (this.#all.includes(endpoint)) this.#lastResults.set(endpoint, { message, refusal });
  }

  /** Set if every endpoint rejected this client permanently, or if a majority rejected the client's token or user. */
  get refusalCode(): "UNAUTHENTICATED" | "PROTOCOL_MISMATCH" | undefined {
    if (this.#all.length === 0) return undefined;
    const errors = this.#all.map((endpoint) => this.#lastResults.get(endpoint)?.refusal);
    // A majority is enough. Users and tokens are replicated, so a node that is unreachable now would reject this client
    // too.
    const unauthenticated = errors.filter((error) => error?.refusal.code === "UNAUTHENTICATED").length;
    if (errors.includes(undefined) && 2 * unauthenticated <= errors.length) return undefined;
    return errors.some((error) => error?.code === "UNAUTHENTICATED")
      ? "UNAUTHENTICATED"
      : "PROTOCOL_MISMATCH";
  }

  /** Returns a one-line summary of the last result from each endpoint. */
  report(): string {
    const parts = this.#all.map((endpoint) => {
      const note = this.#lastResults.get(endpoint);
      return `${endpoint}: ${note === undefined ? "not tried" : formatResult(note.message, endpoint)}`;
    });
    return parts.join("; ");
  }
}

/** Collapses a message to one line, and removes a leading `endpoint` and a trailing period. */
function formatResult(message: string, endpoint: string): string {
  const line = message.replace(/\s+/g, " ").replace(/[ .]+$/, "");
  const prefix = [`${endpoint} `, `${endpoint}: `].find((each) => line.startsWith(each));
  return line.slice(prefix?.length);
}
