/**
 * Liveness deadlines are multiples of the longest election timeout, plus time to reconnect. An election
 * splits with a probability of at most 1/4, so ten in a row fail in fewer than one in a million runs.
 */
import type { FaultySimulation } from "../simulation.ts";

/** The reconnect backoff is up to one second, or a few seconds after a refusal. */
const linksMs = 8_000;
const defaultElectionTimeoutMaxMs = 300;
const defaultHeartbeatMs = 50;

/** Returns the longest election timeout of any running node. */
export function electionTimeoutMaxMs({ cluster, profile }: FaultySimulation): number {
  const generated = profile.options.electionTimeoutMaxMs ?? defaultElectionTimeoutMaxMs;
  return cluster.hosts.reduce(
    (longest, host) => Math.max(longest, host.member?.state?.options.electionTimeoutMaxMs ?? 0),
    generated,
  );
}

export function heartbeatMs({ profile }: FaultySimulation): number {
  return profile.options.heartbeatMs ?? defaultHeartbeatMs;
}

/** Returns `timeouts` times the longest election timeout. */
export function timeoutsMs(simulation: FaultySimulation, timeouts: number): number {
  return timeouts * electionTimeoutMaxMs(simulation);
}

/** Like `timeoutsMs`, plus time to reconnect. */
export function boundMs(simulation: FaultySimulation, timeouts: number): number {
  return timeoutsMs(simulation, timeouts) + linksMs;
}
