/**
 * Connects client commands to a cluster. By default, the client has no session, so the cluster cannot deduplicate its
 * writes. A write that gets no response is therefore not retried, and its outcome is reported as unknown.
 */

import { type ClientCluster, endpointsIn, withClientVariables } from "@quorate/client/internal";
import type { CredentialOptions, TokenOptions } from "@quorate/transport";
import { credentialFile, durationOption, textOption, tlsOption } from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";

/** The endpoints that `quorate cluster` listens on by default. */
export const localEndpoints: readonly string[] = [7101, 7102, 7103].map((port) => `ws://127.0.0.1:${port}`);

export interface ConnectionOptions {
  readonly endpoints: readonly string[];
  readonly timeoutMs: number;
  readonly credentials: CredentialOptions & TokenOptions;
}

export function connectionOptions(
  options: ParsedOptions,
  environment: NodeJS.ProcessEnv = process.env,
): ConnectionOptions {
  // Unlike the `tls` option of `connect()`, each TLS flag replaces only its own variable.
  const tls = tlsOption(options, environment);
  const listed = textOption(options, "endpoints");
  const { endpoints = localEndpoints, ...credentials } = withClientVariables(environment, {
    ...(listed !== undefined && { endpoints: endpointsIn(listed, "--endpoints", tls !== undefined) }),
    secretFile: credentialFile(options, "secret-file", {}),
    tokenFile: credentialFile(options, "token-file", {}),
    tls: tls && { certFile: textOption(options, "tls-cert") },
  });
  const timeoutMs = durationOption(options, "timeout") ?? 5_000;
  return Object.freeze({ endpoints, timeoutMs, credentials: { ...credentials, tls } });
}

/**
 * Calls `use` with a connection, and always closes the connection afterwards. A command that acquires leases must
 * request a session with the `session` argument.
 */
export async function withCluster<Result>(
  options: ConnectionOptions,
  use: (cluster: ClientCluster) => Promise<Result>,
  session: { readonly session: boolean; readonly sessionTtlMs?: number } = { session: false },
): Promise<Result> {
  const { openClient } = await import("@quorate/client/internal/connect");
  const cluster = openClient({
    endpoints: options.endpoints,
    // A command that runs under a lease can outlive this process.
    failureDetector: "ttl",
    ...session,
    requestTimeoutMs: options.timeoutMs,
    ...options.credentials,
  });
  try {
    return await use(cluster);
  } finally {
    await cluster.close();
  }
}
