/**
 * Validates the `--config` file of `quorate node`. This module is loaded on demand. Paths in the config file are
 * relative to the directory that contains it, so the working directory does not matter.
 */
import { dirname, resolve } from "node:path";
import type { AutopilotOptions, SnapshotOptions } from "@quorate/node";
import { maxPriority } from "@quorate/raft";
import * as v from "valibot";
import { UsageError } from "../errors.ts";
import { checkAddress, readOptionFile } from "../optionValues.ts";
import { logLevels } from "./logger.ts";

export interface ConfigFile {
  readonly id?: string | undefined;
  readonly listen?: string | undefined;
  readonly advertise?: string | undefined;
  readonly peers?: Readonly<Record<string, string>> | undefined;
  readonly join?: readonly string[] | undefined;
  readonly bootstrap?: boolean | undefined;
  readonly learner?: boolean | undefined;
  readonly leaveOnStop?: boolean | undefined;
  readonly manualMembership?: boolean | undefined;
  readonly autopilot?: AutopilotOptions | undefined;
  readonly dataDir?: string | undefined;
  readonly directoryWaitMs?: number | undefined;
  readonly logLevel?: string | undefined;
  readonly secretFile?: string | undefined;
  readonly tls?:
    | { readonly cert: string; readonly key: string; readonly ca?: string | undefined }
    | undefined;
  readonly ui?: boolean | undefined;
  readonly insecure?: boolean | undefined;
  readonly etcd?: { readonly listen: string; readonly advertise?: string | undefined } | undefined;
  readonly allowedHosts?: readonly string[] | undefined;
  readonly electionTimeoutMs?: { readonly min: number; readonly max: number } | undefined;
  readonly heartbeatMs?: number | undefined;
  readonly minRevision?: number | undefined;
  readonly smallRevisions?: boolean | undefined;
  readonly priority?: number | undefined;
  readonly snapshots?: SnapshotOptions | undefined;
}

const text = (what: string) => v.pipe(v.string(`must be ${what}`), v.minLength(1, `must be ${what}`));
const milliseconds = v.pipe(
  v.number("must be a number of milliseconds"),
  v.integer("must be a whole number of milliseconds"),
  v.minValue(1, "must be at least 1 ms"),
);

function wholeNumber(min: number) {
  return v.pipe(
    v.number("must be a number"),
    v.integer("must be a whole number"),
    v.minValue(min, `must be at least ${min}`),
  );
}

/** Returns a schema that rejects arrays, which valibot's own object schemas accept. */
function plainObject(what: string) {
  const isPlain = (value: unknown): boolean =>
    typeof value === "object" && value !== null && !Array.isArray(value);
  return v.custom<Record<string, unknown>>(isPlain, `must be ${what}`);
}

const fields = v.strictObject(
  {
    id: v.optional(text("a non-empty string")),
    listen: v.optional(text("an address like ws://10.0.0.1:7101")),
    advertise: v.optional(text("an address like ws://10.0.0.1:7101")),
    peers: v.optional(
      v.pipe(
        plainObject("an object of node ids and addresses"),
        v.record(v.string(), text("an address like ws://10.0.0.1:7101")),
      ),
    ),
    join: v.optional(
      v.pipe(
        v.array(text("an address like ws://10.0.0.1:7101"), "must be a list of addresses"),
        v.minLength(1, "must list at least one address"),
      ),
    ),
    bootstrap: v.optional(v.boolean("must be true or false")),
    learner: v.optional(v.boolean("must be true or false")),
    leaveOnStop: v.optional(v.boolean("must be true or false")),
    manualMembership: v.optional(v.boolean("must be true or false")),
    autopilot: v.optional(
      v.strictObject(
        {
          deadAfterMs: v.optional(milliseconds),
          replaceAfterMs: v.optional(milliseconds),
          stableAfterMs: v.optional(milliseconds),
          maxSpares: v.optional(wholeNumber(1)),
          bootstrapDelayMs: v.optional(wholeNumber(0)),
        },
        wrongObject("an object"),
      ),
    ),
    dataDir: v.optional(text("a directory path")),
    directoryWaitMs: v.optional(wholeNumber(0)),
    logLevel: v.optional(v.picklist(logLevels, `must be one of ${logLevels.join(", ")}`)),
    secretFile: v.optional(text("a file path")),
    tls: v.optional(
      v.strictObject(
        {
          cert: text("a file path"),
          key: text("a file path"),
          ca: v.optional(text("a file path")),
        },
        wrongObject("an object with cert, key and optionally ca (paths of PEM files)"),
      ),
    ),
    ui: v.optional(v.boolean("must be true or false")),
    insecure: v.optional(v.boolean("must be true or false")),
    etcd: v.optional(
      v.strictObject(
        { listen: text("a URL"), advertise: v.optional(text("a URL")) },
        wrongObject("an object with a listen field"),
      ),
    ),
    allowedHosts: v.optional(v.array(text("a host name"), "must be a list of host names")),
    electionTimeoutMs: v.optional(
      v.strictObject({ min: milliseconds, max: milliseconds }, wrongObject("an object with min and max")),
    ),
    heartbeatMs: v.optional(milliseconds),
    minRevision: v.optional(v.number("must be a number")),
    smallRevisions: v.optional(v.boolean("must be true or false")),
    priority: v.optional(
      v.pipe(
        v.number("must be a number"),
        v.integer("must be a whole number"),
        v.minValue(1, "must be at least 1"),
        v.maxValue(maxPriority, `must be at most ${maxPriority}`),
      ),
    ),
    snapshots: v.optional(
      v.strictObject(
        {
          everyEntries: v.optional(wholeNumber(1)),
          everyBytes: v.optional(wholeNumber(1)),
          trailingEntries: v.optional(wholeNumber(0)),
          maxBytesPerSecond: v.optional(wholeNumber(1)),
        },
        wrongObject("an object with everyEntries, everyBytes, trailingEntries or maxBytesPerSecond"),
      ),
    ),
  },
  wrongObject("an object"),
);

const schema = v.pipe(plainObject("an object"), fields);

/** Builds the message for a wrong type, a missing field or an unknown field. */
function wrongObject(what: string): (issue: v.StrictObjectIssue) => string {
  return (issue) => {
    if (issue.expected === "never") return "is not a known option";
    return issue.received === "undefined" ? "is missing" : `must be ${what}`;
  };
}

export function readConfigFile(path: string): ConfigFile {
  const config = parseConfig(readOptionFile(path, "--config"), path);
  const beside = (name: string): string => resolve(dirname(path), name);
  return {
    ...config,
    dataDir: config.dataDir === undefined ? undefined : beside(config.dataDir),
    secretFile: config.secretFile === undefined ? undefined : beside(config.secretFile),
    tls: config.tls && {
      cert: beside(config.tls.cert),
      key: beside(config.tls.key),
      ca: config.tls.ca === undefined ? undefined : beside(config.tls.ca),
    },
  };
}

/** `path` is used only in error messages. */
export function parseConfig(content: string, path: string): ConfigFile {
  let data: unknown;
  try {
    data = JSON.parse(content);
  } catch (error) {
    throw new UsageError(`--config: ${path} is not JSON (${(error as Error).message}).`);
  }
  const result = v.safeParse(schema, data);
  if (!result.success) {
    const messages = result.issues.map((issue) => `${v.getDotPath(issue) ?? "the file"} ${issue.message}`);
    throw new UsageError(`--config: ${path}: ${messages.join("; ")}.`);
  }
  for (const [id, address] of Object.entries(result.output.peers ?? {})) {
    checkAddress(address, `--config: ${path}: peers.${id}`);
  }
  return result.output;
}
