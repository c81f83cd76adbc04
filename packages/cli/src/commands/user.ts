import { fchmodSync, fstatSync } from "node:fs";
import { errorText } from "@quorate/base";
import type { Run } from "../commandSpec.ts";
import { UsageError } from "../errors.ts";
import { listOption } from "../optionValues.ts";
import { print, textTable } from "../textTable.ts";
import { connected } from "./connection.ts";

export const runList: Run = connected(async ({ users }, _, options) => {
  const found = await users.list();
  const rows = found.map((user) => [user.name, user.roles.join() || "-", user.tokens.join() || "-"]);
  print(options, found, textTable(["USER", "ROLES", "TOKENS"], rows));
});

export const runAdd: Run = connected(async ({ users }, [name = ""], options) => {
  const withToken = !options["no-token"];
  if (withToken) protectOutput();
  const token = await users.add(name, { roles: listOption(options, "roles") ?? [], withToken });
  print(options, withToken ? { name, token } : { name }, withToken ? [token] : []);
});

export const runRotate: Run = connected(async ({ users }, [name = ""], options) => {
  protectOutput();
  const token = await users.rotate(name);
  print(options, { name, token }, [token]);
});

export const runRevokeToken: Run = connected(async ({ users }, [name = "", id = ""], options) => {
  const revoked = await users.revokeToken(name, parseTokenId(id));
  print(options, { name, revoked }, [`revoked tokens: ${revoked.join() || "none"}`]);
});

export const runGrant: Run = change("grant");
export const runRevoke: Run = change("revoke");
export const runRemove: Run = change("remove");

function change(method: "grant" | "revoke" | "remove"): Run {
  return connected(async ({ users }, [name = "", role = ""], options) => {
    await (method === "remove" ? users.remove(name) : users[method](name, role));
    print(options, { name }, []);
  });
}

/** Makes standard output private if it is a file. Call this before a token exists, because it is shown only once. */
function protectOutput(): void {
  // Without `bigint`, the `stat` of a pipe breaks how Node.js resolves linked modules (nodejs/node#51142).
  const stats = fstatSync(1, { bigint: true });
  if (!stats.isFile() || (stats.mode & 0o077n) === 0n || process.platform === "win32") return;
  try {
    fchmodSync(1, Number(stats.mode & 0o700n));
  } catch (error) {
    throw new UsageError(
      `The file that would receive the token cannot be made private: ${errorText(error)}. Use your own file or a pipe.`,
    );
  }
}

function parseTokenId(text: string): number | "old" | "all" {
  if (text === "old" || text === "all") return text;
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
  // Omit the argument from the error, because the user may have passed a secret token instead of its ID.
  throw new UsageError('ID must be "old", "all", or a number shown by quorate user list.');
}
