/**
 * The known endpoints, with the last result from each for use in error messages.
 *
 * Configured endpoints are permanent. Discovered endpoints are replaced by the latest member list, so the set
 * stays bounded.
 */
import { maxReportedMembers, type ReportedMember } from "./protocol/index.ts";

interface Note {
  readonly sentence: string;
  /** True if the node rejected this client permanently. */
  readonly isRefusal: boolean;
}

export class EndpointBook {
  readonly configured: readonly string[];
  #members: readonly ReportedMember[] = [];
  #all: readonly string[];
  readonly #notes: Map<string, Note> = new Map();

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

  learn(members: readonly ReportedMember[]): void {
    if (members.length === 0 || members.length > maxReportedMembers) return;
    this.#members = members;
    this.#all = [...new Set([...this.configured, ...members.map((member) => member.endpoint)])];
    for (const endpoint of this.#notes.keys()) {
      if (!this.#all.includes(endpoint)) this.#notes.delete(endpoint);
    }
  }

  endpointOf(nodeId: string): string | undefined {
    return this.#members.find((member) => member.id === nodeId)?.endpoint;
  }

  note(endpoint: string, sentence: string, isRefusal: boolean = false): void {
    if (this.#all.includes(endpoint)) this.#notes.set(endpoint, { sentence, isRefusal });
  }

  /** True if every endpoint rejected this client permanently. */
  get isHopeless(): boolean {
    return this.#all.every((endpoint) => this.#notes.get(endpoint)?.isRefusal === true);
  }

  /** Returns a one-line summary of the last result from each endpoint. */
  report(): string {
    const parts = this.#all.map((endpoint) => {
      const note = this.#notes.get(endpoint);
      return `${endpoint}: ${note === undefined ? "not tried" : clauseOf(note.sentence, endpoint)}`;
    });
    return parts.join("; ");
  }
}

/** Collapses a message to one line, and strips a leading endpoint and the final period. */
function clauseOf(sentence: string, endpoint: string): string {
  const line = sentence.replace(/\s+/g, " ").replace(/[ .]+$/, "");
  return line.startsWith(`${endpoint} `) ? line.slice(endpoint.length + 1) : line;
}
