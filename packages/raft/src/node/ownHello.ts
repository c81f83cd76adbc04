import type { MemberId } from "../core/index.ts";
import type { LogStore, PeerHello } from "../ports/index.ts";

export interface LocalHello {
  readonly self: MemberId;
  readonly log: LogStore;
  /** Generated at random when the node starts. */
  readonly runId: string;
  readonly address: string;
  readonly priority: number;
  readonly machine: number;
}

export function localHello({ self, log, runId, address, priority, machine }: LocalHello): PeerHello {
  const { lifecycle, bootCount, sequence } = log;
  const clusterId = lifecycle.kind === "initialized" ? lifecycle.bootstrap.clusterId : undefined;
  return { member: self, clusterId, runId, bootCount, sequence, address, priority, machine };
}
