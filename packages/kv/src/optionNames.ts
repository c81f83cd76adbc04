import { checkOptionsIn, clientOptions, type OptionsByCall } from "@quorate/client/internal";
import { type OptionNames, rejectUnknownOptions, type TransferOptions } from "@quorate/raft";
import type { JoinOptions, SnapshotOptions } from "./joinOptions.ts";

const join: OptionNames<JoinOptions> = {
  id: true,
  peers: true,
  seeds: true,
  learner: true,
  listen: true,
  advertise: true,
  dataDir: true,
  memory: true,
  secret: true,
  tls: true,
  insecure: true,
  allowedHosts: true,
  signal: true,
  logger: true,
  heartbeatMs: true,
  electionTimeoutMs: true,
  priority: true,
  minRevision: true,
  diskStallMs: true,
  snapshots: true,
  requestTimeoutMs: true,
  sessionTtlMs: true,
  network: true,
  clock: true,
  random: true,
};
const snapshots: OptionNames<SnapshotOptions> = {
  everyEntries: true,
  everyBytes: true,
  trailingEntries: true,
  maxBytesPerSecond: true,
};
const electionTimeoutMs: OptionNames<NonNullable<JoinOptions["electionTimeoutMs"]>> = {
  min: true,
  max: true,
};
const transfer: OptionNames<TransferOptions> = { target: true, signal: true };

export const nodeOptions: OptionsByCall = { join, "node.transferLeadership": transfer };
/** The nested options of `join()`. */
const nestedOptions: Readonly<Record<"snapshots" | "electionTimeoutMs", OptionsByCall[string]>> = {
  snapshots,
  electionTimeoutMs,
};

/** Returns the options unchanged. Throws `INVALID_OPTIONS` if `call` does not accept one of them. */
export function checkNodeOptions<Options>(call: string, given: Options): Options {
  return checkOptionsIn({ ...nodeOptions, ...clientOptions }, call, given);
}

export function checkNestedOptions<Options>(
  option: "snapshots" | "electionTimeoutMs",
  given: Options,
): Options {
  rejectUnknownOptions(given, { call: `${option} of join()`, names: nestedOptions[option] });
  return given;
}
