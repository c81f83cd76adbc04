/** The flags of `quorate node` that set an option of `join()`. They derive from the schema of those options. */
import { parseText } from "@quorate/base/options";
import { assign } from "@quorate/client/internal";
import { settings } from "@quorate/node/internal/environment";
import type { Flags } from "../optionTable.ts";

const flagged = settings.flatMap(({ path, schema }) => {
  const [name, value] = schema.setting?.flag?.slice(2).split(" ") ?? [];
  return name === undefined ? [] : [{ name, value, about: schema.setting?.help ?? "", path, schema }];
});

export const nodeFlags: Flags = Object.fromEntries(flagged.map((flag) => [flag.name, flag]));

/** Sets the option of each given flag in `options`. Throws `INVALID_ARGUMENT` if a flag's value is invalid. */
export function applyFlags(
  options: Record<string, unknown>,
  given: Readonly<Record<string, string | true>>,
): void {
  for (const { name, path, schema } of flagged) {
    const text = given[name];
    // A flag without a value turns its option on, unless its name is negative.
    if (text === true) {
      assign(options, path, !name.startsWith("no-"));
    } else if (text !== undefined) {
      assign(options, path, parseText(schema, text, `--${name}`));
    }
  }
}
