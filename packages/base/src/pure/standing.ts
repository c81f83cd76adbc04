/** The position of each standing is its number in the client protocol. */
export const standings = [
  "bootstrapping",
  "joining",
  "client",
  "added",
  "recovering",
  "starting",
  "unconfirmed",
  "learner",
  "voter",
  "removed",
  "rejoining",
  "stopping",
  "closed",
] as const;

/**
 * A node's place in its cluster.
 *
 * - `bootstrapping`: the node has no data, knows no cluster, and may create one with its peers.
 * - `joining`: the node has no data, and waits for an existing cluster to add it.
 * - `client`: the cluster has enough members, so the node holds no data.
 * - `added`: the cluster has added the node, but no member has contacted it yet.
 * - `recovering`: the node lost its cluster metadata, and waits for a member to send it.
 * - `starting`: the node is loading its data.
 * - `unconfirmed`: the node's log does not list the node. It is still catching up, or it was removed.
 * - `learner`, `voter`: the node's log lists the node in this role.
 * - `removed`: the members have confirmed the node's removal, and the node is about to stop.
 * - `rejoining`: like `removed`, but the node is about to archive its data and join again.
 * - `stopping`: the node is handing over its leadership and its vote, or is leaving.
 * - `closed`: the node has stopped.
 */
export type Standing = (typeof standings)[number];
