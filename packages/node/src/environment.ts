/** Reads the options of `join()` and `quorate node` from `QUORATE_*` variables. */
import { invalidOptions, isRecord, readVariable, rejectUnknownOptions } from "@quorate/base";
import type { AnyOptionSet, AnySchema } from "@quorate/base/options";
import { type JoinOptions, joinOptions } from "./options.ts";

export { joinOptions };

export type Environment = Readonly<Record<string, string | undefined>>;

/** Options for `join()`. Missing options are read from `QUORATE_*` environment variables. */
export interface EnvironmentOptions extends Partial<JoinOptions> {
  /** The variables, usually `process.env`. An option that is set takes precedence over its variable. */
  readonly env: Environment;
}

/** An option that has a variable, and possibly a flag. */
export interface Setting {
  /** The name of the option, followed by the name of the field if the option is nested. */
  readonly path: readonly [string, string?];
  readonly schema: AnySchema;
  readonly variable: string;
}

function listSettings({ entries }: AnyOptionSet): readonly Setting[] {
  const options = Object.entries(entries).flatMap(([name, schema]) => [
    { path: [name] as const, schema },
    ...Object.entries(schema.entries ?? {}).map(([field, schema]) => ({
      path: [name, field] as const,
      schema,
    })),
  ]);
  return options
    .filter(({ schema }) => schema.setting !== undefined)
    .map((option) => ({ ...option, variable: variableOf(option.path.join(".")) }));
}

export const settings: readonly Setting[] = listSettings(joinOptions);

/** Converts the text of the variable or flag `source`. Throws `INVALID_OPTIONS` if the text is malformed. */
export function parseText({ format }: AnySchema, text: string, source: string): unknown {
  const value = format === undefined ? text : format.parse(text);
  if (value !== undefined) return value;
  throw invalidOptions(`${source} must be ${format?.expected}, but is "${text}"`);
}

/** Sets an option, or one field of a nested option. A field does not replace `false`, which turns its option off. */
export function assign(
  options: Record<string, unknown>,
  [name, field]: Setting["path"],
  value: unknown,
): void {
  if (field === undefined) options[name] = value;
  else if (options[name] !== false) options[name] = { ...(options[name] as object), [field]: value };
}

/**
 * Pairs of mutually exclusive options. If the caller sets one option of a pair, the environment variables of both
 * options are ignored.
 */
const alternatives: readonly (readonly string[])[] = [
  ["peers", "seeds"],
  ["secret", "secretFile"],
  ["dataDir", "memory"],
];

/** A variable is named after its option: `snapshots.everyBytes` is `QUORATE_SNAPSHOTS_EVERY_BYTES`. */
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
  const known = [...settings.map(({ variable }) => variable), ...commandVariables];
  const checked = Object.entries(env).filter(
    ([name, value]) =>
      name.startsWith("QUORATE_") && !foreignName.test(name) && !serviceLink.test(`${name}=${value}`),
  );
  rejectUnknownOptions(Object.fromEntries(checked), {
    call: "the environment",
    names: Object.fromEntries(known.map((name) => [name, true])),
  });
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
  for (const { path, schema, variable } of settings) {
    const rivals = alternatives.find((names) => names.includes(path[0])) ?? [path[0]];
    const text = rivals.some((each) => given[each] !== undefined) ? undefined : readVariable(env, variable);
    if (text !== undefined) assign(options, path, parseText(schema, text, variable));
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

/** Replaces the `env` option with options read from the variables in `env`. */
export function withEnvironment(options: JoinOptions | EnvironmentOptions): Partial<JoinOptions> {
  if (!isRecord(options) || options.env === undefined) return options;
  const { env, ...given } = options as EnvironmentOptions;
  if (!isRecord(env)) throw invalidOptions("env must be an object, such as process.env");
  const merged = { ...given, ...optionsFromEnvironment(env, given) };
  if (merged.id === undefined) throw invalidOptions("Set either the id option or the QUORATE_ID variable");
  return merged;
}
