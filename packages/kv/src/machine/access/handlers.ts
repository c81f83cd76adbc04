/**
 * Changes users and roles. Revoking something that was not granted is an error, because a typing mistake must not look
 * like a successful revocation.
 */
import {
  type accessCommands,
  type CommandResult,
  maxPermissionsPerRole,
  maxRemovals,
  maxRoles,
  maxRolesPerUser,
  maxTokensPerUser,
  maxUsers,
  type Role,
  textOfByteString,
  type User,
} from "@quorate/protocol";
import type { AccessState, ApplyContext, Handlers } from "../state/store.ts";

const builtInRoles: readonly string[] = ["admin", "backup", "monitor"];

export const accessHandlers: Handlers<keyof typeof accessCommands> = {
  addUser(context, { name, roles, hashes }) {
    const { users, removals } = context.state.access;
    if (users.has(name)) return invalid(`The user "${name}" already exists.`);
    if (users.size >= maxUsers) return tooMany(`A cluster can have at most ${maxUsers} users.`);
    const id = context.index;
    const user = { name, id, roles, tokens: hashes.map((hash) => ({ id, hash })) };
    const removal = removals.get(name) ?? removals.get("");
    return setUser(context, removal === undefined ? user : { ...user, revokedUntilMs: removal.atMs });
  },
  // The leader then proposes `releaseSessions` for the user's sessions.
  removeUser: (context, { name }) =>
    withUser(context, name, (user) => {
      const { access, accounts } = context.state;
      accounts.keyBytes.delete(user.id);
      accounts.headroomBytes.delete(user.id);
      return changed(context, { users: without(access.users, name), removals: removalsWith(context, user) });
    }),
  grantRole: (context, { name, role }) =>
    withUser(context, name, (user) => setUser(context, { ...user, roles: [...user.roles, role] })),
  revokeRole: (context, { name, role }) =>
    withUser(context, name, (user) =>
      user.roles.includes(role)
        ? setUser(context, withoutRole(user, role))
        : invalid(`The user "${name}" does not have the role "${role}".`),
    ),
  addToken: (context, { name, hash }) =>
    withUser(context, name, (user) =>
      setUser(context, { ...user, tokens: [...user.tokens, { id: context.index, hash }] }),
    ),
  revokeTokens: (context, { name, ids }) =>
    withUser(context, name, (user) => {
      const unknown = ids.find((id) => !user.tokens.some((token) => token.id === id));
      if (unknown !== undefined) return invalid(`The user "${name}" has no token ${unknown}.`);
      return setUser(context, { ...user, tokens: user.tokens.filter(({ id }) => !ids.includes(id)) });
    }),
  addRole(context, { name, permissions }) {
    if (roleExists(context, name)) return invalid(`The role "${name}" already exists.`);
    if (context.state.access.roles.size >= maxRoles) {
      return tooMany(`A cluster can have at most ${maxRoles} roles.`);
    }
    return setRole(context, { name, permissions });
  },
  removeRole: (context, { name }) =>
    withRole(context, name, () => {
      const { users, roles } = context.state.access;
      return changed(context, {
        users: new Map([...users.values()].map((user) => [user.name, withoutRole(user, name)])),
        roles: without(roles, name),
      });
    }),
  grantPermissions: (context, { name, permissions }) =>
    withRole(context, name, (role) =>
      setRole(context, { name, permissions: [...role.permissions, ...permissions] }),
    ),
  revokePermission: (context, { name, prefix }) =>
    withRole(context, name, (role) => {
      const permissions = role.permissions.filter((permission) => permission.prefix !== prefix);
      if (permissions.length < role.permissions.length) return setRole(context, { name, permissions });
      return invalid(
        `The role "${name}" has no permission for the prefix ${JSON.stringify(textOfByteString(prefix))}.`,
      );
    }),
};

function withUser({ state }: ApplyContext, name: string, run: (user: User) => CommandResult): CommandResult {
  const user = state.access.users.get(name);
  return user === undefined ? invalid(`The user "${name}" does not exist.`) : run(user);
}

function withRole({ state }: ApplyContext, name: string, run: (role: Role) => CommandResult): CommandResult {
  if (builtInRoles.includes(name)) return invalid(`The built-in role "${name}" cannot be changed.`);
  const role = state.access.roles.get(name);
  return role === undefined ? invalid(`The role "${name}" does not exist.`) : run(role);
}

function roleExists({ state }: ApplyContext, name: string): boolean {
  return builtInRoles.includes(name) || state.access.roles.has(name);
}

function setUser(context: ApplyContext, user: User): CommandResult {
  const roles = [...new Set(user.roles)];
  const unknown = roles.find((role) => !roleExists(context, role));
  if (unknown !== undefined) return invalid(`The role "${unknown}" does not exist.`);
  if (roles.length > maxRolesPerUser) return tooMany(`A user can have at most ${maxRolesPerUser} roles.`);
  if (user.tokens.length > maxTokensPerUser) {
    return tooMany(`A user can have at most ${maxTokensPerUser} tokens.`);
  }
  return changed(context, { users: new Map(context.state.access.users).set(user.name, { ...user, roles }) });
}

/** Stores the role. If it has several permissions for the same prefix, keeps only the last of them. */
function setRole(context: ApplyContext, role: Role): CommandResult {
  const permissions = [...new Map(role.permissions.map((each) => [each.prefix, each])).values()];
  if (permissions.length > maxPermissionsPerRole) {
    return tooMany(`A role can have at most ${maxPermissionsPerRole} prefixes.`);
  }
  return changed(context, {
    roles: new Map(context.state.access.roles).set(role.name, { ...role, permissions }),
  });
}

/** Beyond `maxRemovals` names, the oldest removal applies to every new user, so that no certificate becomes valid. */
function removalsWith({ state, timeMs }: ApplyContext, user: User): AccessState["removals"] {
  const { name, revokedUntilMs = 0 } = user;
  // The clock of this leader may be behind that of an earlier one.
  const atMs = Math.max(timeMs, revokedUntilMs);
  if (state.version < 2 || atMs === 0) return state.access.removals;
  const removals = new Map(without(state.access.removals, name)).set(name, { name, atMs });
  const [oldest, ...others] = without(removals, "").values();
  if (oldest === undefined || others.length < maxRemovals) return removals;
  removals.delete(oldest.name);
  return removals.set("", { name: "", atMs: Math.max(oldest.atMs, removals.get("")?.atMs ?? 0) });
}

function withoutRole(user: User, role: string): User {
  return { ...user, roles: user.roles.filter((name) => name !== role) };
}

function without<Value>(map: ReadonlyMap<string, Value>, name: string): ReadonlyMap<string, Value> {
  return new Map([...map].filter(([key]) => key !== name));
}

function changed({ state, index }: ApplyContext, change: Partial<AccessState>): CommandResult {
  state.access = { ...state.access, ...change };
  return { kind: "accessChanged", id: index };
}

function invalid(reason: string): CommandResult {
  return { kind: "malformed", reason };
}

function tooMany(limit: string): CommandResult {
  return { kind: "tooLarge", reason: `${limit} Remove one first.` };
}
