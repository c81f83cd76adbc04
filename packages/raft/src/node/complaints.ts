import type { Refusal, Standing } from "../ports/index.ts";

const maxComplaints = 16;

export class Complaints {
  #entries: readonly { readonly message: string; readonly peer: string | undefined }[] = [];
  readonly #tell: (sentence: string) => void;

  constructor(tell: (sentence: string) => void) {
    this.#tell = tell;
  }

  /** Newest last. */
  get sentences(): readonly string[] {
    return this.#entries.map(({ message }) => message);
  }

  /** `peer` is the id of the node that the warning is about, if any. */
  add(message: string | undefined, peer?: string): void {
    if (message === undefined || this.#entries.at(-1)?.message === message) return;
    const others = this.#entries.filter((entry) => entry.message !== message);
    this.#entries = [...others, { message, peer }].slice(-maxComplaints);
    this.#tell(message);
  }

  /** Removes the warnings about a peer. */
  clear(peer: string): void {
    this.#entries = this.#entries.filter((entry) => entry.peer !== peer);
  }
}

/** Returns true if the refusal is temporary and needs no warning. */
export function isPassing({ code }: Refusal): boolean {
  return code === "STARTING" || code === "CLOSING";
}

/** Returns a warning if the data directory has lost data. */
export function complaintOf(standing: Standing): string | undefined {
  switch (standing.kind) {
    case "unborn":
      return undefined;
    case "lost":
      return (
        "This node lost its cluster metadata and is recovering. It cannot vote until a member sends the metadata " + `and its log reaches entry ${standing.floor.lastIndex}.`
      );
    case "born": {
      const { floor } = standing.restored;
      if (floor === undefined) return undefined;
      return (
        "This node lost acknowledged log entries and is recovering. It cannot vote until its log reaches " + `entry ${floor.lastIndex}. Recovery is automatic if the other members have a quorum.`
      );
    }
  }
}
