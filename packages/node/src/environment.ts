/** Reads the options of `join()` and `quorate node` from `QUORATE_*` variables. */
import { invalidArgument, isRecord } from "@quorate/base";
import { type Environment, listSettings, readSettings, type Setting } from "@quorate/client/internal";
import { type JoinOptions, joinOptions } from "./options.ts";

export { joinOptions };

/** Options for `join()`. Missing options are read from `QUORATE_*` environment variables. */
export interface EnvironmentOptions extends Partial<JoinOptions> {
  /** The variables, usually `process.env`. An option that is set takes precedence over its variable. */
  readonly env: Environment;
}

export const settings: readonly Setting[] = listSettings(joinOptions);

/**
 * Returns the options that are set in `env` but not in `given`. Throws `INVALID_ARGUMENT` if a variable is unknown,
 * empty or malformed.
 */
export function optionsFromEnvironment(
  env: Environment,
  given: Readonly<Record<string, unknown>>,
): Partial<JoinOptions> {
  const options = readSettings(settings, env, given);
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
  const merged = { ...given, ...optionsFromEnvironment(env, given) };
  if (merged.id === undefined) throw invalidArgument("Set either the id option or the QUORATE_ID variable");
  return merged;
}

/**
 * A node without peers or a directory is a cluster of its own that forgets its data. That suits a test, so it is the
 * default, unless the call or the process shows that something else was meant. `options` includes the variables.
 */
export function rejectLostSettings(
  given: JoinOptions | EnvironmentOptions,
  options: JoinOptions,
  variables: Environment,
): void {
  const { id, dataDir, memory, peers, seeds } = options;
  if (memory) return;
  const readsVariables = "env" in given && given.env !== undefined;
  if (dataDir === undefined && (readsVariables || "dataDir" in given || memory === false)) {
    const remedy = readsVariables ? "Set QUORATE_DATA_DIR or dataDir" : "Set dataDir";
    throw invalidArgument(
      `Node ${id} has no data directory, so it would lose its data when it stops. ${remedy}. In tests, set memory: true`,
    );
  }
  const members = peers ?? seeds;
  const missed = { QUORATE_PEERS: members, QUORATE_SEEDS: members, QUORATE_DATA_DIR: dataDir };
  const [name] =
    Object.entries(missed).find(([name, option]) => option === undefined && variables[name]) ?? [];
  if (name !== undefined && !readsVariables) {
    throw invalidArgument(
      `${name} is set, but join() reads variables only from its env option. Pass env: process.env. In tests, set memory: true`,
    );
  }
}
