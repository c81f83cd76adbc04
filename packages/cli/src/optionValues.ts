/** Parses option values. Each error names the option, the expected format and any value that is not a credential. */

import { accessSync, appendFileSync, constants } from "node:fs";
import {
  choiceFormat,
  decodeText,
  durationFormat,
  errorText,
  integerFormat,
  listFormat,
  readBytes,
  readText,
  readVariable,
  sizeFormat,
  type TextFormat,
  unreadableCredential,
} from "@quorate/base";
import { filePath, parseText } from "@quorate/base/options";
import { maxStartRevision } from "@quorate/protocol";
import type { CredentialOptions, TlsOptions } from "@quorate/transport";
import { endpoint, fullAddress } from "@quorate/transport/client";
import { UsageError } from "./errors.ts";
import { type OptionName, type ParsedOptions, valueSeparator } from "./optionTable.ts";

export function textOption(options: ParsedOptions, name: OptionName): string | undefined {
  const value = options[name];
  return typeof value === "string" ? value : undefined;
}

export function repeatedValues(options: ParsedOptions, name: OptionName): string[] {
  return textOption(options, name)?.split(valueSeparator) ?? [];
}

export function formattedOption<Value>(
  options: ParsedOptions,
  name: OptionName,
  format: TextFormat<Value>,
): Value | undefined {
  const text = textOption(options, name);
  return text === undefined ? undefined : readText(format, text, `--${name}`);
}

function bounded(
  { parse }: TextFormat<number>,
  from: number,
  to: number,
  expected: string,
): TextFormat<number> {
  return { expected, parse: (text) => [parse(text) ?? Number.NaN].find((n) => n >= from && n <= to) };
}

export function integerOption(
  options: ParsedOptions,
  name: OptionName,
  { from, to }: { readonly from: number; readonly to: number },
): number | undefined {
  return formattedOption(options, name, bounded(integerFormat, from, to, `an integer from ${from} to ${to}`));
}

export function sizeOption(options: ParsedOptions, name: OptionName): number | undefined {
  const expected = `a positive number of ${sizeFormat.expected}`;
  return formattedOption(options, name, bounded(sizeFormat, 1, Number.MAX_SAFE_INTEGER, expected));
}

export function choiceOption<const Choice extends string | number>(
  options: ParsedOptions,
  name: OptionName,
  choices: readonly Choice[],
): Choice | undefined {
  return formattedOption(options, name, choiceFormat(choices));
}

export function listOption(options: ParsedOptions, name: OptionName): string[] | undefined {
  return formattedOption(options, name, listFormat);
}

export function minRevisionOption(options: ParsedOptions): number | undefined {
  return integerOption(options, "min-revision", { from: 0, to: maxStartRevision });
}

/** Returns milliseconds, from 1 to `maxMs`. */
export function durationOption(
  options: ParsedOptions,
  name: OptionName,
  maxMs = 3_600_000,
): number | undefined {
  const max = maxMs < 86_400_000 ? `${maxMs / 60_000}m` : `${maxMs / 86_400_000}d`;
  const expected = `a time from 1ms to ${max}, such as 500ms, 5s or 1m30s, with a small m for minutes`;
  return formattedOption(options, name, bounded(durationFormat, 1, maxMs, expected));
}

/** Returns the full form of a node's address. A bare `host:port` is secure if `hasTls` is true. */
export function addressIn(text: string, source: string, hasTls: boolean): string {
  return fullAddress(parseText(endpoint, text, source), hasTls);
}

export function readOptionFile(path: string, source: string): string {
  let bytes: Uint8Array;
  try {
    bytes = readBytes(path);
  } catch (error) {
    throw new UsageError(`${source}: cannot read ${path} (${errorText(error)}).`);
  }
  return decodeText(bytes, `${source}: ${path}`);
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
  const source = given === undefined ? fileVariables[name] : `--${name}`;
  const text = given ?? readVariable(environment, source);
  return readableCredential(text && parseText(filePath, text, source), source);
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
  if (secretFile !== undefined) return { secretFile };
  const secret = readVariable(environment, "QUORATE_SECRET");
  return secret === undefined ? {} : { secret };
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
