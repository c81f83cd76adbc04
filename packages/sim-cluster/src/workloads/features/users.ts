/** Changes users, tokens and roles while the users read, write and fill the quota. Each has its own role. */

import type { ErrorCode } from "@quorate/base";
import type { ClientCluster } from "@quorate/client/internal";
import { type Command, type Principal, parseToken } from "@quorate/protocol";
import type { DeterministicRandom } from "../../environment/random.ts";
import { acceptError } from "../../invariants/errors.ts";
import type { LoggedCommand } from "../referenceStore.ts";
import type { Feature, FeatureContext } from "./feature.ts";

const names = ["ann", "bob"];
const prefixes = ["u/a/", "u/b/"];
/** A paused queue counts 2 KiB, so the users' queues reach the last quarter of this quota, but cannot fill it. */
const quotaBytes = 262_144;
const denials: readonly ErrorCode[] = ["PERMISSION_DENIED", "UNAUTHENTICATED"];
const queues = Array.from({ length: 108 }, (_, at) => `u/a/${at}`);

interface User {
  readonly id: number;
  readonly tokens: Set<number>;
  hasRole: boolean;
  /** What the user has added to the last quarter of the quota. */
  sharedBytes: number;
}

export class Users implements Feature<"users"> {
  /** Concurrent actions can add or remove the same thing twice. */
  readonly expectedErrors: readonly ErrorCode[] = [...denials, "INVALID_ARGUMENT", "TOO_LARGE"];
  readonly #users = new Map<string, User>();
  /** The access that each role gives, by prefix. */
  readonly #roles = new Map<string, Map<string, "read" | "write">>();
  /** A client for each of the latest tokens, whether or not it is still valid. */
  readonly #logins: { readonly client: ClientCluster; readonly principal: Principal }[] = [];
  /** Called after each change of the permissions, for the calls in flight. */
  readonly #watchers = new Set<() => void>();
  #sharedBytes = 0;
  readonly #context: FeatureContext;

  constructor(context: FeatureContext) {
    this.#context = context;
  }

  async allow({ roles, users }: ClientCluster, random: DeterministicRandom): Promise<void> {
    const name = random.pick(names);
    if (this.#roles.has(name)) await roles.grant(name, { write: [random.pick(prefixes)] });
    else await roles.add(name, { write: prefixes });
    if (this.#users.get(name)?.hasRole === false) return users.grant(name, name);
    const token = await (this.#users.has(name) ? users.rotate(name) : users.add(name, { roles: [name] }));
    const principal = parseToken(token)?.principal as Principal;
    if (this.#logins.push({ client: this.#context.connect(token), principal }) > 3) {
      await this.#logins.shift()?.client.close();
    }
  }

  /** A user's call races with the restriction, so that it can pass the server and still be denied in the log. */
  async restrict(admin: ClientCluster, random: DeterministicRandom): Promise<void> {
    const { roles, users } = admin;
    const name = random.pick(names);
    const prefix = random.pick(prefixes);
    const restriction = random.pick<() => Promise<unknown>>([
      () => roles.grant(name, { read: [prefix] }),
      () => roles.revoke(name, prefix),
      () => roles.remove(name),
      () => users.revoke(name, name),
      () => users.revokeToken(name, "old"),
      () => users.remove(name),
    ]);
    await Promise.all([restriction(), this.use(admin, random)]);
  }

  /** The outcome of a call must agree with the permissions at some time during the call. */
  async use(_admin: ClientCluster, random: DeterministicRandom): Promise<void> {
    if (this.#logins.length === 0) return;
    const { client, principal } = random.pick(this.#logins);
    const key = `${random.pick(prefixes)}key`;
    const access = random.pick(["read", "read", "write", "write", "write", "grant"] as const);
    const verdicts = new Set<boolean>();
    const watcher = (): unknown => verdicts.add(access !== "grant" && this.#permits(principal, key, access));
    watcher();
    this.#watchers.add(watcher);
    try {
      if (access === "grant") await client.roles.grant(principal.user, { write: [`${key}/`] });
      else if (access === "read") await client.kv.get(key);
      else await client.kv.put(key, 0, { attached: random.happens(0.3) });
      this.#context.assert(verdicts.has(true), `${principal.user} could ${access} ${key} without permission`);
    } catch (error) {
      // `expectedErrors` is too wide for this call.
      if (!acceptError(this.#context.cluster.checks.history, principal.user, error, denials)) return;
      if (!denials.includes(error.code)) throw error;
      this.#context.assert(
        verdicts.has(false),
        `${principal.user} may ${access} ${key}, but: ${error.message}`,
      );
    } finally {
      this.#watchers.delete(watcher);
    }
  }

  async fill(admin: ClientCluster, random: DeterministicRandom): Promise<void> {
    if (this.#logins.length === 0) return;
    const { client } = random.pick(this.#logins);
    await admin.setLimits({ quotaBytes });
    const missing = queues.filter((name) => !this.#context.store.queues.byName.has(name));
    await Promise.all(missing.map((name) => client.queue(name).pause()));
  }

  applied({ command, result, principal }: LoggedCommand): void {
    const { cluster, assert, store } = this.#context;
    if (result.kind === "accessChanged") {
      this.#changed(command, result.id);
      for (const watcher of this.#watchers) watcher();
    }
    const before = this.#sharedBytes;
    this.#sharedBytes = Math.max(0, store.bytes - 0.75 * store.limits.quotaBytes);
    for (const [name, user] of this.#users) {
      const growth = name === principal?.user ? this.#sharedBytes - before : 0;
      user.sharedBytes = Math.min(this.#sharedBytes, Math.max(0, user.sharedBytes + growth));
      assert(user.sharedBytes <= quotaBytes / 16, `${name} holds more than its share of the quota`);
    }
    if (principal === undefined || (command.kind !== "put" && command.kind !== "pauseQueue")) return;
    const key = command.kind === "put" ? command.key : command.name;
    const isPermitted = this.#permits(principal, key, "write");
    assert(
      isPermitted === (result.kind !== "denied"),
      `a write of ${principal.user} to ${key} returns ${result.kind}`,
    );
    if (!isPermitted) cluster.checks.history.probe("write denied in the log");
    if (result.kind !== "quotaExceeded" || result.neededBytes > quotaBytes) return;
    cluster.checks.history.probe("share of a user reached");
    const wanted = (this.#users.get(principal.user)?.sharedBytes ?? 0) + result.neededBytes - store.bytes;
    assert(wanted > quotaBytes / 16, `${principal.user} is refused within its share of the quota`);
  }

  /** The sessions of removed users must end. */
  finish(): Promise<void> {
    const { store, until } = this.#context;
    const exists = (owner: number): boolean =>
      owner === 0 || [...this.#users.values()].some(({ id }) => id === owner);
    return until(() => [...store.sessions.values()].every(({ owner }) => exists(owner)));
  }

  #permits({ user: name, id }: Principal, key: string, wanted: "read" | "write"): boolean {
    const user = this.#users.get(name);
    const access = this.#roles.get(name)?.get(key.slice(0, "u/a/".length));
    return user?.hasRole === true && user.tokens.has(id) && (access === "write" || access === wanted);
  }

  #changed(command: Command, id: number): void {
    const { kind } = command;
    const name = "name" in command ? command.name : "";
    const user = this.#users.get(name);
    if (kind === "addUser") {
      this.#users.set(name, { id, tokens: new Set([id]), hasRole: true, sharedBytes: 0 });
    }
    if (kind === "removeUser") this.#users.delete(name);
    if (kind === "addToken") user?.tokens.add(id);
    if (kind === "revokeTokens") for (const token of command.ids) user?.tokens.delete(token);
    if (kind === "addRole") this.#roles.set(name, new Map());
    if (kind === "removeRole") this.#roles.delete(name);
    if (kind === "revokePermission") this.#roles.get(name)?.delete(command.prefix);
    if ("permissions" in command) {
      for (const { prefix, access } of command.permissions) this.#roles.get(name)?.set(prefix, access);
    }
    if (user && ["grantRole", "revokeRole", "removeRole"].includes(kind)) user.hasRole = kind === "grantRole";
  }
}
