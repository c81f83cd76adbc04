/**
 * Connects client commands to a cluster. By default there is no session, so a write that gets no response is
 * not retried and its outcome is reported as unknown.
 */
import type { Cluster } from "@quorate/client";
import { durationOption, parseEndpoints, readOptionFile, readSecret, textOption } from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";

/** The endpoints of `quorate cluster` with its default ports and number of nodes. */
export const localEndpoints: readonly string[] = [7101, 7102, 7103].map((port) => `ws://127.0.0.1:${port}`);

export interface ConnectionOptions {
  readonly endpoints: readonly string[];
  readonly timeoutMs: number;
  readonly secret: string | undefined;
  /** CA certificates in PEM format. */
  readonly ca: string | undefined;
}

export function connectionOptions(
  options: ParsedOptions,
  environment: NodeJS.ProcessEnv = process.env,
): ConnectionOptions {
  const caFile = textOption(options, "tls-ca");
  return Object.freeze({
    endpoints: chooseEndpoints(
      textOption(options, "endpoints"),
      environment.QUORATE_ENDPOINTS,
      caFile === undefined ? "ws" : "wss",
    ),
    timeoutMs: durationOption(options, "timeout") ?? 5_000,
    secret: readSecret(textOption(options, "secret-file"), environment, "--secret-file"),
    ca: caFile === undefined ? undefined : readOptionFile(caFile, "--tls-ca"),
  });
}

function chooseEndpoints(
  given: string | undefined,
  variable: string | undefined,
  scheme: string,
): readonly string[] {
  if (given !== undefined) return parseEndpoints(given, "--endpoints", scheme);
  if (variable !== undefined && variable !== "") return parseEndpoints(variable, "QUORATE_ENDPOINTS", scheme);
  return localEndpoints;
}

/** Calls `use` with a connection and always closes it afterwards. Leases require a session. */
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
    ...(options.secret === undefined ? {} : { secret: options.secret }),
    ...(options.ca === undefined ? {} : { tls: { ca: options.ca } }),
  });
  try {
    return await use(cluster);
  } finally {
    await cluster.close();
  }
}
