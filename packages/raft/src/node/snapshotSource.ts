import type { ChunkLoad, Event, MemberId, SnapshotProgress } from "../core/index.ts";
import type { SnapshotStore } from "../ports/index.ts";

export interface SenderPorts {
  readonly snapshots: SnapshotStore;
  push(event: Event): void;
  failed(error: unknown): void;
}

export class SnapshotSender {
  readonly #ports: SenderPorts;
  readonly #retained = new Map<MemberId, () => void>();

  constructor(ports: SenderPorts) {
    this.#ports = ports;
  }

  progressed({ kind, peer, header }: SnapshotProgress): void {
    this.#retained.get(peer)?.();
    if (kind === "started") this.#retained.set(peer, this.#ports.snapshots.retain(header));
    else this.#retained.delete(peer);
  }

  /** Reads a chunk for a peer. If the read fails, the core requests a new snapshot. */
  load(load: ChunkLoad): void {
    const { header, offset, bytes } = load;
    this.#ports.snapshots.read(header, offset, bytes).then(
      (data) => this.#ports.push({ kind: "chunkLoaded", load, data }),
      (error: unknown) => {
        this.#ports.failed(error);
        this.#ports.push({ kind: "chunkLoaded", load, data: undefined });
      },
    );
  }

  stop(): void {
    for (const release of this.#retained.values()) release();
    this.#retained.clear();
  }
}
