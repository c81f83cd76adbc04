import { choiceFormat, readText } from "@quorate/base";
import type { Run } from "../commandSpec.ts";
import { UsageError } from "../errors.ts";
import { repeatedValues } from "../optionValues.ts";
import { print, textTable } from "../textTable.ts";
import { connected } from "./connection.ts";

export const runList: Run = connected(async ({ roles }, _, options) => {
  const found = await roles.list();
  const quoted = (prefixes: readonly string[]): string =>
    prefixes.map((each) => JSON.stringify(each)).join(" ") || "-";
  const rows = found.map((role) => [role.name, quoted(role.read), quoted(role.write)]);
  print(options, found, textTable(["ROLE", "READ", "WRITE"], rows));
});

export const runAdd: Run = connected(async ({ roles }, [name = ""], options) => {
  const read = repeatedValues(options, "read");
  const write = repeatedValues(options, "write");
  refuseLists([...read, ...write], "Repeat --read or --write for each prefix.");
  await roles.add(name, { read, write });
  print(options, { name }, []);
});

export const runGrant: Run = connected(async ({ roles }, [name = "", given = "", prefix = ""], options) => {
  const access = readText(choiceFormat(["read", "write"]), given, "ACCESS");
  if ((prefix === "") !== (options.all === true)) {
    throw new UsageError(
      "Specify either a PREFIX that is not empty, or --all to grant access to everything.",
    );
  }
  refuseLists([prefix], "Run the command once for each prefix.");
  await roles.grant(name, { [access]: [prefix] });
  print(options, { name }, []);
});

export const runRevoke: Run = connected(async ({ roles }, [name = "", prefix = ""], options) => {
  await roles.revoke(name, prefix);
  print(options, { name }, []);
});

export const runRemove: Run = connected(async ({ roles }, [name = ""], options) => {
  await roles.remove(name);
  print(options, { name }, []);
});

function refuseLists(prefixes: readonly string[], remedy: string): void {
  const list = prefixes.find((prefix) => prefix.includes(","));
  if (list === undefined) return;
  throw new UsageError(
    `The prefix ${JSON.stringify(list)} contains a comma, which does not separate prefixes. ${remedy} ` +
      "For a prefix with a comma, call roles.grant() in a program.",
  );
}
