/** Builds the checkout after an install. See "Packaging" in ARCHITECTURE.md. */
import { execSync } from "node:child_process";
import { basename } from "node:path";

// The user agent would mislead, because npm inherits it from a script of pnpm.
const { npm_command: command, npm_execpath: installer = "" } = process.env;
const run = (line) => execSync(line, { stdio: "inherit" });

if (basename(installer).startsWith("pnpm")) run("pnpm --silent build");
// `npx quorate` in a checkout runs this script before each command.
else if (command !== "exec") run("npx --yes pnpm@12 install --frozen-lockfile");
