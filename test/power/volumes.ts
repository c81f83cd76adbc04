/**
 * Real file systems on disks that lose power together. Each is on a loop device, whose file is a `VolatileDisk` that
 * this process serves with FUSE. The loop device passes on a flush as an fsync of that file.
 *
 * Only other processes may use the volumes. If this process were killed while it waited for its own server, it could
 * never exit.
 */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { join } from "node:path";
import type { DeterministicRandom } from "@quorate/sim-cluster/random";
import { missingRequirement } from "../harness/real/requirements.ts";
import { type Files, firstInode, serveFiles } from "./fuse.ts";
import type { MountNamespace } from "./mountNamespace.ts";
import { VolatileDisk } from "./volatileDisk.ts";

export type FileSystem = "ext4" | "xfs" | "btrfs";

/** Btrfs cannot be mounted if its superblock of 4 KiB is torn. */
const sectorBytes: Readonly<Record<FileSystem, number>> = { ext4: 512, xfs: 512, btrfs: 4_096 };

/** Decides for each write and flush of a volume whether the power fails at that request. A flush has no bytes. */
export type Trigger = (id: string, bytes?: Buffer) => boolean;

/** Returns the reason to skip a test, or undefined if all requirements are met. */
export function missingForVolumes(fileSystem: FileSystem): string | undefined {
  const missing = missingRequirement(["unshare", "nsenter", "mount", `mkfs.${fileSystem}`], true);
  if (missing !== undefined) return missing;
  const device = ["/dev/fuse", "/dev/loop-control"].find((path) => !existsSync(path));
  if (device !== undefined) return `needs Linux with ${device}`;
  const isLoaded = readFileSync("/proc/filesystems", "utf8").includes(`\t${fileSystem}\n`);
  if (isLoaded || spawnSync("modprobe", ["--dry-run", fileSystem]).status === 0) return undefined;
  return `needs Linux with support for ${fileSystem}`;
}

export class Volumes implements Files {
  trigger: Trigger | undefined;
  readonly #namespace: MountNamespace;
  readonly #fileSystem: FileSystem;
  readonly #disks = new Map<number, { readonly id: string; readonly disk: VolatileDisk }>();
  #nextInode = firstInode;
  /** Answers the request at which the power failed. */
  #answer: (() => void) | undefined;

  private constructor(namespace: MountNamespace, fileSystem: FileSystem, device: FileHandle) {
    this.#namespace = namespace;
    this.#fileSystem = fileSystem;
    // The server ends with the namespace. If it fails, the unhandled rejection fails the run.
    void serveFiles(device, this).finally(() => device.close());
  }

  static async create(namespace: MountNamespace, fileSystem: FileSystem): Promise<Volumes> {
    const device = await open("/dev/fuse", "r+");
    const options = "X-mount.mkdir,fd=3,rootmode=40000,user_id=0,group_id=0";
    const target = join(namespace.directory, "disks");
    await namespace.run(
      ["mount", "--internal-only", "-t", "fuse", "-o", options, "disks", target],
      device.fd,
    );
    return new Volumes(namespace, fileSystem, device);
  }

  /** True from the cut until `release`. No disk answers a request in that time. */
  get isCut(): boolean {
    return this.#answer !== undefined;
  }

  pathOf(id: string): string {
    return join(this.#namespace.directory, id);
  }

  /** Replaces all volumes with empty ones. */
  async format(ids: readonly string[]): Promise<void> {
    await this.#unmountAll();
    for (const id of ids) {
      const file = this.#attach(id, new VolatileDisk());
      await this.#namespace.run([`mkfs.${this.#fileSystem}`, "-q", file]);
      await this.#mount(id, file);
    }
  }

  /** Answers requests again, because a killed process cannot exit while it waits for a disk. */
  release(): void {
    this.trigger = undefined;
    this.#answer?.();
    this.#answer = undefined;
  }

  /** Mounts what the cut has left. Returns true if a disk dropped or tore a write. */
  async restart(random: DeterministicRandom): Promise<boolean> {
    let hasDropped = false;
    for (const { id, disk } of await this.#unmountAll()) {
      if (disk.restart(random, sectorBytes[this.#fileSystem])) hasDropped = true;
      await this.#mount(id, this.#attach(id, disk));
    }
    return hasDropped;
  }

  contentOf(inode: number): Buffer | undefined {
    return this.#disks.get(inode)?.disk.content;
  }

  async write(inode: number, offset: number, bytes: Buffer): Promise<void> {
    const { id, disk } = this.#disks.get(inode)!;
    disk.write(offset, bytes);
    if (this.trigger?.(id, bytes)) await this.#cut();
  }

  async sync(inode: number): Promise<void> {
    const { id, disk } = this.#disks.get(inode)!;
    if (this.trigger?.(id)) await this.#cut();
    else disk.flush();
  }

  #cut(): Promise<void> {
    for (const { disk } of this.#disks.values()) disk.cut();
    return new Promise((resolve) => {
      this.#answer = resolve;
    });
  }

  /** Returns the path of a new file. For a file that it knows, mount could reuse a loop device and its cache. */
  #attach(id: string, disk: VolatileDisk): string {
    const inode = this.#nextInode++;
    this.#disks.set(inode, { id, disk });
    return join(this.pathOf("disks"), String(inode));
  }

  async #mount(id: string, file: string): Promise<void> {
    await this.#namespace.run([
      "mount",
      "-t",
      this.#fileSystem,
      "-o",
      "X-mount.mkdir,loop",
      file,
      this.pathOf(id),
    ]);
  }

  async #unmountAll() {
    const volumes = [...this.#disks.values()];
    for (const { id } of volumes) await this.#namespace.run(["umount", this.pathOf(id)]);
    this.#disks.clear();
    return volumes;
  }
}
