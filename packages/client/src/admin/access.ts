/** Implements `cluster.users` and `cluster.roles`. The client generates each token and sends only its hash. */

import { invalidArgument, type Random, randomHex, showValue } from "@quorate/base";
import type { RequestOptions } from "@quorate/client-base";
import { refusePattern, requireSeparator } from "@quorate/client-base/internal";
import {
  type AccessListing,
  accessCommands,
  type ByteString,
  type CommandOf,
  formatToken,
  type Permission,
  type Role,
  textOfByteString,
  utf8ByteString,
} from "@quorate/protocol";
import { hashSecret } from "@quorate/transport/client";
import type { ClusterRoles, ClusterUsers, Permissions } from "../api/access.ts";
import { checkOptions } from "../options.ts";
import { query, type RequestPorts } from "../rpc/retry.ts";
import { execute, expectResult, type Writer } from "../session/writer.ts";

interface AccessPorts extends RequestPorts {
  readonly writer: Writer;
  /** Generates tokens. The default implementation is cryptographically secure. */
  readonly random: Random;
}

const secretDigits = 64;

export function accessMethods(ports: AccessPorts): { users: ClusterUsers; roles: ClusterRoles } {
  return { users: clusterUsers(ports), roles: clusterRoles(ports) };
}

function clusterUsers(ports: AccessPorts): ClusterUsers {
  return {
    async list(options = {}) {
      const { users } = await list(ports, checkOptions("users.list", options));
      return users.map(({ name, roles, tokens }) => ({ name, roles, tokens: tokens.map(({ id }) => id) }));
    },
    async add(name, options = {}) {
      const { roles = [], withToken = true, ...request } = checkOptions("users.add", options);
      const secret = randomHex(ports.random, secretDigits);
      const hashes = withToken ? [hashSecret(secret)] : [];
      const id = await change(ports, { kind: "addUser", name, roles, hashes }, request);
      return withToken ? formatToken(name, id, secret) : "";
    },
    async remove(name, options = {}) {
      await change(ports, { kind: "removeUser", name }, checkOptions("users.remove", options));
    },
    async grant(name, role, options = {}) {
      await change(ports, { kind: "grantRole", name, role }, checkOptions("users.grant", options));
    },
    async revoke(name, role, options = {}) {
      await change(ports, { kind: "revokeRole", name, role }, checkOptions("users.revoke", options));
    },
    async rotate(name, options = {}) {
      const request = checkOptions("users.rotate", options);
      const secret = randomHex(ports.random, secretDigits);
      const id = await change(ports, { kind: "addToken", name, hash: hashSecret(secret) }, request);
      return formatToken(name, id, secret);
    },
    async revokeToken(name, token, options = {}) {
      const request = checkOptions("users.revokeToken", options);
      const user = (await list(ports, request)).users.find((each) => each.name === name);
      if (user === undefined) throw invalidArgument(`The user ${showValue(name)} does not exist.`);
      const all = user.tokens.map(({ id }) => id);
      const ids = token === "all" ? all : token === "old" ? all.slice(0, -1) : [token];
      if (ids.length > 0) await change(ports, { kind: "revokeTokens", name, ids }, request);
      return ids;
    },
  };
}

function clusterRoles(ports: AccessPorts): ClusterRoles {
  const prefixes = ({ permissions }: Role, wanted: Permission["access"]): string[] =>
    permissions.filter(({ access }) => access === wanted).map(({ prefix }) => textOfByteString(prefix));
  return {
    async list(options = {}) {
      const { roles } = await list(ports, checkOptions("roles.list", options));
      return roles.map((role) => ({
        name: role.name,
        read: prefixes(role, "read"),
        write: prefixes(role, "write"),
      }));
    },
    async add(name, options = {}) {
      const checked = checkOptions("roles.add", options);
      await change(ports, { kind: "addRole", name, permissions: permissionsOf(checked) }, checked);
    },
    async remove(name, options = {}) {
      await change(ports, { kind: "removeRole", name }, checkOptions("roles.remove", options));
    },
    async grant(name, options = {}) {
      const checked = checkOptions("roles.grant", options);
      const permissions = permissionsOf(checked);
      if (permissions.length === 0) throw invalidArgument("Specify at least one prefix to read or write.");
      await change(ports, { kind: "grantPermissions", name, permissions }, checked);
    },
    async revoke(name, prefix, options = {}) {
      const request = checkOptions("roles.revoke", options);
      await change(ports, { kind: "revokePermission", name, prefix: prefixOf(prefix) }, request);
    },
  };
}

async function list(ports: AccessPorts, options: RequestOptions): Promise<AccessListing> {
  return (await query(ports, { kind: "listAccess" }, options)).body.listing;
}

/** Returns the id of the user or token that the command created. */
async function change(
  ports: AccessPorts,
  command: CommandOf<keyof typeof accessCommands>,
  options: RequestOptions,
): Promise<number> {
  const problem = accessCommands[command.kind].codec.validate(command as never, command.kind);
  if (problem !== undefined) throw invalidArgument(`Invalid argument: ${problem}.`);
  return expectResult(await execute(ports, command, options), "accessChanged").id;
}

function permissionsOf(given: Permissions): Permission[] {
  return (["read", "write"] as const).flatMap((access) =>
    (given[access] ?? []).map((text) => {
      const prefix = prefixOf(text);
      requireSeparator("role", text);
      return { prefix, access };
    }),
  );
}

function prefixOf(prefix: string): ByteString {
  refusePattern(prefix);
  const bytes = typeof prefix === "string" ? utf8ByteString(prefix) : undefined;
  if (bytes === undefined) throw invalidArgument("A prefix must be a string of valid Unicode.");
  return bytes;
}
