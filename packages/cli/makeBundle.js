/**
 * Bundles the dashboard for the browser. Also bundles the `node` and `cluster` commands, because loading separate
 * modules dominates a node's startup time.
 */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { bundleIsCurrent } from "./bin/bundle.js";

const here = (path) => fileURLToPath(new URL(path, import.meta.url));

/** Not bundled: native code, packages that start workers, optional dependencies of `ws`, gRPC, and other commands. */
const external = (id, importer) =>
  ["level", "pino", "bufferutil", "utf-8-validate"].includes(id) ||
  ["@grpc/grpc-js", "protobufjs/minimal.js"].includes(id) ||
  (importer === here("dist/main.js") && /^\.\/(commands|demo|sim)\//.test(id));

/** Returns the license texts of the packages that contain `modules`. */
function notices(modules) {
  const folders = modules.flatMap(
    (id) => /^.*\/node_modules\/(@[^/]+\/)?[^/]+/.exec(id.replaceAll("\\", "/"))?.[0] ?? [],
  );
  const sections = [...new Set(folders)].sort().map((folder) => {
    const read = (file) => readFileSync(`${folder}/${file}`, "utf8").trim();
    const { name, version, license } = JSON.parse(read("package.json"));
    const files = readdirSync(folder).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file));
    if (files.length === 0) throw new Error(`Cannot bundle ${name}, because it has no license file.`);
    return [`=== ${name} ${version} (${license})`, ...files.map(read)].join("\n\n");
  });
  return `This bundle contains code from the following packages.\n\n${sections.join("\n\n")}\n`;
}

/**
 * Writes the dashboard files to both the node and the cli package. The server looks for the files in the package that it
 * runs from, and the CLI bundle contains a copy of the server.
 */
async function bundleDashboard() {
  const folders = ["../node/dist/ui", "dist/ui"];
  const styles = ["../node/node_modules/uplot/dist/uPlot.min.css", "../node/src/dashboard/browser/style.css"];
  const icon = "../node/src/dashboard/browser/icon.svg";
  const changedMs = (path) => statSync(here(path), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const inputMs = Math.max(
    ...[...styles, icon, "../node/dist/dashboard/browser/.tsbuildinfo"].map(changedMs),
  );
  if (folders.every((folder) => changedMs(`${folder}/app.js`) > inputMs)) return;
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
  for (const folder of folders) {
    mkdirSync(here(folder), { recursive: true });
    for (const [name, text] of Object.entries(files)) writeFileSync(here(`${folder}/${name}`), text);
  }
}

await bundleDashboard();
if (!bundleIsCurrent()) {
  const { build } = await import("rolldown");
  const { output } = await build({
    input: here("dist/main.js"),
    platform: "node",
    external,
    logLevel: "warn",
    output: { dir: here("dist/bundle"), format: "esm", chunkFileNames: "[name].js" },
  });
  writeFileSync(
    here("dist/bundle/THIRD-PARTY-NOTICES.txt"),
    notices(output.flatMap((chunk) => chunk.moduleIds ?? [])),
  );
}
