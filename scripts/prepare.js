/** Builds the checkout after an install. See "Packaging" in ARCHITECTURE.md. */
import { execSync } from "node:child_process";

const { npm_command: command, npm_config_user_agent: agent = "" } = process.env;
const run = (line) => execSync(line, { stdio: "inherit" });

if (agent.startsWith("pnpm/")) run("pnpm --silent build");
// `npx quorate` in a checkout runs this script before each command.
else if (command !== "exec") run("npx --yes pnpm@12 install --frozen-lockfile");
