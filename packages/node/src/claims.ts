/**
 * Rejects a second `join()` for the directory or address of a node that this thread runs. Waiting for that node would
 * be in vain, and the usual cause is a module that was evaluated twice. The directory lock is what protects the data.
 */
import { realpathSync } from "node:fs";
import { resolve } from "node:path";
import { QuorateError } from "@quorate/base";
import { onClose, processWide } from "@quorate/client/internal";
import type { NodeCluster } from "./assembleNode.ts";

interface Claim {
  readonly directory: string | undefined;
  readonly address: string | undefined;
}

const advice =
  "If a module is evaluated more than once, as in Next.js or after a hot reload, " +
  'use shared("main", join, options) from quorate to start only one node.';

/** Calls `start`. The claim lasts until the start fails, the node stops, or the application starts to close it. */
export async function withClaim(
  dataDir: string | undefined,
  listen: string | undefined,
  start: () => Promise<NodeCluster>,
): Promise<NodeCluster> {
  const claims = processWide("claims", () => new Set<Claim>());
  const directory = dataDir && resolve(dataDir);
  const address = listen && !listen.endsWith(":0") ? listen : undefined;
  for (const other of claims) {
    if (directory && other.directory && realPath(directory) === realPath(other.directory)) {
      throw new QuorateError("IN_USE", `This process already has ${directory} open. ${advice}`);
    }
    if (address && address === other.address) {
      throw new QuorateError("IN_USE", `This process already listens at ${address}. ${advice}`);
    }
  }
  const claim = { directory, address };
  const release = (): void => void claims.delete(claim);
  claims.add(claim);
  try {
    const cluster = await start();
    onClose(cluster, release);
    cluster.node.closed.then(release, release);
    return cluster;
  } catch (error) {
    release();
    throw error;
  }
}

function realPath(directory: string): string {
  try {
    return realpathSync(directory);
  } catch {
    // The directory does not exist yet, or the start reports why it cannot be opened.
    return directory;
  }
}
