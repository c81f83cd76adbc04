/**
 * A callback-based version of the node's snapshot coordinator. Each step waits for the simulated disk, so the
 * process can crash between any two steps.
 */
import {
  type ChunkLoad,
  configurationAt,
  type Effects,
  type Event,
  type Index,
  type RaftState,
  type ReceivedChunk,
  type SnapshotHeader,
  termAt,
} from "@quorate/raft";
import type { ListMachine } from "../cluster/listMachine.ts";
import type { Checks } from "../invariants/checks.ts";
import { installDurable, installStarted } from "../invariants/disk.ts";
import type { MemberHistory } from "../invariants/history.ts";
import type { CoreDirectory } from "./directory.ts";
import { checksumOf } from "./directory.ts";

export interface CoreSnapshotPorts {
  readonly state: RaftState;
  readonly machine: ListMachine;
  readonly directory: CoreDirectory;
  readonly checks: Checks;
  readonly member: MemberHistory;
  /** The number of applied entries between snapshots. */
  readonly everyEntries: number;
  /** Calls `run` after the disk latency, unless the process has ended. */
  whenDiskDone(run: () => void): void;
  take(event: Event): void;
  /** Stops applying entries until `resume` is called. */
  hold(): void;
  resume(header: SnapshotHeader): void;
}

type Performed = "chunkLoads" | "chunks" | "install" | "compactTo" | "snapshots" | "snapshotWanted";

/**
 * The maximum number of queued chunks, as in a real node. The leader sends one chunk at a time, but the network can
 * duplicate that chunk.
 */
const maxWaiting = 4;

export class CoreSnapshotCoordinator {
  private readonly ports: CoreSnapshotPorts;
  private takenIndex: number;
  private isTaking = false;
  private isWanted = false;
  /** Received chunks that are not yet on disk. */
  private readonly chunks: ReceivedChunk[] = [];
  private isStoring = false;

  constructor(ports: CoreSnapshotPorts) {
    this.ports = ports;
    this.takenIndex = ports.state.snapshots.newest?.lastIncluded.index ?? 0;
  }

  perform(effects: Pick<Effects, Performed>): void {
    const { chunkLoads, chunks, install, compactTo } = effects;
    for (const load of chunkLoads) this.load(load);
    for (const chunk of chunks) this.store(chunk);
    if (install !== undefined) this.install(install);
    if (compactTo !== undefined) this.compact(compactTo);
    if (effects.snapshotWanted) this.isWanted = true;
  }

  private load(load: ChunkLoad): void {
    const { directory, take, whenDiskDone } = this.ports;
    const { header, offset, bytes } = load;
    whenDiskDone(() => {
      take({ kind: "chunkLoaded", load, data: directory.snapshots.read(header, offset, bytes) });
    });
  }

  private compact(upTo: Index): void {
    const { directory, whenDiskDone } = this.ports;
    whenDiskDone(() => directory.compact(upTo));
  }

  /** Stores chunks sequentially, so that a chunk of an older snapshot never overwrites a newer snapshot. */
  private store(chunk: ReceivedChunk): void {
    if (this.chunks.length >= maxWaiting) return;
    this.chunks.push(chunk);
    if (!this.isStoring) this.storeNext();
  }

  private storeNext(): void {
    const chunk = this.chunks.shift();
    this.isStoring = chunk !== undefined;
    if (chunk === undefined) return;
    this.ports.whenDiskDone(() => {
      this.stored(chunk);
      this.storeNext();
    });
  }

  private stored(chunk: ReceivedChunk): void {
    const { directory, checks, take } = this.ports;
    const { header, offset, data } = chunk.message;
    const here = directory.snapshots.receive(header, offset, data);
    if (here < header.bytes) take({ kind: "chunkStored", chunk, offset: here });
    else if (directory.snapshots.isIntact(header)) {
      take({ kind: "chunkStored", chunk, offset: here });
      take({ kind: "snapshotReceived", header });
    } else {
      checks.history.probe("snapshot found damaged by its receiver");
      take({ kind: "chunkStored", chunk, offset: 0 });
    }
  }

  /** Installs the snapshot in the log, the state machine and the core, in that order. */
  private install(header: SnapshotHeader): void {
    const { directory, checks, member, machine, whenDiskDone, take, hold, resume } = this.ports;
    hold();
    installStarted(checks.history, member, header);
    directory.beginInstall(header);
    whenDiskDone(() => {
      directory.finishInstall();
      installDurable(checks.history, member);
      whenDiskDone(() => {
        restoreFrom(machine, directory, header);
        checks.snapshots.restored(member, header, machine.digest());
        this.takenIndex = header.lastIncluded.index;
        resume(header);
        take({ kind: "snapshotInstalled", header });
      });
    });
  }

  turnEnded(appliedIndex: Index): void {
    const entries = appliedIndex - this.takenIndex;
    const isDue = entries >= this.ports.everyEntries || (this.isWanted && entries > 0);
    if (isDue && !this.isTaking) this.begin(appliedIndex);
  }

  private begin(index: Index): void {
    const { state, machine, whenDiskDone } = this.ports;
    const term = termAt(state.log, index);
    if (term === undefined || machine.appliedIndex !== index) return;
    this.isTaking = true;
    const configuration = configurationAt(state.log, index);
    this.ports.checks.snapshots.viewed(this.ports.member, machine.digest());
    const content = machine.content();
    const checksum = checksumOf(content);
    const chain = (this.ports.checks.history.committed[index - 1]?.hash ?? 0) >>> 0;
    const header = { lastIncluded: { index, term }, chain, configuration, bytes: content.length, checksum };
    whenDiskDone(() => this.finish(header, content));
  }

  /**
   * Stores the snapshot once the entries that it covers are durable. A follower can apply entries before they are
   * durable, but a snapshot must not be ahead of the durable log.
   */
  private finish(header: SnapshotHeader, content: Uint8Array): void {
    const { state, directory, checks, member, take, whenDiskDone } = this.ports;
    const { index } = header.lastIncluded;
    if (state.disk.durableIndex < index) {
      checks.history.probe("snapshot waited for its log");
      whenDiskDone(() => this.finish(header, content));
      return;
    }
    this.isTaking = false;
    if (index <= this.takenIndex || state.snapshots.incoming?.phase === "installing") return;
    this.takenIndex = index;
    this.isWanted = false;
    checks.snapshots.taken(member, header);
    directory.snapshots.keep({ header, content });
    take({ kind: "snapshotTaken", header, compactableTo: directory.snapshots.compactableTo });
  }
}

export function restoreFrom(machine: ListMachine, directory: CoreDirectory, header: SnapshotHeader): void {
  const content = directory.snapshots.read(header, 0, header.bytes);
  if (content === undefined)
    throw new Error(`The snapshot at index ${header.lastIncluded.index} no longer exists`);
  const restoration = machine.restore();
  restoration.add(content);
  restoration.finish();
}
