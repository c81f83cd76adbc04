/** `quorate user` and `quorate role`. */
import type { Cluster } from "@quorate/client";
import { exitCodes, UsageError } from "../errors.ts";
import { textOption } from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";
import { textTable } from "../textTable.ts";
import { connectionOptions, withCluster } from "./connection.ts";

interface Output {
  readonly json: readonly object[];
  readonly lines: readonly string[];
}

export async function runAccess(
  group: "user" | "role",
  positionals: readonly string[],
  options: ParsedOptions,
): Promise<number> {
  const run = group === "user" ? userCommand : roleCommand;
  const { json, lines } = await withCluster(connectionOptions(options), (cluster) =>
    run(cluster, positionals, options),
  );
  for (const line of options.json ? json.map((item) => JSON.stringify(item)) : lines) {
    process.stdout.write(`${line}\n`);
  }
  return exitCodes.done;
}

async function userCommand(
  { users }: Cluster,
  [action, name = "", argument = ""]: readonly string[],
  options: ParsedOptions,
): Promise<Output> {
  if (action === "list") {
    const json = await users.list();
    const rows = json.map((user) => [user.name, user.roles.join() || "-", user.tokens.join() || "-"]);
    return { json, lines: textTable(["USER", "ROLES", "TOKENS"], rows) };
  }
  if (action === "revoke-token") {
    const revoked = await users.revokeToken(name, parseTokenId(argument));
    return { json: [{ name, revoked }], lines: [`revoked tokens: ${revoked.join() || "none"}`] };
  }
  let token = "";
  if (action === "add") {
    const roles = textOption(options, "roles")?.split(",") ?? [];
    token = await users.add(name, { roles, withToken: !options["no-token"] });
  } else if (action === "rotate") token = await users.rotate(name);
  else if (action === "grant" || action === "revoke") await users[action](name, argument);
  else await users.remove(name);
  return token === "" ? { json: [{ name }], lines: [] } : { json: [{ name, token }], lines: [token] };
}

async function roleCommand(
  { roles }: Cluster,
  [action, name = "", first = "", second = ""]: readonly string[],
  options: ParsedOptions,
): Promise<Output> {
  if (action === "list") {
    const json = await roles.list();
    const quoted = (prefixes: readonly string[]): string =>
      prefixes.map((each) => JSON.stringify(each)).join(" ") || "-";
    const rows = json.map((role) => [role.name, quoted(role.read), quoted(role.write)]);
    return { json, lines: textTable(["ROLE", "READ", "WRITE"], rows) };
  }
  if (action === "add") {
    const given = (option: "read" | "write"): string[] => [textOption(options, option) ?? []].flat();
    await roles.add(name, { read: given("read"), write: given("write") });
  } else if (action === "grant") {
    if (first !== "read" && first !== "write") {
      throw new UsageError(`ACCESS must be "read" or "write", but is "${first}".`);
    }
    if ((second === "") !== (options.all === true)) {
      throw new UsageError(
        "Specify either a PREFIX that is not empty, or --all to grant access to everything.",
      );
    }
    await roles.grant(name, { [first]: [second] });
  } else if (action === "revoke") await roles.revoke(name, first);
  else await roles.remove(name);
  return { json: [{ name }], lines: [] };
}

function parseTokenId(text: string): number | "old" | "all" {
  if (text === "old" || text === "all") return text;
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
  // Omit the argument from the error, because the user may have passed a secret token instead of its ID.
  throw new UsageError('ID must be "old", "all", or a number shown by quorate user list.');
}
