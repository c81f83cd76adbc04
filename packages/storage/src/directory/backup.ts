/**
 * A backup is a snapshot file outside a data directory. `quorate snapshot` saves, inspects and restores backups.
 * Backups have the same format as a node's own snapshots.
 */
import { randomUUID } from "node:crypto";
import { access } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { invalidArgument, QuorateError } from "@quorate/base";
import type { SnapshotHeader } from "@quorate/raft";
import {
  type DescribedSnapshot,
  isIntact,
  preamble,
  readTrailer,
  type Trailer,
} from "../snapshots/format.ts";
import { PartialFile } from "../snapshots/partialFile.ts";
import { DiskSnapshotFiles } from "./files.ts";

const readChunkBytes = 1_048_576;

/** The snapshot metadata that is known before the content is written. */
export type SnapshotMetadata = Omit<SnapshotHeader, "bytes" | "checksum"> & Omit<Trailer, "header">;

/** Writes `content` to `path` atomically and durably. Rejects with `INVALID_ARGUMENT` if the file exists. */
export async function writeSnapshotFile(
  path: string,
  metadata: SnapshotMetadata,
  content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  onProgress?: (bytes: number) => void,
): Promise<SnapshotHeader> {
  const name = basename(path);
  if (await exists(path)) throw invalidArgument(`${path} already exists. Choose another file name.`);
  const files = new DiskSnapshotFiles(dirname(resolve(path)));
  // Another user of the folder could plant a symbolic link at a predictable name.
  const file = await PartialFile.begin(files, `${name}.${randomUUID()}.partial`);
  try {
    for await (const chunk of content) {
      await file.append(chunk);
      onProgress?.(file.bytes);
    }
    const { membership, base, ...known } = metadata;
    const header: SnapshotHeader = { ...known, bytes: file.bytes, checksum: file.checksum };
    await file.commit({ header, membership, base }, name);
    return header;
  } catch (error) {
    await file.remove();
    throw error;
  } finally {
    await files.close();
  }
}

/**
 * Verifies the whole file and returns its metadata. Rejects with `INVALID_ARGUMENT` if the file does not
 * exist, and with `SNAPSHOT_CORRUPT` if it is corrupt or not a snapshot.
 */
export async function inspectSnapshotFile(path: string): Promise<DescribedSnapshot> {
  const name = basename(path);
  const files = new DiskSnapshotFiles(dirname(resolve(path)));
  const file = await files.find(name);
  if (file === undefined) throw invalidArgument(`The file ${join(dirname(path), name)} does not exist.`);
  const described = await readTrailer(files, file);
  if (described === undefined) {
    throw new QuorateError(
      "SNAPSHOT_CORRUPT",
      `${path} is not a snapshot, or its trailer is missing or corrupt.`,
    );
  }
  if (await isIntact(files, { header: described.header, name })) return described;
  throw new QuorateError(
    "SNAPSHOT_CORRUPT",
    `${path} is corrupt: its content does not match its checksum. Use another snapshot.`,
  );
}

/** Yields the content without verifying it. Call `inspectSnapshotFile` first. */
export async function* readSnapshotFile(path: string, { bytes }: SnapshotHeader): AsyncIterable<Uint8Array> {
  const files = new DiskSnapshotFiles(dirname(resolve(path)));
  for (let offset = 0; offset < bytes; offset += readChunkBytes) {
    const wanted = Math.min(readChunkBytes, bytes - offset);
    yield await files.read(basename(path), preamble.length + offset, wanted);
  }
}

async function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
