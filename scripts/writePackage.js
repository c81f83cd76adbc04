import { writeFileSync } from "node:fs";
import { bundlePackage } from "./bundlePackage.js";
import { copyDeclarations, linkDeclarations } from "./declarations.js";

/** Replaces `target` with the code, the types and the manifest of `packages/FOLDER`. */
export async function writePackage(folder, target, { forRoot = false } = {}) {
  const manifest = await bundlePackage(folder, target);
  copyDeclarations(folder, target);
  if (forRoot) linkDeclarations(target);
  // The manifest comes last, because its age is the age of the bundle.
  writeFileSync(`${target}/package.json`, `${JSON.stringify(manifest, undefined, 2)}\n`);
}
