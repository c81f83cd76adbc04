/** Writes the types of a distributed package. */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, posix, resolve } from "node:path";
import {
  entryPoints,
  internalSpecifier,
  isInQuorate,
  root,
  typesPath,
  workspaceFile,
} from "./bundlePackage.js";

/** The bundled libraries that Quorate's declarations mention: the package that uses each, and its declarations. */
const libraryTypes = {
  valibot: ["base", { "index.d.ts": "dist/index.d.cts" }],
  "sorted-btree": ["kv", { "index.d.ts": "b+tree.d.ts", "interfaces.d.ts": "interfaces.d.ts" }],
};

/** Copies the declarations that the entry points reach, and redirects their imports of private packages. */
export function copyDeclarations(folder, target) {
  const files = new Set(entryPoints(folder).map(({ file }) => file));
  for (const file of files) {
    const redirect = (specifier) => {
      const isRelative = specifier.startsWith(".");
      if (specifier in libraryTypes) {
        const [user, copies] = libraryTypes[specifier];
        for (const [to, from] of Object.entries(copies)) {
          cpSync(
            `${root}packages/${user}/node_modules/${specifier}/${from}`,
            `${target}/types/${specifier}/${to}`,
          );
        }
        return posix.relative(posix.dirname(typesPath(file)), `types/${specifier}/index.js`);
      }
      if (folder !== "quorate" && isInQuorate(specifier)) return internalSpecifier(specifier);
      const imported = isRelative
        ? posix.join(posix.dirname(file), specifier).replace(/\.ts$/, ".js")
        : workspaceFile(specifier);
      files.add(imported);
      const path = posix.relative(posix.dirname(typesPath(file)), typesPath(imported));
      return `${path.startsWith(".") ? "" : "./"}${path.replace(/\.d\.ts$/, ".js")}`;
    };
    const text = readFileSync(file.replace(/\.js$/, ".d.ts"), "utf8")
      .replace(/^\/\/# sourceMappingURL=.*/m, "")
      .replace(
        /(?<=^(?:import|export)\b.* from "|\bimport\(")(\.|@quorate\/|valibot|sorted-btree)[^"]*/gm,
        redirect,
      );
    const path = resolve(target, typesPath(file));
    mkdirSync(dirname(path), { recursive: true });
    // The application's `lib` and `types` settings need not list what these declarations use.
    writeFileSync(path, `/// <reference lib="esnext.disposable" />\n/// <reference types="node" />\n${text}`);
  }
}

/** Adds a declaration beside each entry point of `quorate`, because the root's `exports` name no types. */
export function linkDeclarations(target) {
  for (const { name, file } of entryPoints("quorate")) {
    const types = posix.relative(posix.dirname(`dist/${name}`), typesPath(file)).replace(/\.d\.ts$/, ".js");
    writeFileSync(`${target}/dist/${name}.d.ts`, `export * from "${types}";\n`);
  }
}
