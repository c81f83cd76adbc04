/**
 * Bundles the dashboard for the browser, and then builds the `quorate` package in `dist/package`. In a checkout, the
 * CLI and `require("quorate")` use that package, and an install from Git consists of it.
 */
import { cpSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { notices } from "../../scripts/bundlePackage.js";
import { writePackage } from "../../scripts/writePackage.js";
import { bundleIsCurrent } from "./bin/bundle.js";

const here = (path) => fileURLToPath(new URL(path, import.meta.url));
const dashboard = "../node/dist/ui";

async function bundleDashboard() {
  const styles = ["../node/node_modules/uplot/dist/uPlot.min.css", "../node/src/dashboard/browser/style.css"];
  const icon = "../node/src/dashboard/browser/icon.svg";
  const changedMs = (path) => statSync(here(path), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const inputMs = Math.max(
    ...[...styles, icon, "../node/dist/dashboard/browser/.tsbuildinfo"].map(changedMs),
  );
  if (changedMs(`${dashboard}/app.js`) > inputMs) return;
  const { build } = await import("rolldown");
  const { output } = await build({
    input: here("../node/dist/dashboard/browser/main.js"),
    logLevel: "warn",
    write: false,
    output: { minify: true },
  });
  const read = (path) => readFileSync(here(path), "utf8");
  const files = {
    "THIRD-PARTY-NOTICES.txt": notices(output[0].moduleIds),
    "icon.svg": read(icon),
    "app.css": styles.map(read).join("\n"),
    "app.js": output[0].code,
  };
  mkdirSync(here(dashboard), { recursive: true });
  for (const [name, text] of Object.entries(files)) writeFileSync(here(`${dashboard}/${name}`), text);
}

await bundleDashboard();
if (!bundleIsCurrent()) await writePackage("quorate", here("dist/package"), { forRoot: true });
cpSync(here(dashboard), here("dist/package/dist/ui"), { recursive: true });
