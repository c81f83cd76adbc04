/**
 * The known endpoints, with the last result from each for use in error messages.
 *
 * Configured endpoints are permanent. Discovered endpoints are replaced by the latest member list, so the set
 * stays bounded.
 */
import { maxReportedMembers, type ReportedMember } from "./protocol/index.ts";

interface LastResult {
  readonly message: string;
  /** True if the node rejected this client permanently. */
  readonly isRefusal: boolean;
}

export class EndpointSet {
  readonly configured: readonly string[];
  #members: readonly ReportedMember[] = [];
  #all: readonly string[];
  readonly #lastResults: Map<string, LastResult> = new Map();

  constructor(configured: readonly string[]) {
    this.configured = configured;
    this.#all = configured;
  }

  /** Configured endpoints come first. */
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

  record(endpoint: string, message: string, isRefusal: boolean = false): void {
    if (this.#all.includes(endpoint)) this.#lastResults.set(endpoint, { message, isRefusal });
  }

  /** True if every endpoint rejected this client permanently. */
  get isRefusedByAll(): boolean {
    return this.#all.every((endpoint) => this.#lastResults.get(endpoint)?.isRefusal === true);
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

/** Collapses a message to one line, and strips a leading endpoint and the final period. */
function formatResult(message: string, endpoint: string): string {
  const line = message.replace(/\s+/g, " ").replace(/[ .]+$/, "");
  return line.startsWith(`${endpoint} `) ? line.slice(endpoint.length + 1) : line;
}
