/** How much of a node is simulated: the full node, the Raft node without the store, or only the pure core. */
export const layers = ["store", "raft", "core"] as const;

export type Layer = (typeof layers)[number];
