/**
 * The latency and failures of snapshot files. A full disk fails only the current write, so the node can
 * abandon the snapshot and retry.
 */
import type { SnapshotFiles } from "@quorate/raft";
import type { SimulatedProcess } from "../world/process.ts";
import type { Scheduler } from "../world/timeline.ts";
import type { SimulatedFolder } from "./folder.ts";

export interface FileBehaviour {
  delayMs(): number;
  readMs(): number;
  /** Returns the error for this write, if it fails. */
  failure(): Error | undefined;
}

export function simulatedSnapshotFiles(
  scheduler: Scheduler,
  process: SimulatedProcess,
  folder: SimulatedFolder,
  behaviour: FileBehaviour,
): SnapshotFiles {
  let closed = false;
  const after = <T>(delayMs: number, run: () => T): Promise<T> =>
    new Promise((resolve, reject) => {
      process.countInteraction();
      scheduler.schedule(delayMs, process, () => {
        try {
          if (closed) throw new Error("the snapshot files are closed");
          resolve(run());
        } catch (error) {
          reject(error);
        }
      });
    });
  const writing = (run: () => void): Promise<void> =>
    after(behaviour.delayMs(), () => {
      const failure = behaviour.failure();
      if (failure !== undefined) throw failure;
      run();
    });
  const reading = <T>(run: () => T): Promise<T> => after(behaviour.readMs(), run);
  return {
    list: () => after(0, () => folder.list()),
    create: (name) => writing(() => folder.create(name)),
    append(name, bytes) {
      // Copy the bytes, because the caller may reuse its buffer.
      const copy = new Uint8Array(bytes);
      return writing(() => folder.append(name, copy));
    },
    sync: (name) => writing(() => folder.sync(name)),
    rename: (from, to) => writing(() => folder.rename(from, to)),
    remove: (name) => writing(() => folder.remove(name)),
    syncNames: () => writing(() => folder.syncNames()),
    read: (name, offset, maxBytes) => reading(() => folder.read(name, offset, maxBytes)),
    close: () =>
      after(0, () => {
        closed = true;
      }),
  };
}
