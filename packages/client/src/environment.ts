/** Reads options from `QUORATE_*` variables, for `connect()`, `join()` and the CLI. */
import {
  edits,
  findVariable,
  invalidArgument,
  isRecord,
  lastLineOf,
  readVariable,
  rejectUnknownOptions,
} from "@quorate/base";
import { type AnyOptionSet, type AnySchema, parseText } from "@quorate/base/options";
import type { ConnectOptions, Environment } from "./api/cluster.ts";
import { connectOptions } from "./options.ts";

/** An option that has a variable, and possibly a flag. */
export interface Setting {
  /** The name of the option, followed by the name of the field if the option is nested. */
  readonly path: readonly [string, string?];
  readonly schema: AnySchema;
  readonly variable: string;
}

export function listSettings({ entries }: AnyOptionSet): readonly Setting[] {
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

/** A variable is named after its option: `snapshots.everyBytes` is `QUORATE_SNAPSHOTS_EVERY_BYTES`. */
function variableOf(path: string): string {
  // The TLS variables are named after the CLI flags, such as --tls-cert, so they have no `_FILE` suffix.
  const name = path.replace(/^(tls\..*)File$/, "$1");
  return `QUORATE_${name.replace(/\.|(?=[A-Z])/g, "_").toUpperCase()}`;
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
 * Every variable of a client, a node or the CLI, because they may share an environment. The names are listed here so
 * that a client need not load the options of a node. A test compares them with the options.
 */
export const knownVariables: readonly string[] = `
  ENDPOINTS TOKEN TOKEN_FILE ALLOW_PLAINTEXT_TOKEN SECRET SECRET_FILE TLS_CERT TLS_KEY TLS_CA
  ID PEERS SEEDS SINGLE_NODE BOOTSTRAP LEARNER LISTEN ADVERTISE DATA_DIR DIRECTORY_WAIT_MS ISOLATION INSECURE
  ALLOWED_HOSTS UI ETCD_LISTEN ETCD_ADVERTISE HEARTBEAT_MS ELECTION_TIMEOUT_MS PRIORITY MIN_REVISION
  SMALL_REVISIONS AUTOPILOT AUTOPILOT_DEAD_AFTER_MS AUTOPILOT_REPLACE_AFTER_MS AUTOPILOT_STABLE_AFTER_MS
  AUTOPILOT_MAX_SPARES AUTOPILOT_BOOTSTRAP_DELAY_MS SNAPSHOTS_EVERY_ENTRIES SNAPSHOTS_EVERY_BYTES
  SNAPSHOTS_TRAILING_ENTRIES SNAPSHOTS_MAX_BYTES_PER_SECOND
  LOG_LEVEL TERM DEADLINE RUN_ID ATTEMPT SUPERVISED`
  .trim()
  .split(/\s+/)
  .map((name) => `QUORATE_${name}`);

/**
 * Matches `NAME=VALUE` for the variables that Kubernetes injects for a service such as `quorate` or
 * `quorate-headless`. See "Discovering services" in the Kubernetes documentation.
 */
const serviceLink =
  /^\w+_(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT_\d+_(TCP|UDP|SCTP)(_ADDR|_PORT|_PROTO)?=|PORT=(tcp|udp|sctp):)/;

/** Variables of tests, of build scripts, and of Docker's link to a container named `quorate`. */
const foreignName = /^QUORATE_(TEST_|ENV_|NAME$|VERSION$)/;

/** Advice for the names that other programs suggest. */
const habits: Readonly<Record<string, string>> = {
  QUORATE_NODE_ID: "use QUORATE_ID",
  QUORATE_PORT: "use QUORATE_LISTEN with a host and a port",
};

/** Returns the `QUORATE_*` name that `name` is, or nearly is: in another case, with stray signs, or with a typo. */
function meantName(name: string): string | undefined {
  const upper = lastLineOf(name).toUpperCase();
  const joined = knownVariables.find((known) => known.replace("_", "") === upper);
  if (joined !== undefined) return joined;
  const [, head = "", rest = ""] = /^[\W_]*([A-Z]{6,8})[\W_](.*)/.exec(upper) ?? [];
  const isNear = edits(head, "QUORATE") <= 1 || [...head].sort().join("") === "AEOQRTU";
  return isNear ? `QUORATE_${rest.trim().replace(/\W/g, "_")}` : undefined;
}

/** Throws `INVALID_ARGUMENT` for a name that is nearly a variable of Quorate, because it would have no effect. */
function checkVariableNames(env: Environment): void {
  const names = Object.fromEntries(knownVariables.map((name) => [name, true]));
  for (const [name, value] of Object.entries(env)) {
    const meant = value === undefined ? undefined : meantName(name);
    if (meant === undefined || foreignName.test(meant)) continue;
    if (serviceLink.test(`${meant}=${typeof value === "string" ? value : ""}`)) continue;
    const known = Object.hasOwn(names, meant);
    if (known && findVariable(env, meant) !== undefined) continue;
    const hintFor = (): string | undefined => (known ? `rename it to ${meant}` : habits[meant]);
    const shown = /^\w+$/.test(name) ? name : JSON.stringify(name);
    rejectUnknownOptions({ [shown]: value }, { call: "the environment", names, hintFor });
  }
}

/** In order of precedence. A token comes first, because it usually allows less than the peer secret. */
const credentials = ["tokenFile", "token", "secretFile", "secret"];

/** Groups of mutually exclusive options. If the caller sets one option of a group, all their variables are ignored. */
const alternatives: readonly (readonly string[])[] = [["peers", "seeds"], credentials, ["dataDir", "memory"]];

/**
 * Returns the options that are set in `env` but not in `given`. Throws `INVALID_ARGUMENT` if a variable is unknown,
 * empty or malformed.
 */
export function readSettings(
  settings: readonly Setting[],
  env: Environment,
  given: Readonly<Record<string, unknown>>,
  expand: (text: string, setting: Setting) => string = (text) => text,
): Record<string, unknown> {
  if (!isRecord(env)) throw invalidArgument("env must be an object, such as process.env");
  checkVariableNames(env);
  const options: Record<string, unknown> = {};
  for (const setting of settings) {
    const { path, schema, variable } = setting;
    const rivals = alternatives.find((names) => names.includes(path[0])) ?? [path[0]];
    const text = rivals.some((each) => given[each] !== undefined) ? undefined : readVariable(env, variable);
    if (text !== undefined) assign(options, path, parseText(schema, expand(text, setting), variable));
  }
  for (const name of credentials.filter((each) => each in options).slice(1)) delete options[name];
  return options;
}

/** Adds the options of a client that `given` omits and `env` sets. Throws `INVALID_ARGUMENT`. */
export function withClientVariables(
  env: Environment,
  given: Partial<ConnectOptions>,
): Partial<ConnectOptions> {
  // A client certificate is a credential too, so a variable must not make the client act as someone else.
  const hasCertificate = (given.tls?.cert ?? given.tls?.certFile) !== undefined;
  const taken = hasCertificate ? { ...given, token: "" } : given;
  return { ...given, ...readSettings(listSettings(connectOptions), env, taken) };
}
