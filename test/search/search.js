/** The entry point of `pnpm test:search`. */
import { openSources } from "../harness/openSources.js";

const { load, close } = await openSources();
const { runCommand } = await load("test/search/command.ts").finally(close);
process.exitCode = await runCommand(process.argv.slice(2).filter((word) => word !== "--"));
