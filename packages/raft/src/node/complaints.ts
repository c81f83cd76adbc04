import type { Lifecycle, Refusal } from "../ports/index.ts";

const maxWarnings = 16;

export class Warnings {
  #entries: readonly { readonly message: string; readonly peer: string | undefined }[] = [];
  readonly #log: (message: string) => void;

  constructor(log: (message: string) => void) {
    this.#log = log;
  }

  /** Newest last. */
  get messages(): readonly string[] {
    return this.#entries.map(({ message }) => message);
  }

  /** `peer` is the id of the node that the warning is about, if any. */
  add(message: string | undefined, peer?: string): void {
    if (message === undefined || this.#entries.at(-1)?.message === message) return;
    const others = this.#entries.filter((entry) => entry.message !== message);
    this.#entries = [...others, { message, peer }].slice(-maxWarnings);
    this.#log(message);
  }

  /** Removes the warnings about a peer. */
  clear(peer: string): void {
    this.#entries = this.#entries.filter((entry) => entry.peer !== peer);
  }
}

/** Returns true if the refusal is temporary and needs no warning. */
export function isTransient({ code }: Refusal): boolean {
  return code === "STARTING" || code === "CLOSING";
}

/** Returns a warning if the data directory has lost data. */
export function dataLossWarning(lifecycle: Lifecycle): string | undefined {
  switch (lifecycle.kind) {
    case "uninitialized":
      return undefined;
    case "metadataLost":
      return (
        "This node lost its cluster metadata and is recovering. It cannot vote until a member sends the metadata " +
        `and its log reaches entry ${lifecycle.recoveryTarget.lastIndex}.`
      );
    case "initialized": {
      const { recoveryTarget } = lifecycle.restored;
      if (recoveryTarget === undefined) return undefined;
      return (
        "This node lost acknowledged log entries and is recovering. It cannot vote until its log reaches " +
        `entry ${recoveryTarget.lastIndex}. Recovery is automatic if the other members have a quorum.`
      );
    }
  }
}
