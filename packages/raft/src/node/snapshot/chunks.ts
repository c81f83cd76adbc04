/**
 * File I/O for snapshot uploads and downloads.
 *
 * The follower writes each chunk straight to the file and responds with the next offset that it needs.
 * Out-of-order chunks are ignored. If a chunk cannot be stored, there is no response, and the leader retries
 * with back-off.
 */

import { QuorateError } from "@quorate/base";
import type {
  ChunkLoad,
  Event,
  MemberId,
  ReceivedChunk,
  SnapshotHeader,
  SnapshotProgress,
} from "../../core/index.ts";
import { type SnapshotReceiver, type SnapshotStore, sameSnapshot } from "../../ports/index.ts";
import type { DiskMonitor } from "../diskSpace.ts";

export interface DownloadPorts {
  readonly disk?: DiskMonitor | undefined;
  readonly snapshots: SnapshotStore;
  push(event: Event): void;
  failed(error: unknown): void;
}

/** The maximum number of queued chunks. The leader sends one chunk at a time, but the network may duplicate chunks. */
const maxWaiting = 4;

export class SnapshotDownload {
  readonly #ports: DownloadPorts;
  #receiver: SnapshotReceiver | undefined;
  /** A complete, verified snapshot that is not installed yet. */
  #complete: SnapshotHeader | undefined;
  #waiting: ReceivedChunk[] = [];
  #isBusy = false;
  #isStopped = false;

  constructor(ports: DownloadPorts) {
    this.#ports = ports;
  }

  take(chunk: ReceivedChunk): void {
    if (this.#waiting.length >= maxWaiting) return;
    this.#waiting.push(chunk);
    if (!this.#isBusy) void this.#work();
  }

  /** Called when the snapshot is being installed or is no longer needed. */
  forget(): void {
    this.#complete = undefined;
    this.#receiver = undefined;
  }

  stop(): void {
    this.#isStopped = true;
    this.#waiting = [];
  }

  async #work(): Promise<void> {
    this.#isBusy = true;
    for (let chunk = this.#waiting.shift(); chunk !== undefined; chunk = this.#waiting.shift()) {
      try {
        const offset = await this.#store(chunk);
        if (this.#isStopped) return;
        this.#ports.push({ kind: "chunkStored", chunk, offset });
        const { header } = chunk.message;
        if (this.#complete === header) this.#ports.push({ kind: "snapshotReceived", header });
      } catch (error) {
        this.#receiver = undefined;
        if (this.#isStopped) return;
        this.#ports.failed(error);
      }
    }
    this.#isBusy = false;
  }

  /** Resolves with the number of bytes stored so far. */
  async #store({ message }: ReceivedChunk): Promise<number> {
    const { header, offset, data } = message;
    if (this.#complete !== undefined && sameSnapshot(this.#complete, header)) {
      this.#complete = header;
      return header.bytes;
    }
    this.#complete = undefined;
    if (this.#receiver === undefined || !sameSnapshot(this.#receiver.header, header)) {
      this.#receiver = await this.#ports.snapshots.receive(header);
    }
    const receiver = this.#receiver;
    const fits = offset === receiver.offset && offset + data.length <= header.bytes;
    if (fits && data.length > 0) await this.#write(receiver, data);
    if (receiver.offset < header.bytes) return receiver.offset;
    try {
      await receiver.finish();
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== "SNAPSHOT_CORRUPT") throw error;
      this.#receiver = undefined;
      this.#ports.failed(error);
      return 0;
    }
    this.#receiver = undefined;
    this.#complete = header;
    return header.bytes;
  }

  /** Discards the partial snapshot after a failure, because the log may need the space. */
  async #write(receiver: SnapshotReceiver, data: Uint8Array): Promise<void> {
    const { disk } = this.#ports;
    try {
      disk?.assertRoom(receiver.header.bytes - receiver.offset);
      await receiver.write(receiver.offset, data);
      disk?.wrote(data.length);
    } catch (error) {
      await receiver.abort();
      throw error;
    }
  }
}

export interface SenderPorts {
  readonly snapshots: SnapshotStore;
  push(event: Event): void;
  failed(error: unknown): void;
}

/** Reads chunks for followers, and retains each snapshot while it is being sent. */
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
