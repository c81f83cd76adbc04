/**
 * Connects client commands to a cluster. By default, the client has no session, so the cluster cannot deduplicate its
 * writes. A write that gets no response is therefore not retried, and its outcome is reported as unknown.
 */

import { type ClientCluster, withClientVariables } from "@quorate/client/internal";
import type { CredentialOptions, TokenOptions } from "@quorate/transport";
import type { Run } from "../commandSpec.ts";
import { quorateError } from "../errors.ts";
import { type InheritedLease, inheritedLeases } from "../lease/inherited.ts";
import type { ParsedOptions } from "../optionTable.ts";
import {
  addressIn,
  credentialFile,
  durationOption,
  listOption,
  textOption,
  tlsOption,
} from "../optionValues.ts";

/** The endpoints that `quorate cluster` listens on by default. */
export const localEndpoints: readonly string[] = [7101, 7102, 7103].map((port) => `ws://127.0.0.1:${port}`);

export interface ConnectionOptions {
  /** The leases that may fence the writes of the command, innermost first. */
  readonly leases: readonly InheritedLease[];
  readonly endpoints: readonly string[];
  readonly timeoutMs: number;
  readonly credentials: CredentialOptions & TokenOptions;
}

interface SessionOptions {
  readonly session: boolean;
  readonly sessionTtlMs?: number;
}

export function connectionOptions(
  options: ParsedOptions,
  environment: NodeJS.ProcessEnv = process.env,
): ConnectionOptions {
  // Unlike the `tls` option of `connect()`, each TLS flag replaces only its own variable.
  const tls = tlsOption(options, environment);
  const listed = listOption(options, "endpoints");
  const { endpoints: given = localEndpoints, ...credentials } = withClientVariables(environment, {
    ...(listed && { endpoints: listed }),
    secretFile: credentialFile(options, "secret-file", {}),
    tokenFile: credentialFile(options, "token-file", {}),
    ...(options["allow-plaintext-token"] && { allowPlaintextToken: true }),
    tls: tls && { certFile: textOption(options, "tls-cert") },
  });
  const endpoints = given.map((each) => addressIn(each, "--endpoints", tls !== undefined));
  const timeoutMs = durationOption(options, "timeout") ?? 5_000;
  const leases = options["no-fence"] ? [] : inheritedLeases();
  return Object.freeze({ leases, endpoints, timeoutMs, credentials: { ...credentials, tls } });
}

/**
 * Calls `use` with a connection, and always closes the connection afterwards. A command that acquires leases must
 * request a session with the `session` argument.
 */
export async function withCluster<Result>(
  options: ConnectionOptions,
  use: (cluster: ClientCluster) => Promise<Result>,
  session: SessionOptions = { session: false },
  fence?: InheritedLease,
): Promise<Result> {
  const { openClient } = await import("@quorate/client/internal/connect");
  const cluster = openClient(
    {
      endpoints: options.endpoints,
      // A command that runs under a lease can outlive this process.
      failureDetector: "ttl",
      ...session,
      requestTimeoutMs: options.timeoutMs,
      ...options.credentials,
    },
    fence,
  );
  try {
    return await use(cluster);
  } finally {
    await cluster.close();
  }
}

/** Like `withCluster`, for a command that writes. Inside `quorate lock`, the lease fences its writes. */
export async function withFencedCluster<Result>(
  options: ConnectionOptions,
  use: (cluster: ClientCluster) => Promise<Result>,
  session?: SessionOptions,
): Promise<Result> {
  const fence = await fenceOf(options);
  // A command has room for one fence, so check the outer leases first.
  const outer = options.leases.filter((lease) => lease !== fence && lease.clusterId === fence?.clusterId);
  const useIfHeld = async (cluster: ClientCluster): Promise<Result> => {
    for (const { name, term } of outer) await cluster.lease.verify(`${name}:exclusive:${term}`);
    return use(cluster);
  };
  try {
    return await withCluster(options, useIfHeld, session, fence);
  } catch (error) {
    const fields = quorateError(error);
    if (fence === undefined || fields === undefined || !fenceCodes.includes(fields.code)) throw error;
    const message =
      `${fields.message} This command was started under the lease ${JSON.stringify(fence.name)}, which fences its ` +
      "writes and needs read permission. To write without a fence, add --no-fence.";
    throw Object.assign(error as Error, { message });
  }
}

/** The part of a command that uses the cluster. */
export type Use = (cluster: ClientCluster, words: readonly string[], options: ParsedOptions) => Promise<void>;

/** Makes a command of `use`. If it writes, pass `withFencedCluster`. */
export function connected(use: Use, connect: typeof withFencedCluster = withCluster): Run {
  return (words, options) => connect(connectionOptions(options), (cluster) => use(cluster, words, options));
}

const fenceCodes: readonly string[] = ["STALE_TERM", "CLUSTER_CHANGED", "PERMISSION_DENIED"];

/** A lease does not fence the writes to another cluster, unless that has replaced its own at the same address. */
async function fenceOf(options: ConnectionOptions): Promise<InheritedLease | undefined> {
  for (const lease of options.leases) {
    if (lease.endpoints.some((endpoint) => options.endpoints.includes(endpoint))) return lease;
    const { clusterId } = await withCluster(options, (cluster) => cluster.status());
    if (clusterId === null || clusterId === lease.clusterId) return lease;
  }
  return undefined;
}
