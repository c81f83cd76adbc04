/** Users and roles: their records, and the commands that change them. */

import {
  byteString,
  type Field,
  listOf,
  oneOf,
  optional,
  positive,
  since,
  struct,
  where,
} from "@quorate/base/pure";
import type { ByteString } from "../types.ts";
import { command } from "./row.ts";

export const maxUsers = 1_024;
export const maxRemovals = 1_024;
export const maxRoles = 256;
export const maxRolesPerUser = 16;
export const maxTokensPerUser = 8;
export const maxPermissionsPerRole = 32;
const maxPrefixBytes = 256;

/** Applies to the keys and the lease names that start with `prefix`. */
export interface Permission {
  readonly prefix: ByteString;
  readonly access: "read" | "write";
}

export interface Role {
  readonly name: string;
  readonly permissions: readonly Permission[];
}

/**
 * The ids of users and tokens are log indexes. An id is never reused, so a new user inherits nothing from a removed
 * user with the same name.
 */
export interface User {
  readonly name: string;
  readonly id: number;
  readonly roles: readonly string[];
  /** The user's tokens, oldest first. `hash` is the SHA-256 of the token's secret. In a listing, `hash` is empty. */
  readonly tokens: readonly { readonly id: number; readonly hash: ByteString }[];
  /** A certificate that was issued until this Unix time may belong to a removed user. A listing omits the time. */
  readonly revokedUntilMs?: number | undefined;
}

/** When a user was removed, in Unix time. The empty name stands for all removals that are no longer listed. */
export interface Removal {
  readonly name: string;
  readonly atMs: number;
}

/** An authenticated user. */
export interface Principal {
  readonly user: string;
  readonly via: "token" | "certificate";
  /** The id of the token. If the user authenticated with a certificate, this is the id of the user. */
  readonly id: number;
}

export interface AccessListing {
  readonly users: readonly User[];
  readonly roles: readonly Role[];
}

/** Returns true if `text` is a valid name for a user or a role. */
export function isAccessName(text: string): boolean {
  return /^[A-Za-z0-9][\w.@-]{0,63}$/.test(text);
}

function nameProblem(value: string): string | undefined {
  return typeof value === "string" && isAccessName(value)
    ? undefined
    : "a user or role name must have 1 to 64 letters, digits or characters from _.@- and start with a letter or digit";
}

const name: Field<string> = { ...where(byteString(1, 64), nameProblem), validate: nameProblem };
const prefix = byteString(0, maxPrefixBytes);
const roles = listOf(name, maxRolesPerUser, 0);
const permissions = listOf(
  struct<Permission>({ prefix, access: oneOf(["read", "write"]) }),
  maxPermissionsPerRole,
  0,
);
const hash = byteString(32, 32);

function userWith(tokenHash: Field<ByteString>): Field<User> {
  const tokens = listOf(struct({ id: positive, hash: tokenHash }), maxTokensPerUser, 0);
  return struct<User>({ name, id: positive, roles, tokens, revokedUntilMs: since(2, optional(positive)) });
}

export const roleField = struct<Role>({ name, permissions });
export const userField = userWith(hash);
export const removalField = since(2, struct<Removal>({ name: byteString(0, 64), atMs: positive }));
export const principalField = struct<Principal>({
  user: name,
  via: oneOf(["token", "certificate"]),
  id: positive,
});
export const listingField = struct<AccessListing>({
  users: listOf(userWith(byteString(0, 32)), maxUsers, 0),
  roles: listOf(roleField, maxRoles, 0),
});

/**
 * A token contains its id, which is the index of the log entry that created the token. If a node has not applied that
 * entry yet, it can tell from the id that the unknown token may still be valid.
 */
export function formatToken(user: string, id: number, secret: string): string {
  return `quorate_${user}_${id}_${secret}`;
}

export function parseToken(
  token: string,
): { readonly principal: Principal; readonly secret: string } | undefined {
  const [, user, id, secret] = /^quorate_([\w.@-]{1,64})_([1-9]\d{0,14})_([0-9a-f]{64})$/.exec(token) ?? [];
  if (user === undefined || secret === undefined) return undefined;
  return { principal: { user, via: "token", id: Number(id) }, secret };
}

const admin = { since: 1, access: "admin" } as const;

export const accessCommands = {
  /** `hashes` contains the hash of the first token, if the user is created with a token. */
  addUser: command({ opcode: 50, ...admin, fields: { name, roles, hashes: listOf(hash, 1, 0) } }),
  removeUser: command({ opcode: 51, ...admin, fields: { name } }),
  grantRole: command({ opcode: 52, ...admin, fields: { name, role: name } }),
  revokeRole: command({ opcode: 53, ...admin, fields: { name, role: name } }),
  addToken: command({ opcode: 54, ...admin, fields: { name, hash } }),
  revokeTokens: command({ opcode: 55, ...admin, fields: { name, ids: listOf(positive, maxTokensPerUser) } }),
  addRole: command({ opcode: 56, ...admin, fields: { name, permissions } }),
  /** Also revokes the role from all users who have it. */
  removeRole: command({ opcode: 57, ...admin, fields: { name } }),
  /** Adds permissions to a role. Each new permission replaces any existing permission with the same prefix. */
  grantPermissions: command({ opcode: 58, ...admin, fields: { name, permissions } }),
  revokePermission: command({ opcode: 59, ...admin, fields: { name, prefix } }),
};
