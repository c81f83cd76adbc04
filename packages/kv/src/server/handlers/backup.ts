/**
 * Serves backups. Each backup in progress (an export) is a view of the store. The client downloads it part by part.
 *
 * A view keeps old data in memory, so only a few may exist at a time. A view is dropped if its download is idle. A
 * completely downloaded view is also dropped if a new backup would otherwise exceed the limit.
 */

import { type Cancel, type Clock, QuorateError } from "@quorate/base";
import { maxSnapshotPartBytes, type ResponseBody } from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import { revision, viewOf, writeBackup } from "../../machine/index.ts";
import type { MachineHost } from "../stateMachine.ts";
import { membershipReport } from "./members.ts";

export const maxExports = 4;
/** An export is dropped if no part is requested for this long. */
export const exportIdleMs = 60_000;

export interface ExportPorts {
  readonly node: Pick<RaftNode<unknown>, "status" | "member">;
  readonly host: MachineHost;
  readonly clock: Clock;
}

interface Export {
  readonly parts: Iterator<Uint8Array>;
  /** The index of the most recently sent part, or -1 if no part has been sent. */
  number: number;
  /** The most recently sent part, kept for retries. */
  part: Uint8Array;
  /** Whether the final, empty part was sent. The client may still request that part again. */
  isOver: boolean;
  cancelIdle: Cancel;
}

export class SnapshotExports {
  readonly #ports: ExportPorts;
  readonly #exports: Map<string, Export> = new Map();
  #taken = 0;

  constructor(ports: ExportPorts) {
    this.#ports = ports;
  }

  /** Starts an export of the current state. The caller must have waited for a read index. */
  take(): ResponseBody {
    if (this.#exports.size >= maxExports) this.#dropCompleted();
    if (this.#exports.size >= maxExports) {
      const message = `This node has reached its limit of ${maxExports} concurrent snapshot downloads. Try again later.`;
      throw new QuorateError("OVERLOADED", message, { retryable: true });
    }
    const { node, host } = this.#ports;
    host.runs.takeImages();
    const status = node.status();
    this.#taken += 1;
    const name = `${node.member}/${status.appliedIndex}/${this.#taken}`;
    const parts = piecesOf(writeBackup(viewOf(host.store)));
    const none = new Uint8Array(0);
    this.#exports.set(name, { parts, number: -1, part: none, isOver: false, cancelIdle: this.#idle(name) });
    const { pinnedVoters: voters = [], pinnedLearners: learners = [] } =
      status.configuration?.directives ?? {};
    return {
      kind: "snapshotTaken",
      snapshot: name,
      index: status.appliedIndex,
      term: status.term,
      revision: revision(host.store),
      membership: membershipReport(status),
      pinned: { voters, learners },
    };
  }

  part(name: string, number: number): ResponseBody {
    const found = this.#exports.get(name);
    if (found === undefined || number < found.number || number > found.number + 1) {
      const message =
        "The snapshot part is not available. The download expired or the node restarted. Take a new snapshot.";
      throw new QuorateError("INVALID_ARGUMENT", message);
    }
    found.cancelIdle();
    found.cancelIdle = this.#idle(name);
    if (number > found.number) {
      const next = found.parts.next();
      found.number = number;
      found.part = next.done === true ? new Uint8Array(0) : next.value;
      found.isOver = next.done === true;
    }
    return { kind: "snapshotPart", bytes: found.part };
  }

  /** Drops all exports. Later requests for their parts fail. */
  stop(): void {
    for (const name of [...this.#exports.keys()]) this.#drop(name);
  }

  #dropCompleted(): void {
    for (const [name, { isOver }] of [...this.#exports]) if (isOver) this.#drop(name);
  }

  #drop(name: string): void {
    this.#exports.get(name)?.cancelIdle();
    this.#exports.delete(name);
  }

  #idle(name: string): Cancel {
    return this.#ports.clock.after(exportIdleMs, () => this.#exports.delete(name));
  }
}

/** Never yields an empty part, because an empty part marks the end of the download. */
function* piecesOf(chunks: Iterable<Uint8Array>): Generator<Uint8Array, void> {
  for (const chunk of chunks) {
    for (let from = 0; from < chunk.length; from += maxSnapshotPartBytes) {
      yield chunk.subarray(from, from + maxSnapshotPartBytes);
    }
  }
}
