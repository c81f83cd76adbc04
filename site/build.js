/** Builds the site into dist/html. See "The documentation site" in CONTRIBUTING.md. */
import { cpSync, rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { build } from "vitepress";
import { guideSidebar, pagesFolder, publish, root, writePage } from "./pages.js";
import { writeReference } from "./reference.js";

const { base } = parseArgs({ options: { base: { type: "string", default: "/" } } }).values;

rmSync(`${root}site/dist`, { recursive: true, force: true });
publish("site/home.md");
publish("README.md");
cpSync(`${root}packages/node/src/dashboard/browser/icon.svg`, `${pagesFolder}/public/logo.svg`);

const guides = guideSidebar();
guides[0].items.unshift({ text: "Overview", link: "/overview.md" });
const { sidebars, properties } = await writeReference();
const sidebar = { "/": guides, ...sidebars };
// The configuration is loaded separately, also by `vitepress preview`.
writePage("site.json", JSON.stringify({ base: `/${base}/`.replace(/\/+/g, "/"), sidebar, properties }));
await build(`${root}site`);
console.log("The site is in site/dist/html. To view it, run `pnpm --dir site preview`.");
