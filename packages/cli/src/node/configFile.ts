/**
 * Validates the `--config` file of `quorate node`. This module is loaded on demand. Paths in the config file are
 * relative to the directory that contains it, so the working directory does not matter.
 */
import { dirname, resolve } from "node:path";
import { errorText, isRecord, QuorateError } from "@quorate/base";
import {
  type AnyOptionSet,
  type AnySchema,
  boolean,
  oneOf,
  optionSet,
  parseOptions,
  parseText,
  required,
} from "@quorate/base/options";
import type { JoinOptions } from "@quorate/node";
import { joinOptions, settings } from "@quorate/node/internal/environment";
import { UsageError } from "../errors.ts";
import { readOptionFile } from "../optionValues.ts";
import { type LogLevel, logLevels } from "./logger.ts";

/** The fields that `join()` does not have, or that are named after their flags. */
interface CommandFields {
  readonly tls?: { readonly cert: string; readonly key: string; readonly ca?: string };
  readonly leaveOnStop?: boolean;
  readonly logLevel?: LogLevel;
}

/** The file must not hold the secret itself, and `quorate node` always runs its node inline. */
const withoutField = ["tls", "secret", "isolation"] as const;

export type ConfigFile = CommandFields & Omit<Partial<JoinOptions>, (typeof withoutField)[number]>;

const { id, secretFile: file } = joinOptions.entries;
const commandFields = optionSet<CommandFields>({
  tls: optionSet({ cert: required(file), key: required(file), ca: file }),
  leaveOnStop: boolean,
  logLevel: oneOf(logLevels),
});
const shared = settings
  .map(({ path }) => path[0])
  .filter((name) => !withoutField.some((each) => each === name));

/** Every other option that has a variable is a field of the same name. A flag or a variable may supply the id. */
export const configFields: AnyOptionSet = optionSet<never>({
  ...Object.fromEntries(shared.map((name) => [name, joinOptions.entries[name]])),
  id: { ...id, isPresent: undefined },
  ...commandFields.entries,
} as never);

export function readConfigFile(path: string): ConfigFile {
  const { dataDir, secretFile, tls, ...config } = parseConfig(readOptionFile(path, "--config"), path);
  const beside = (name: string): string => resolve(dirname(path), name);
  return {
    ...config,
    ...(dataDir && { dataDir: beside(dataDir) }),
    ...(secretFile && { secretFile: beside(secretFile) }),
    ...(tls && {
      tls: { cert: beside(tls.cert), key: beside(tls.key), ...(tls.ca && { ca: beside(tls.ca) }) },
    }),
  };
}

/** Returns the fields without their defaults, which would hide the variables. `path` is used only in error messages. */
export function parseConfig(content: string, path: string): ConfigFile {
  let data: unknown;
  try {
    data = JSON.parse(content);
  } catch (error) {
    // The parser's message quotes the text, which may contain a credential. It does not always have a position.
    const position = /JSON at position (\d+)/.exec(errorText(error))?.[1];
    const line = position && ` in line ${content.slice(0, Number(position)).split("\n").length}`;
    throw new UsageError(
      `--config: ${path} is not JSON. Check the quotes, commas and brackets${line ?? ""}, and remove any comment.`,
    );
  }
  if (!isRecord(data)) throw new UsageError(`--config: ${path}: the file must be an object.`);
  try {
    const fields = readTexts(configFields, data, []);
    parseOptions(configFields, fields, "the file");
    return fields as ConfigFile;
  } catch (error) {
    throw error instanceof QuorateError ? new UsageError(`--config: ${path}: ${error.message}`) : error;
  }
}

/** Reads each string as the variable of its field would be read, so that `"30s"` and `"64MiB"` work. */
function readTexts(schema: AnySchema | undefined, value: unknown, path: readonly string[]): unknown {
  if (schema !== undefined && typeof value === "string") return parseText(schema, value, path.join("."));
  if (!isRecord(value)) return value;
  const entries = new Map(Object.entries(schema?.entries ?? {}));
  return Object.fromEntries(
    Object.entries(value).map(([name, field]) => [
      name,
      readTexts(entries.get(name), field, [...path, name]),
    ]),
  );
}
