/**
 * Connects client commands to a cluster. By default, the client has no session, so the cluster cannot deduplicate its
 * writes. A write that gets no response is therefore not retried, and its outcome is reported as unknown.
 */

import { readVariable } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import { checkVariableNames } from "@quorate/node/internal/environment";
import type { CredentialOptions, TokenOptions } from "@quorate/transport";
import {
  credentialFile,
  durationOption,
  parseEndpoints,
  secretOption,
  textOption,
  tlsOption,
} from "../optionValues.ts";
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
  checkVariableNames(environment);
  const tls = tlsOption(options, environment);
  return Object.freeze({
    endpoints: chooseEndpoints(
      textOption(options, "endpoints"),
      environment,
      tls === undefined ? "ws" : "wss",
    ),
    timeoutMs: durationOption(options, "timeout") ?? 5_000,
    credentials: { ...chooseTokenOrSecret(options, environment), tls },
  });
}

/**
 * Credential flags override the environment. If the environment has both a token and a peer secret, the token is used.
 */
function chooseTokenOrSecret(
  options: ParsedOptions,
  environment: NodeJS.ProcessEnv,
): ConnectionOptions["credentials"] {
  if ((options["token-file"] ?? options["secret-file"] ?? options["tls-cert"]) !== undefined) {
    return { ...secretOption(options, {}), tokenFile: credentialFile(options, "token-file", {}) };
  }
  const tokenFile = credentialFile(options, "token-file", environment);
  if (tokenFile !== undefined) return { tokenFile };
  const token = readVariable(environment, "QUORATE_TOKEN");
  return token === undefined ? secretOption(options, environment) : { token };
}

function chooseEndpoints(
  given: string | undefined,
  environment: NodeJS.ProcessEnv,
  scheme: string,
): readonly string[] {
  if (given !== undefined) return parseEndpoints(given, "--endpoints", scheme);
  const variable = readVariable(environment, "QUORATE_ENDPOINTS");
  return variable === undefined ? localEndpoints : parseEndpoints(variable, "QUORATE_ENDPOINTS", scheme);
}

/**
 * Calls `use` with a connection, and always closes the connection afterwards. A command that acquires leases must
 * request a session with the `session` argument.
 */
export async function withCluster<Result>(
  options: ConnectionOptions,
  use: (cluster: Cluster) => Promise<Result>,
  session: { readonly session: boolean; readonly sessionTtlMs?: number } = { session: false },
): Promise<Result> {
  const { connect } = await import("@quorate/client");
  const cluster = connect({
    endpoints: options.endpoints,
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
