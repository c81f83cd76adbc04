/** Disk nemeses. All except bit flips work through diskShim.c, which needs a C compiler but neither root nor mounts. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { constants } from "node:os";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { poll } from "../runner/recorder.ts";
import { isInstalled, repository } from "../runner/sandbox.ts";
import type { TestNode } from "../runner/testCluster.ts";
import { addMember } from "./membership.ts";
import { type FaultContext, idsOf, type Nemesis, select, selectOne, type Target } from "./nemesis.ts";

const storageFaultExit = 70;
const foreverMs = 3_600_000;

const shim: Omit<Nemesis, "inject"> = {
  scope: "nodes",
  missing: () =>
    process.platform === "linux" && isInstalled("cc")
      ? undefined
      : "Linux and a C compiler (Debian: gcc, libc6-dev)",
  async prepare({ sandbox, cluster }) {
    const library = join(sandbox.directory, "diskShim.so");
    const source = join(repository, "jepsen-lite/src/nemeses/diskShim.c");
    await sandbox.execute(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"]);
    mkdirSync(join(sandbox.directory, "journal"));
    for (const node of cluster.nodes) {
      Object.assign(node.environment, {
        LD_PRELOAD: library,
        JEPSEN_FAULT: `${node.address.dataDir}.fault`,
        JEPSEN_JOURNAL: join(sandbox.directory, "journal"),
        // io_uring would bypass the shim.
        UV_USE_IO_URING: "0",
      });
    }
  },
};

function startFault(node: TestNode, { syncError = 0, writeError = 0, delayMs = 0 }) {
  const path = node.environment.JEPSEN_FAULT as string;
  const header = `${syncError} ${writeError} ${delayMs}\n`;
  writeFileSync(path, header);
  return { affectedCalls: () => statSync(path).size - header.length, end: () => rmSync(path) };
}

/** EIO fails syncs, and ENOSPC fails writes. The node must stop, and must start again when the fault has ended. */
export function diskError(code: "EIO" | "ENOSPC"): Nemesis {
  return {
    ...shim,
    async inject(context) {
      const node = selectOne(context);
      node.child.expectedExits.add(storageFaultExit);
      const fault = startFault(node, {
        [code === "EIO" ? "syncError" : "writeError"]: constants.errno[code],
      });
      const stopped = await poll(context.options.recoveryBound * 1_000, () => !node.child.running);
      const calls = fault.affectedCalls();
      if (!stopped) throw new Error(`Node ${node.id} kept running after ${calls} calls failed with ${code}.`);
      await sleep(context.durationMs / 2);
      fault.end();
      node.start();
      return {
        targets: [node.id],
        effect: calls > 0 && `exited with code ${storageFaultExit} after ${code}`,
      };
    },
  };
}

export function diskDelay(kind: "slow" | "hung"): Nemesis {
  return {
    ...shim,
    async inject(context) {
      const nodes = kind === "slow" ? select(context, "majority") : [selectOne(context)];
      const delayMs = kind === "slow" ? context.random.between(30, 300) : 2 * context.durationMs;
      const faults = nodes.map((node) => startFault(node, { delayMs }));
      await sleep(Math.max(delayMs, context.durationMs));
      const calls = faults.reduce((sum, fault) => sum + fault.affectedCalls(), 0);
      for (const fault of faults) fault.end();
      return { targets: idsOf(nodes), effect: calls > 0 && `syncs delayed by up to ${delayMs} ms: ${calls}` };
    },
  };
}

export function powerLoss(target: Target): Nemesis {
  return {
    ...shim,
    async inject(context) {
      const nodes = select(context, target);
      // A random power cut would rarely interrupt a sync, so stall the disks first.
      const faults = nodes.map((node) => startFault(node, { delayMs: foreverMs }));
      await poll(500, () => faults.every((fault) => fault.affectedCalls() > 0));
      await Promise.all(nodes.map((node) => node.child.stop()));
      for (const fault of faults) fault.end();
      const bytes = nodes.flatMap(dataFiles).reduce((sum, path) => sum + dropUnsynced(context, path), 0);
      await sleep(context.durationMs / 2);
      for (const node of nodes) node.start();
      return { targets: idsOf(nodes), effect: bytes > 0 && `${bytes} unsynced bytes dropped` };
    },
  };
}

/** Returns the node's non-empty files, except its lock file, its `.gitignore` and LevelDB's diagnostic log. */
function dataFiles({ address }: TestNode): string[] {
  return readdirSync(address.dataDir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !/^(lock|\.gitignore|LOG|LOG\.old)$/.test(entry.name))
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((path) => statSync(path).size > 0)
    .sort();
}

/** Reverts a file to its last sync, sometimes with a torn write. Returns the number of bytes lost. */
function dropUnsynced({ sandbox, random }: FaultContext, path: string): number {
  const { ino, birthtimeNs } = statSync(path, { bigint: true });
  const journalPath = join(sandbox.directory, "journal", `${ino}-${birthtimeNs}`);
  const journal = existsSync(journalPath) ? readFileSync(journalPath) : Buffer.alloc(0);
  const numberAt = (offset: number): number => Number(journal.readBigInt64LE(offset));
  const content = readFileSync(path);
  const overwrites: { offset: number; old: Buffer }[] = [];
  for (let at = 8; at + 16 <= journal.length; at += 16 + numberAt(at + 8)) {
    overwrites.push({ offset: numberAt(at), old: journal.subarray(at + 16, at + 16 + numberAt(at + 8)) });
  }
  const [first] = overwrites;
  if (first !== undefined) {
    const tornAt = random.pick([0, random.below(64), random.below(first.old.length || 1)]);
    overwrites[0] = { offset: first.offset + tornAt, old: first.old.subarray(tornAt) };
  }
  const reverted = overwrites.reduceRight((sum, { offset, old }) => sum + old.copy(content, offset), 0);
  const synced = journal.length === 0 ? 0 : numberAt(0);
  const kept = content.subarray(0, synced + random.pick([0, random.below(64)]));
  const lost = reverted + content.length - kept.length;
  if (lost > 0) writeFileSync(path, kept);
  // What has survived this power failure is on the disk, so the next one must not revert it.
  if (overwrites.length > 0) writeFileSync(journalPath, journal.subarray(0, 8));
  return lost;
}

/** A corrupted node must either recover or exit with a storage fault. If it exits, it is wiped and joins again. */
export const bitFlips: Nemesis = {
  scope: "cluster",
  async inject(context) {
    const { random, options } = context;
    const nodes = select(context, "minority");
    await Promise.all(nodes.map((node) => node.child.stop()));
    const effects: string[] = [];
    for (const node of nodes) {
      // The identity file is excluded because a flip can turn it into the valid identity of another node.
      const paths = random.shuffled(dataFiles(node).filter((path) => !path.endsWith(".json"))).slice(0, 2);
      for (const path of paths) {
        const content = readFileSync(path);
        const at = random.below(content.length);
        content.writeUInt8(content.readUInt8(at) ^ (1 << random.below(8)), at);
        writeFileSync(path, content);
      }
      node.start();
      const { child } = node;
      child.expectedExits.add(storageFaultExit);
      await poll(options.recoveryBound * 1_000, async () => !child.running || (await node.status())?.ready);
      await sleep(context.durationMs / 2);
      child.expectedExits.delete(storageFaultExit);
      const outcome = child.running ? "restarted" : "refused to start and was replaced";
      if (!child.running) await addMember(context, node);
      effects.push(
        `${node.id} ${outcome} after bit flips in ${paths.map((path) => basename(path)).join(" and ")}`,
      );
    }
    return { targets: idsOf(nodes), effect: effects.join("; ") };
  },
};
