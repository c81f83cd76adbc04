/** `quorate user` and `quorate role`. */
import { fchmodSync, fstatSync } from "node:fs";
import { choiceFormat, errorText, readText } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import { exitCodes, UsageError } from "../errors.ts";
import { listOption } from "../optionValues.ts";
import { type ParsedOptions, repeatedValues } from "../program.ts";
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
  const [action] = positionals;
  const printsToken = action === "rotate" || (action === "add" && !options["no-token"]);
  if (group === "user" && printsToken) protectOutput();
  const run = group === "user" ? userCommand : roleCommand;
  const { json, lines } = await withCluster(connectionOptions(options), (cluster) =>
    run(cluster, positionals, options),
  );
  for (const line of options.json ? json.map((item) => JSON.stringify(item)) : lines) {
    process.stdout.write(`${line}\n`);
  }
  return exitCodes.done;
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
    const roles = listOption(options, "roles") ?? [];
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
    const [read = [], write = []] = (["read", "write"] as const).map((flag) => repeatedValues(options, flag));
    refuseLists([...read, ...write], "Repeat --read or --write for each prefix.");
    await roles.add(name, { read, write });
  } else if (action === "grant") {
    const access = readText(choiceFormat(["read", "write"]), first, "ACCESS");
    if ((second === "") !== (options.all === true)) {
      throw new UsageError(
        "Specify either a PREFIX that is not empty, or --all to grant access to everything.",
      );
    }
    refuseLists([second], "Run the command once for each prefix.");
    await roles.grant(name, { [access]: [second] });
  } else if (action === "revoke") await roles.revoke(name, first);
  else await roles.remove(name);
  return { json: [{ name }], lines: [] };
}

function refuseLists(prefixes: readonly string[], remedy: string): void {
  const list = prefixes.find((prefix) => prefix.includes(","));
  if (list === undefined) return;
  throw new UsageError(
    `The prefix ${JSON.stringify(list)} contains a comma, which does not separate prefixes. ${remedy} ` +
      "For a prefix with a comma, call roles.grant() in a program.",
  );
}

function parseTokenId(text: string): number | "old" | "all" {
  if (text === "old" || text === "all") return text;
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
  // Omit the argument from the error, because the user may have passed a secret token instead of its ID.
  throw new UsageError('ID must be "old", "all", or a number shown by quorate user list.');
}
