/** Reads the options of `join()` and `quorate node` from `QUORATE_*` variables. */
import { QuorateError, rejectUnknownOptions } from "@quorate/base";
import type { JoinOptions } from "./options.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

/** Options for `join()`. Missing options are read from `QUORATE_*` environment variables. */
export interface EnvironmentOptions extends Partial<JoinOptions> {
  /** The variables, usually `process.env`. An option that is set takes precedence over its variable. */
  readonly env: Environment;
}

interface Format {
  readonly expected: string;
  /** Returns undefined if the text is invalid. */
  parse(text: string): unknown;
}

const itemsOf = (value: string): string[] => value.split(",").map((item) => item.trim());

const text: Format = { expected: "text", parse: (value) => value };
const list: Format = {
  expected: "a list without empty items",
  parse: (value) => (itemsOf(value).includes("") ? undefined : itemsOf(value)),
};
const integer: Format = {
  expected: "an integer",
  parse: (value) => (/^\d+$/.test(value) ? Number(value) : undefined),
};
const flag: Format = {
  expected: "true, false, 1 or 0",
  parse: (value) => (/^(true|false|1|0)$/.test(value) ? value === "true" || value === "1" : undefined),
};
const range: Format = {
  expected: "a range such as 150-300",
  parse(value) {
    const [, min, max] = /^(\d+)-(\d+)$/.exec(value) ?? [];
    return min === undefined ? undefined : { min: Number(min), max: Number(max) };
  },
};
const addresses: Format = {
  expected: "a list such as a=ws://host:port,b=ws://host:port with distinct ids",
  parse(value) {
    const pairs = itemsOf(value).map((item) => item.split(/\s*=\s*/));
    const peers: object = Object.fromEntries(pairs);
    return pairs.every((pair) => pair.length === 2) && Object.keys(peers).length === pairs.length
      ? peers
      : undefined;
  },
};

/** A variable is named after its option: `snapshots.everyBytes` is `QUORATE_SNAPSHOTS_EVERY_BYTES`. */
const formats: Readonly<Partial<Record<keyof JoinOptions | `${keyof JoinOptions}.${string}`, Format>>> = {
  id: text,
  peers: addresses,
  seeds: list,
  bootstrap: flag,
  learner: flag,
  listen: text,
  advertise: text,
  dataDir: text,
  directoryWaitMs: integer,
  isolation: text,
  secret: text,
  secretFile: text,
  "tls.certFile": text,
  "tls.keyFile": text,
  "tls.caFile": text,
  insecure: flag,
  ui: flag,
  allowedHosts: list,
  "etcd.listen": text,
  "etcd.advertise": text,
  heartbeatMs: integer,
  electionTimeoutMs: range,
  priority: integer,
  minRevision: integer,
  smallRevisions: flag,
  autopilot: flag,
  "autopilot.deadAfterMs": integer,
  "autopilot.replaceAfterMs": integer,
  "autopilot.stableAfterMs": integer,
  "autopilot.maxSpares": integer,
  "autopilot.bootstrapDelayMs": integer,
  "snapshots.everyEntries": integer,
  "snapshots.everyBytes": integer,
  "snapshots.trailingEntries": integer,
  "snapshots.maxBytesPerSecond": integer,
};

/**
 * Pairs of mutually exclusive options. If the caller sets one option of a pair, the environment variables of both
 * options are ignored.
 */
const alternatives: readonly (readonly string[])[] = [
  ["peers", "seeds"],
  ["secret", "secretFile"],
  ["dataDir", "memory"],
];

function variableOf(path: string): string {
  // The TLS variables are named after the CLI flags, such as --tls-cert, so they have no `_FILE` suffix.
  const name = path.replace(/^(tls\..*)File$/, "$1");
  return `QUORATE_${name.replace(/\.|(?=[A-Z])/g, "_").toUpperCase()}`;
}

/** The variables that the CLI reads, and those that it sets for the processes that it starts. */
const commandVariables = [
  "QUORATE_ENDPOINTS",
  "QUORATE_TOKEN",
  "QUORATE_TOKEN_FILE",
  "QUORATE_LOG_LEVEL",
  "QUORATE_TERM",
  "QUORATE_DEADLINE",
  "QUORATE_RUN_ID",
  "QUORATE_ATTEMPT",
  "QUORATE_SUPERVISED",
];

/**
 * Matches `NAME=VALUE` for the variables that Kubernetes injects for a service such as `quorate` or
 * `quorate-headless`. See "Discovering services" in the Kubernetes documentation.
 */
const serviceLink =
  /^\w+_(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT_\d+_(TCP|UDP|SCTP)(_ADDR|_PORT|_PROTO)?=|PORT=(tcp|udp|sctp):)/;

/** Variables of tests, of build scripts, and of Docker's link to a container named `quorate`. */
const foreignName = /^QUORATE_(TEST_|ENV_|NAME$|VERSION$)/;

/** Throws `INVALID_OPTIONS` if a `QUORATE_*` variable is unknown, because a misspelt setting would have no effect. */
export function checkVariableNames(env: Environment): void {
  const known = [...Object.keys(formats).map(variableOf), ...commandVariables];
  const checked = Object.entries(env).filter(
    ([name, value]) =>
      name.startsWith("QUORATE_") && !foreignName.test(name) && !serviceLink.test(`${name}=${value}`),
  );
  rejectUnknownOptions(Object.fromEntries(checked), {
    call: "the environment",
    names: Object.fromEntries(known.map((name) => [name, true])),
  });
}

/** Throws `INVALID_OPTIONS` if the variable is empty, as it is if a template or a shell expands it to nothing. */
export function readVariable(env: Environment, name: string): string | undefined {
  const value = env[name];
  if (value === undefined || String(value).trim() !== "") return value;
  throw new QuorateError("INVALID_OPTIONS", `${name} is set, but is empty. Give it a value, or unset it.`);
}

/**
 * Returns the options that are set in `env` but not in `given`. Throws `INVALID_OPTIONS` if a variable is unknown,
 * empty or malformed.
 */
export function optionsFromEnvironment(
  env: Environment,
  given: Readonly<Record<string, unknown>>,
): Partial<JoinOptions> {
  checkVariableNames(env);
  const options: Record<string, unknown> = {};
  for (const [path, format] of Object.entries(formats)) {
    const [name, field] = path.split(".") as [string, string?];
    const rivals = alternatives.find((names) => names.includes(name)) ?? [name];
    if (format === undefined || rivals.some((each) => given[each] !== undefined)) continue;
    const value = readVariable(env, variableOf(path));
    if (value === undefined) continue;
    const parsed = format.parse(value);
    if (parsed === undefined)
      throw new QuorateError(
        "INVALID_OPTIONS",
        `${variableOf(path)} must be ${format.expected}, but is "${value}".`,
      );
    if (field === undefined) options[name] = parsed;
    else if (options[name] !== false) options[name] = { ...(options[name] as object), [field]: parsed };
  }
  // As in the CLI, `secretFile` takes precedence over `secret`.
  if (options.secretFile !== undefined) delete options.secret;
  for (const group of [options, (options.etcd ?? {}) as typeof options]) {
    for (const name of ["dataDir", "listen", "advertise"]) {
      const value = group[name];
      if (typeof value === "string") group[name] = value.replaceAll("{id}", String(given.id ?? options.id));
    }
  }
  return options;
}

/** Replaces the `env` option with options read from the variables in `env`. `options` must have no undefined values. */
export function withEnvironment(options: JoinOptions | EnvironmentOptions): JoinOptions {
  if (!("env" in options)) return options;
  const { env, ...given } = options;
  if (typeof env !== "object" || env === null)
    throw new QuorateError("INVALID_OPTIONS", "env must be an object, such as process.env.");
  const { id, ...merged } = { ...optionsFromEnvironment(env, given), ...given };
  if (id === undefined)
    throw new QuorateError("INVALID_OPTIONS", "Set either the id option or the QUORATE_ID variable.");
  return { id, ...merged };
}
