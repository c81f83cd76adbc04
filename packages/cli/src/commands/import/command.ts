/** Parses the options of `quorate import etcd`, and prints its report. */

import { decodeText, errorText, escapeControls, readBytes, unreadableCredential } from "@quorate/base";
import { byteStringOf, bytesOf, textOfByteString } from "@quorate/protocol";
import {
  decodePem,
  formatAddress,
  parseCertificates,
  privateKeyOf,
  readAddress,
} from "@quorate/transport/internal";
import { UsageError } from "../../errors.ts";
import { Interruption } from "../../lease/interruption.ts";
import type { OptionName, ParsedOptions } from "../../optionTable.ts";
import { minRevisionOption, textOption } from "../../optionValues.ts";
import { progressPrinter } from "../../progress.ts";
import { connectionOptions, withFencedCluster } from "../connection.ts";
import { keyAsJson } from "../kv.ts";
import { type ImportResult, importKeys } from "./copy.ts";
import { KeyList } from "./plan.ts";
import { EtcdSource, type SourceOptions } from "./source.ts";

const maxPrintedKeys = 20;

export async function runEtcd([endpoint = ""]: readonly string[], given: ParsedOptions): Promise<void> {
  const connection = connectionOptions({ timeout: "30s", ...given });
  const options = {
    overwrite: given.overwrite === true,
    dryRun: given["dry-run"] === true,
    minRevision: minRevisionOption(given),
  };
  const prefix = byteStringOf(Buffer.from(textOption(given, "prefix") ?? ""));
  const progress = given.json ? () => {} : progressPrinter();
  using interruption = new Interruption();
  const { signal } = interruption;
  const { timeoutMs } = connection;
  using source = new EtcdSource({ ...serverOf(endpoint, given), user: userOf(given), timeoutMs, signal });
  // Use a session, so that the client can safely retry a write after a leader change.
  const result = await withFencedCluster(
    connection,
    (cluster) => importKeys({ source, cluster, prefix, signal, progress }, options),
    { session: true },
  );
  process.stdout.write(`${given.json ? reportAsJson(result) : reportLines(result).join("\n")}\n`);
  if (result.refusal) throw result.refusal;
}

function fileOption(given: ParsedOptions, name: OptionName): Buffer | null {
  const path = textOption(given, name);
  try {
    return path === undefined ? null : readBytes(path);
  } catch (error) {
    throw unreadableCredential(`--${name}`, error);
  }
}

function pemOption<Parsed>(
  given: ParsedOptions,
  name: OptionName,
  parse: (pem: string) => Parsed,
): Parsed | null {
  const file = fileOption(given, name);
  if (file === null) return null;
  const pem = decodePem(file, `The file that --${name} names`);
  try {
    return parse(pem);
  } catch (error) {
    throw new UsageError(`--${name} is invalid: ${errorText(error)}.`);
  }
}

function tlsFiles(given: ParsedOptions): NonNullable<SourceOptions["tls"]> {
  if ((given["source-cert"] === undefined) !== (given["source-key"] === undefined)) {
    throw new UsageError("--source-cert and --source-key must be used together.");
  }
  const authorities = pemOption(given, "source-ca", parseCertificates);
  const chain = pemOption(given, "source-cert", parseCertificates);
  return {
    ca: authorities && Buffer.from(authorities.join("")),
    cert: chain && Buffer.from(chain.join("")),
    key: chain && pemOption(given, "source-key", (pem) => Buffer.from(privateKeyOf(chain[0]!, pem))),
  };
}

function serverOf(endpoint: string, given: ParsedOptions): Pick<SourceOptions, "address" | "tls"> {
  const tls = tlsFiles(given);
  const hasFiles = (tls.ca ?? tls.cert) !== null;
  const server = readAddress(endpoint, hasFiles, "http");
  // The message omits the endpoint, which could contain a password.
  if (server === undefined) {
    throw new UsageError("ENDPOINT must be one address: http://host:port, https://host:port or host:port.");
  }
  if (hasFiles && !server.secure) {
    throw new UsageError("--source-ca and --source-cert require an https:// endpoint.");
  }
  return { address: formatAddress(server).replace(/^wss?:\/\//, ""), tls: server.secure ? tls : undefined };
}

function userOf(given: ParsedOptions): SourceOptions["user"] {
  const name = textOption(given, "source-user");
  const file = fileOption(given, "source-password-file");
  if (name === undefined && file === null) return undefined;
  if (name === undefined) throw new UsageError("--source-password-file requires --source-user.");
  const text = file && decodeText(file, "The file that --source-password-file names");
  // A password of etcd may start or end with a space.
  const password = text?.replace(/[\r\n]+$/, "") ?? process.env.ETCDCTL_PASSWORD;
  if (!password) {
    throw new UsageError("--source-user requires a password in --source-password-file or ETCDCTL_PASSWORD.");
  }
  return { name, password };
}

function listAsJson({ count, keys }: KeyList): object {
  return {
    count,
    keys: keys.map((key) => keyAsJson({ key: textOfByteString(key), keyBytes: bytesOf(key) })),
  };
}

function reportAsJson({ plan, refusal, ...outcome }: ImportResult): string {
  return JSON.stringify({ ...outcome, ...plan }, (_, value) =>
    value instanceof KeyList ? listAsJson(value) : value,
  );
}

function listLines(title: string, { count, keys }: KeyList): string[] {
  if (count === 0) return [];
  const names = keys.slice(0, maxPrintedKeys).map((key) => escapeControls(textOfByteString(key)));
  if (count > names.length) names.push(`… and ${count - names.length} more (see --json)`);
  return [`  ${title}: ${count}`, ...names.map((name) => `    ${name}`)];
}

function reportLines({ plan, refusal, written, revision, latestSourceRevision }: ImportResult): string[] {
  const lines = [
    `Keys at revision ${plan.sourceRevision} of etcd:`,
    `  new: ${plan.missing}`,
    `  already in the store: ${plan.identical}`,
    ...listLines(revision === null ? "in conflict with the store" : "overwritten", plan.conflicts),
    ...listLines("skipped because they have a lease", plan.leased),
    ...listLines("too large", plan.tooLarge),
    ...listLines("only in the store, and kept", plan.extra),
  ];
  if (refusal) return lines;
  if (revision === null) return [...lines, "This was a dry run. Nothing was written."];
  lines.push(`Wrote ${written} ${written === 1 ? "key" : "keys"}. The store is at revision ${revision}.`);
  if (latestSourceRevision !== plan.sourceRevision) {
    lines.push(
      `Warning: etcd has moved on to revision ${latestSourceRevision}. Changes after revision ${plan.sourceRevision} were not copied.`,
    );
  }
  return lines;
}
