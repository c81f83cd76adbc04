/** Reads the options of `join()` and `quorate node` from `QUORATE_*` variables. */
import { findVariable, invalidArgument, isRecord, readVariable } from "@quorate/base";
import { type Environment, listSettings, readSettings, type Setting } from "@quorate/client/internal";
import { rejectUndefinedSecret } from "@quorate/transport/links";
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
  const withId = (text: string, { path }: Setting): string =>
    /^(dataDir|listen|advertise)$/.test(path.at(-1) ?? "")
      ? text.replaceAll("{id}", String(given.id ?? readVariable(env, "QUORATE_ID")?.trim()))
      : text;
  return readSettings(settings, env, given, withId);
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
 * default, unless the call or the process shows that something else was meant. `options` includes the variables, and
 * keeps the properties that are undefined.
 */
export function rejectLostSettings(
  options: JoinOptions,
  readsVariables: boolean,
  variables: Environment,
): void {
  const { id, dataDir, memory, peers, seeds, listen, etcd } = options;
  rejectUndefinedSecret(options);
  if (memory) return;
  const listens = (listen ?? peers ?? etcd) !== undefined;
  if (dataDir === undefined && (listens || readsVariables || "dataDir" in options || memory === false)) {
    const remedy = readsVariables ? "Set QUORATE_DATA_DIR or dataDir" : "Set dataDir";
    throw invalidArgument(
      `Node ${id} has no data directory, so it would lose its data when it stops. ${remedy}. In tests, set memory: true`,
    );
  }
  const members = peers ?? seeds;
  const missed = { QUORATE_PEERS: members, QUORATE_SEEDS: members, QUORATE_DATA_DIR: dataDir };
  const [name] =
    Object.entries(missed).find(([name, option]) => option === undefined && findVariable(variables, name)) ??
    [];
  if (name !== undefined && !readsVariables) {
    throw invalidArgument(
      `${name} is set, but join() reads variables only from its env option. Pass env: process.env. In tests, set memory: true`,
    );
  }
}

/** Refuses to create a cluster if the call shows that `peers` or `seeds` was meant to have a value. */
export async function rejectLostPeers(
  options: JoinOptions,
  readsVariables: boolean,
  dataDir: string | undefined,
): Promise<void> {
  if ((options.peers ?? options.seeds) !== undefined || options.singleNode) return;
  const name = ["peers", "seeds"].find((each) => each in options);
  if (name === undefined && !readsVariables) return;
  const { holdsCluster } = await import("@quorate/storage/internal");
  if (dataDir !== undefined && (await holdsCluster(dataDir))) return;
  const consequence = `so node ${options.id} would create a cluster of its own, which grants its own locks`;
  throw invalidArgument(
    readsVariables
      ? `Neither QUORATE_PEERS nor QUORATE_SEEDS is set, ${consequence}. Set one. If there is only one node, set QUORATE_SINGLE_NODE=true`
      : `${name} is undefined, ${consequence}. Give it a value. If there is only one node, set singleNode: true`,
  );
}
