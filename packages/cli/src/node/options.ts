/**
 * Resolves the options of `quorate node`. The command line overrides the `--config` file, which overrides the
 * environment. This module rejects conflicting options, and the library does the remaining validation.
 */
import { resolve } from "node:path";
import { optionsFromEnvironment, readVariable } from "@quorate/node/internal/environment";
import { maxPriority } from "@quorate/raft";
import type { CredentialOptions, TlsOptions } from "@quorate/transport";
import { UsageError } from "../errors.ts";
import {
  checkAddress,
  integerOption,
  minRevisionOption,
  parseEndpoints,
  parsePeers,
  secretOption,
  textOption,
  tlsOption,
} from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";
import type { ConfigFile } from "./configFile.ts";
import { isLogLevel, type LogLevel, logLevels } from "./logger.ts";
import { supervisedVariable } from "./supervisorLink.ts";

export interface NodeOptions {
  readonly id: string;
  readonly listen: string;
  /** The address of each initial member, by node id. Undefined if the node joins a running cluster. */
  readonly peers: Readonly<Record<string, string>> | undefined;
  /** Addresses of members of the cluster to join. */
  readonly seeds: readonly string[] | undefined;
  readonly advertise: string | undefined;
  readonly bootstrap: boolean | undefined;
  readonly learner: boolean;
  readonly leaveOnStop: boolean | undefined;
  readonly autopilot: ConfigFile["autopilot"] | false;
  readonly dataDir: string;
  readonly directoryWaitMs: number | undefined;
  readonly logLevel: LogLevel;
  readonly credentials: CredentialOptions;
  /** Whether the node serves the dashboard. Default: true. */
  readonly ui: boolean | undefined;
  readonly insecure: boolean;
  readonly etcd: ConfigFile["etcd"];
  readonly allowedHosts: readonly string[] | undefined;
  readonly electionTimeoutMs: { readonly min: number; readonly max: number } | undefined;
  readonly heartbeatMs: number | undefined;
  readonly minRevision: number | undefined;
  readonly smallRevisions: boolean | undefined;
  readonly priority: number | undefined;
  readonly snapshots: ConfigFile["snapshots"];
}

export async function nodeOptions(
  given: ParsedOptions,
  environment: NodeJS.ProcessEnv = process.env,
): Promise<NodeOptions> {
  const path = textOption(given, "config");
  const configured = path === undefined ? {} : (await import("./configFile.ts")).readConfigFile(path);
  const file = withEnvironment(configured, given, environment);
  const id = required(textOption(given, "id") ?? file.id, "--id", "id");
  const listen = checkAddress(
    required(
      textOption(given, "listen") ?? file.listen ?? listedPeers(given, file)?.[id],
      "--listen",
      "listen",
    ),
    "--listen",
  );
  const seeds = chooseSeeds(given, file);
  const peers = seeds === undefined ? choosePeers(given, file, id, listen) : undefined;
  const learner = given.learner === true || file.learner === true;
  if (learner && seeds === undefined) throw new UsageError("--learner requires --join.");
  const credentials = chooseCredentials(given, file, environment);
  const { tls } = credentials;
  checkScheme(listen, "--listen", tls);
  const advertise = textOption(given, "advertise") ?? file.advertise;
  if (advertise !== undefined) {
    checkScheme(checkAddress(advertise, "--advertise"), "--advertise", tls);
  }
  for (const [peer, address] of Object.entries(peers ?? {}))
    checkScheme(address, `The address of peer ${peer}`, tls);
  for (const address of seeds ?? []) checkScheme(address, "--join", tls);
  return Object.freeze({
    id,
    listen,
    peers,
    seeds,
    advertise,
    bootstrap: given["no-bootstrap"] === true ? false : file.bootstrap,
    learner,
    leaveOnStop: given["leave-on-stop"] === true || file.leaveOnStop,
    autopilot: given["manual-membership"] === true || file.manualMembership ? false : file.autopilot,
    dataDir: resolve(required(textOption(given, "data-dir") ?? file.dataDir, "--data-dir", "dataDir")),
    directoryWaitMs: file.directoryWaitMs,
    logLevel: chooseLogLevel(textOption(given, "log-level") ?? file.logLevel ?? "info"),
    credentials,
    ui: given["no-ui"] === true ? false : file.ui,
    insecure: given.insecure === true || file.insecure === true,
    etcd: chooseEtcd(given, file),
    allowedHosts:
      textOption(given, "allowed-hosts")
        ?.split(",")
        .map((host) => host.trim()) ?? file.allowedHosts,
    electionTimeoutMs: file.electionTimeoutMs,
    heartbeatMs: file.heartbeatMs,
    priority: integerOption(given, "priority", { from: 1, to: maxPriority }) ?? file.priority,
    minRevision: minRevisionOption(given) ?? file.minRevision,
    smallRevisions: given["small-revisions"] === true || file.smallRevisions,
    snapshots: file.snapshots,
  });
}

/**
 * Fills in options that the config file omits, using the same environment variables as `join({ env })`. Credentials are
 * handled separately, in `chooseCredentials`.
 */
function withEnvironment(file: ConfigFile, given: ParsedOptions, environment: NodeJS.ProcessEnv): ConfigFile {
  // Ignore variables inherited from the shell that runs `quorate cluster`. They were not meant for this node.
  if (environment[supervisedVariable] !== undefined) return file;
  const { seeds, autopilot, tls, secretFile, ...options } = optionsFromEnvironment(environment, {
    ...file,
    id: given.id ?? file.id,
    listen: given.listen ?? file.listen,
    advertise: given.advertise ?? file.advertise,
    dataDir: given["data-dir"] ?? file.dataDir,
    peers: given.peers ?? file.peers,
    seeds: given.join ?? file.join,
  });
  const membership =
    typeof autopilot === "object" ? { autopilot } : { manualMembership: autopilot === false };
  return {
    join: seeds,
    logLevel: readVariable(environment, "QUORATE_LOG_LEVEL"),
    ...membership,
    ...file,
    ...options,
  };
}

function required(value: string | undefined, option: string, field: string): string {
  if (value?.trim() === "") throw new UsageError(`${option} is empty.`);
  if (value !== undefined) return value;
  throw new UsageError(`${option} is missing. Pass it, or set "${field}" in the --config file.`);
}

export function chooseLogLevel(text: string): LogLevel {
  if (isLogLevel(text)) return text;
  throw new UsageError(`--log-level must be one of ${logLevels.join(", ")}, but is "${text}".`);
}

function chooseSeeds(given: ParsedOptions, file: ConfigFile): readonly string[] | undefined {
  const text = textOption(given, "join");
  const seeds = text === undefined ? file.join : parseEndpoints(text, "--join");
  if (seeds === undefined) return undefined;
  if (textOption(given, "peers") !== undefined || file.peers !== undefined) {
    throw new UsageError(
      "Specify either --peers to bootstrap a cluster or --join to join one, but not both.",
    );
  }
  return seeds;
}

function chooseEtcd(given: ParsedOptions, file: ConfigFile): ConfigFile["etcd"] {
  const listen = textOption(given, "etcd-listen") ?? file.etcd?.listen;
  const advertise = textOption(given, "etcd-advertise") ?? file.etcd?.advertise;
  if (listen === undefined && advertise !== undefined)
    throw new UsageError("--etcd-advertise requires --etcd-listen.");
  return listen === undefined ? undefined : { listen, advertise };
}

function listedPeers(given: ParsedOptions, file: ConfigFile): ConfigFile["peers"] {
  const text = textOption(given, "peers");
  return text === undefined ? file.peers : parsePeers(text, "--peers");
}

function choosePeers(
  given: ParsedOptions,
  file: ConfigFile,
  id: string,
  listen: string,
): Readonly<Record<string, string>> {
  const peers = listedPeers(given, file);
  // Default to a single-node cluster.
  return peers ?? { [id]: listen };
}

function chooseCredentials(
  given: ParsedOptions,
  file: ConfigFile,
  environment: NodeJS.ProcessEnv,
): CredentialOptions {
  const configured = {
    "secret-file": file.secretFile,
    "tls-cert": file.tls?.cert,
    "tls-key": file.tls?.key,
    "tls-ca": file.tls?.ca,
  };
  const merged = Object.fromEntries(
    [...Object.entries(configured), ...Object.entries(given)].filter(([, value]) => value !== undefined),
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

export function dashboardUrl(endpoint: string): string {
  return new URL("/ui", endpoint.replace(/^ws/, "http")).href;
}
