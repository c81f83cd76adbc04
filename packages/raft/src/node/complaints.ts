/** Sentences about what keeps a node from taking part, for its status and its log: the newest few, each once. */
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

/** Of a moment: nothing that anybody should look at. */
export function isPassing({ code }: Refusal): boolean {
  return code === "STARTING" || code === "CLOSING";
}

/** What is wrong with a directory that was opened, if anything is. */
export function complaintOf(standing: Standing): string | undefined {
  switch (standing.kind) {
    case "unborn":
      return undefined;
    case "lost":
      return (
        "The record of this node's membership is gone from its log. It stays mute until a member tells it its " +
        `cluster again and its log is back at entry ${standing.floor.lastIndex}.`
      );
    case "born": {
      const { floor } = standing.restored;
      if (floor === undefined) return undefined;
      return (
        "Entries that this node had acknowledged are gone from its log. It stays mute until the leader has brought " +
        `it back to entry ${floor.lastIndex}; it needs no help for that as long as a majority of the others is up.`
      );
    }
  }
}
