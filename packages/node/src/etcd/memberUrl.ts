/** Updates this node's URL in the etcd member list. This module does not load the etcd package. */

import type { Cancel, Clock, Logger } from "@quorate/base";
import type { Command, CommandResult } from "@quorate/protocol";
import { nodeIdOf } from "@quorate/raft";
import type { AssembledNode } from "../assembleNode.ts";
import type { NodeParts } from "../lifecycle.ts";

interface UrlPorts {
  readonly clock: Clock;
  readonly logger: Logger;
}

const retryMs = 100;

/**
 * Records the URL in the store once this node is a member. If the store is still at revision 0, recording the URL also
 * raises the revision to 1. If `url` is empty, removes the recorded URL.
 */
export function publishUrl(
  { raft, host }: NodeParts,
  { clock, logger }: UrlPorts,
  url: string,
  execute: (command: Command) => Promise<CommandResult>,
): Cancel {
  const node = nodeIdOf(raft.member);
  let isStopped = false;
  const attempt = async (): Promise<void> => {
    try {
      if (raft.status().leader !== undefined) {
        await raft.readIndex();
        if (isStopped || (host.store.etcdUrls.get(node) ?? "") === url) return;
        const { kind } = await execute({ kind: "publishEtcdUrl", node, url });
        if (kind !== "done") logger.warn({ result: kind, url }, "Cannot update the etcd member list.");
        return;
      }
    } catch (error) {
      logger.debug({ err: error }, "Cannot update the etcd member list yet.");
    }
    if (!isStopped) clock.after(retryMs, () => void attempt());
  };
  void attempt();
  return () => {
    isStopped = true;
  };
}

/**
 * Removes this node's previously published URL when the node is restarted without the etcd port. The local store may
 * not contain the URL until the node has caught up with the log, so this function checks again whenever an entry is
 * applied or a snapshot is restored.
 */
export function withdrawUrl({ local }: AssembledNode, parts: NodeParts, ports: UrlPorts): void {
  const { raft, host } = parts;
  const node = nodeIdOf(raft.member);
  const closed = raft.closed.catch(() => {});
  const execute = (command: Command): Promise<CommandResult> => {
    const client = local.clientFor({ kind: "peer" });
    void closed.then(() => client.close());
    return client.raw.execute(command).finally(() => client.close());
  };
  let isStarted = false;
  const check = (): void => {
    if (isStarted || !host.store.etcdUrls.has(node)) return;
    isStarted = true;
    ports.clock.defer(() => {
      const cancel = publishUrl(parts, ports, "", execute);
      void closed.then(cancel);
    });
  };
  host.observe({ applied: check, restored: check });
  check();
}
