/** Parses option values. Each error names the option, the expected format and any value that is not a credential. */

import { accessSync, appendFileSync, constants, readFileSync } from "node:fs";
import { errorText, readVariable, showValue, unreadableCredential } from "@quorate/base";
import { maxStartRevision } from "@quorate/protocol";
import type { CredentialOptions, TlsOptions } from "@quorate/transport";
import { UsageError } from "./errors.ts";
import type { OptionName } from "./optionTable.ts";
import type { ParsedOptions } from "./program.ts";

export function textOption(options: ParsedOptions, name: OptionName): string | undefined {
  const value = options[name];
  return typeof value === "string" ? value : undefined;
}

export function integerOption(
  options: ParsedOptions,
  name: OptionName,
  bounds: { readonly from: number; readonly to: number },
): number | undefined {
  const text = textOption(options, name);
  if (text === undefined) return undefined;
  const value = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(value) && value >= bounds.from && value <= bounds.to) return value;
  throw new UsageError(`--${name} must be an integer from ${bounds.from} to ${bounds.to}, but is "${text}".`);
}

export function choiceOption<T extends string>(
  options: ParsedOptions,
  name: OptionName,
  values: readonly T[],
): T | undefined {
  const text = textOption(options, name);
  const found = values.find((value) => value === text);
  if (text === undefined || found !== undefined) return found;
  throw new UsageError(`--${name} must be one of ${values.join(", ")}, but is "${text}".`);
}

export function minRevisionOption(options: ParsedOptions): number | undefined {
  return integerOption(options, "min-revision", { from: 0, to: maxStartRevision });
}

const unitMs: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Parses a duration such as `500ms`, `1.5s` or `1m` into milliseconds. The range is 1 ms to `maxMs`. */
export function durationOption(
  options: ParsedOptions,
  name: OptionName,
  maxMs = 3_600_000,
): number | undefined {
  const text = textOption(options, name);
  if (text === undefined) return undefined;
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text);
  const ms =
    match === null ? Number.NaN : Math.round(Number(match[1]) * (unitMs[match[2] ?? ""] ?? Number.NaN));
  if (ms >= 1 && ms <= maxMs) return ms;
  const max = maxMs < 86_400_000 ? `${maxMs / 60_000}m` : `${maxMs / 86_400_000}d`;
  throw new UsageError(
    `--${name} must be a time from 1ms to ${max}, such as 500ms, 5s or 1m, but is "${text}".`,
  );
}

/** Parses an ISO 8601 date and time, or a local time of day. A time of day means its most recent occurrence. */
export function timeOption(options: ParsedOptions, name: OptionName): number | undefined {
  const text = textOption(options, name);
  if (text === undefined) return undefined;
  const nowMs = Date.now();
  if (/^([01]?\d|2[0-3])(:[0-5]\d){1,2}$/.test(text)) {
    const [hours = 0, minutes = 0, seconds = 0] = text.split(":").map(Number);
    const date = new Date(nowMs);
    if (date.setHours(hours, minutes, seconds, 0) > nowMs) date.setDate(date.getDate() - 1);
    return date.setHours(hours, minutes, seconds, 0);
  }
  const timeMs = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d/.test(text) ? Date.parse(text) : Number.NaN;
  if (!Number.isNaN(timeMs)) return timeMs;
  throw new UsageError(`Invalid --${name} "${text}". Expected a time such as 03:00 or 2030-01-31T03:00Z.`);
}

/** Validates an address and removes any trailing slash. `source` names the option in errors. */
export function checkAddress(text: string, source: string): string {
  let url: URL | undefined;
  try {
    url = new URL(text);
  } catch {
    url = undefined;
  }
  const hasScheme = url?.protocol === "ws:" || url?.protocol === "wss:";
  const isBare = url?.href === `${url?.origin}/`;
  // Require an explicit port, so that port 80 is not used by mistake. Look for the port in `text`, because `URL` omits
  // default ports.
  if (hasScheme && isBare && /:\d+\/?$/.test(text)) return text.replace(/\/$/, "");
  throw new UsageError(`${source} must be ws://host:port or wss://host:port, but is ${showValue(text)}.`);
}

/** Parses comma-separated addresses. */
export function parseEndpoints(text: string, source: string): readonly string[] {
  const endpoints = text
    .split(",")
    .map((part) => part.trim())
    .filter((part) => part !== "")
    .map((part) => checkAddress(part, source));
  if (endpoints.length === 0) {
    throw new UsageError(`${source} is empty. Specify at least one ws://host:port address.`);
  }
  return endpoints;
}

export function readOptionFile(path: string, source: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    throw new UsageError(`${source}: cannot read ${path} (${errorText(error)}).`);
  }
}

/** Creates an output file if it is missing, so that a wrong path fails before the work that fills the file. */
export function requireWritableFile(path: string, source: string): void {
  try {
    appendFileSync(path, "");
  } catch (error) {
    throw new UsageError(`${source}: cannot write ${path} (${errorText(error)}).`);
  }
}

/** For each credential file option, the environment variable that provides its default path. */
const fileVariables = {
  "secret-file": "QUORATE_SECRET_FILE",
  "token-file": "QUORATE_TOKEN_FILE",
  "tls-cert": "QUORATE_TLS_CERT",
  "tls-key": "QUORATE_TLS_KEY",
  "tls-ca": "QUORATE_TLS_CA",
} as const;

type CredentialFile = keyof typeof fileVariables;

/** Returns the path from the command line, or else from the environment. The library reads and reloads the file. */
export function credentialFile(
  options: ParsedOptions,
  name: CredentialFile,
  environment: NodeJS.ProcessEnv,
): string | undefined {
  const given = textOption(options, name);
  const path = given ?? readVariable(environment, fileVariables[name]);
  return readableCredential(path, given === undefined ? fileVariables[name] : `--${name}`);
}

/** Returns `path` if it is undefined or readable. `source` names the option in errors. */
export function readableCredential(path: string | undefined, source: string): string | undefined {
  try {
    if (path !== undefined) accessSync(path, constants.R_OK);
    return path;
  } catch (error) {
    throw unreadableCredential(source, error);
  }
}

export function secretOption(options: ParsedOptions, environment: NodeJS.ProcessEnv): CredentialOptions {
  const secretFile = credentialFile(options, "secret-file", environment);
  return secretFile === undefined ? { secret: readVariable(environment, "QUORATE_SECRET") } : { secretFile };
}

/** Returns undefined if no TLS file is set. */
export function tlsOption(options: ParsedOptions, environment: NodeJS.ProcessEnv): TlsOptions | undefined {
  const certFile = credentialFile(options, "tls-cert", environment);
  const keyFile = credentialFile(options, "tls-key", environment);
  const caFile = credentialFile(options, "tls-ca", environment);
  if ((certFile === undefined) !== (keyFile === undefined)) {
    throw new UsageError(
      `TLS needs --tls-cert and --tls-key; ${certFile === undefined ? "--tls-cert" : "--tls-key"} is missing.`,
    );
  }
  return (certFile ?? caFile) === undefined ? undefined : { certFile, keyFile, caFile };
}

export function limitOption(options: ParsedOptions, byDefault: number = Infinity): number {
  return integerOption(options, "limit", { from: 1, to: Number.MAX_SAFE_INTEGER }) ?? byDefault;
}
