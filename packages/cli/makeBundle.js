/** Bundles the `node` and `cluster` commands, because loading separate modules dominates a node's startup time. */
import { fileURLToPath } from "node:url";
import { bundleIsCurrent } from "./bin/bundle.js";

const here = (path) => fileURLToPath(new URL(path, import.meta.url));

/** Not bundled: native code, packages that start workers, optional dependencies of `ws`, and other commands. */
const external = (id, importer) =>
  ["level", "pino", "bufferutil", "utf-8-validate"].includes(id) ||
  (importer === here("dist/main.js") && /^\.\/(commands|demo|sim)\//.test(id));

if (!bundleIsCurrent()) {
  const { build } = await import("rolldown");
  await build({
    input: here("dist/main.js"),
    platform: "node",
    external,
    logLevel: "warn",
    output: { dir: here("dist/bundle"), format: "esm", chunkFileNames: "[name].js" },
  });
}
