/**
 * Resolves the options of `quorate node`. The command line overrides the `--config` file, which overrides the
 * environment. This module rejects conflicting options, and the library does the remaining validation.
 */
import { resolve } from "node:path";
import { choiceFormat, readText, readVariable } from "@quorate/base";
import type { JoinOptions } from "@quorate/node";
import { optionsFromEnvironment } from "@quorate/node/internal/environment";
import type { CredentialOptions, TlsOptions } from "@quorate/transport";
import { withFullAddresses } from "@quorate/transport/links";
import { UsageError } from "../errors.ts";
import { choiceOption, readableCredential, secretOption, textOption, tlsOption } from "../optionValues.ts";
import type { ConfigFile } from "./configFile.ts";
import { applyFlags } from "./flags.ts";
import { type LogLevel, logLevels } from "./logger.ts";
import { supervisedVariable } from "./supervisorLink.ts";

/** The options for `join()`, and those of the command itself. */
export interface NodeOptions extends JoinOptions {
  readonly listen: string;
  readonly dataDir: string;
  readonly leaveOnStop: boolean | undefined;
  readonly logLevel: LogLevel;
}

type GivenFlags = Readonly<Record<string, string | true>>;

export async function nodeOptions(
  given: GivenFlags,
  environment: NodeJS.ProcessEnv = process.env,
): Promise<NodeOptions> {
  const path = textOption(given, "config");
  const file = path === undefined ? {} : (await import("./configFile.ts")).readConfigFile(path);
  // Ignore variables inherited from the shell that runs `quorate cluster`. They were not meant for this node.
  const variables = environment[supervisedVariable] === undefined ? environment : {};
  const credentials = chooseCredentials(given, file, environment);
  const { tls } = credentials;
  const { secret, secretFile, ...options } = withFullAddresses({
    ...mergeSources(given, file, variables),
    tls,
  });
  const id = required(options.id, "--id", "id");
  const listen = required(options.listen ?? options.peers?.[id], "--listen", "listen");
  const { seeds, advertise, etcd } = options;
  if (seeds !== undefined && options.peers !== undefined) {
    throw new UsageError(
      "Specify either --peers to bootstrap a cluster or --seeds to join one, but not both.",
    );
  }
  // Default to a single-node cluster.
  const peers = seeds === undefined ? (options.peers ?? { [id]: listen }) : undefined;
  if (options.learner && seeds === undefined) throw new UsageError("--learner requires --seeds.");
  if (etcd !== undefined && etcd.listen === undefined) {
    throw new UsageError("--etcd-advertise requires --etcd-listen.");
  }
  checkScheme(listen, "The listen address", tls);
  if (advertise !== undefined) checkScheme(advertise, "The advertised address", tls);
  for (const [peer, address] of Object.entries(peers ?? {})) {
    checkScheme(address, `The address of peer ${peer}`, tls);
  }
  for (const address of seeds ?? []) checkScheme(address, "A seed", tls);
  const logLevel =
    choiceOption(given, "log-level", logLevels) ??
    file.logLevel ??
    readText(
      choiceFormat(logLevels),
      readVariable(variables, "QUORATE_LOG_LEVEL") ?? "info",
      "QUORATE_LOG_LEVEL",
    );
  return Object.freeze({
    ...options,
    ...credentials,
    ...(peers && { peers }),
    id,
    listen,
    dataDir: resolve(required(options.dataDir, "--data-dir", "dataDir")),
    leaveOnStop: given["leave-on-stop"] === true || file.leaveOnStop,
    logLevel,
  });
}

/**
 * Fills in options that the flags and the config file omit, using the same environment variables as `join({ env })`.
 * Credentials are handled separately, in `chooseCredentials`.
 */
function mergeSources(
  given: GivenFlags,
  file: ConfigFile,
  variables: NodeJS.ProcessEnv,
): Partial<JoinOptions> {
  const { tls, leaveOnStop, logLevel, ...fields } = file;
  const chosen: Record<string, unknown> = { ...fields };
  applyFlags(chosen, given);
  // A flag replaces only its own field of `etcd`, so the variable of the other field still applies.
  const merged = { ...chosen, ...optionsFromEnvironment(variables, { ...chosen, etcd: file.etcd }) };
  applyFlags(merged, given);
  return merged;
}

function required(value: string | undefined, option: string, field: string): string {
  if (value !== undefined) return value;
  throw new UsageError(`${option} is missing. Pass it, or set "${field}" in the --config file.`);
}

function chooseCredentials(
  given: GivenFlags,
  file: ConfigFile,
  environment: NodeJS.ProcessEnv,
): CredentialOptions {
  const fields = [
    ["secret-file", "secretFile", file.secretFile],
    ["tls-cert", "tls.cert", file.tls?.cert],
    ["tls-key", "tls.key", file.tls?.key],
    ["tls-ca", "tls.ca", file.tls?.ca],
  ] as const;
  const merged = Object.fromEntries(
    fields.map(([flag, field, path]) => [
      flag,
      given[flag] ?? readableCredential(path, `${field} in the --config file`),
    ]),
  );
  const tls = tlsOption(merged, environment);
  if (tls !== undefined && tls.certFile === undefined) {
    throw new UsageError("A node with --tls-ca or QUORATE_TLS_CA also needs --tls-cert and --tls-key.");
  }
  return { ...secretOption(merged, environment), tls };
}

function checkScheme(address: string, what: string, tls: TlsOptions | undefined): void {
  const isSecure = address.startsWith("wss:");
  if (isSecure && tls === undefined) {
    throw new UsageError(
      `${what} is ${address}, which needs TLS. Set --tls-cert and --tls-key, or use ws://.`,
    );
  }
  if (!isSecure && tls !== undefined) {
    throw new UsageError(`${what} is ${address}, but this node has TLS: every address must be wss://.`);
  }
}
