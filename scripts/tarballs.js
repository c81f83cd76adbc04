/** `pnpm tarballs [DIRECTORY]` packs the distributed packages of a built checkout, and prints their paths. */
import { execSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { posix, resolve } from "node:path";
import { distributed, manifestOf, root } from "./bundlePackage.js";
import { writePackage } from "./writePackage.js";

/** The folders that a package reads at run time, and their paths in that package. */
const assets = {
  quorate: { "node/dist/ui": "dist/ui" },
  sim: { "sim-cluster/dist/viewer/browser": "dist/viewer/browser", "sim/lua": "lua" },
};

/**
 * Returns a Markdown file of the repository with other targets for its relative links and images. If
 * `targetOf(path, isImage)` returns undefined, only the text of the link remains.
 */
function withLinks(page, targetOf) {
  const codeOrLink = /^ *```[\s\S]*?^ *```|`[^`]*`|(!?)\[([^\]]*)\]\((?!\w+:)([^)#\s]+)(#[^)\s]*)?\)/gm;
  return readFileSync(root + page, "utf8").replace(codeOrLink, (code, mark, text, link, anchor = "") => {
    if (link === undefined) return code;
    const target = targetOf(posix.join(posix.dirname(page), link), mark === "!");
    return target === undefined ? text : `${mark}[${text}](${target}${anchor})`;
  });
}

/** Links the README to the tag of the release. If there is no repository, packs the files that it links to. */
function copyReadme(folder, target) {
  const { repository, version } = manifestOf(folder);
  const url = repository?.url.replace(/^git\+|\.git$/g, "");
  const packed = new Set();
  const readme = withLinks(`packages/${folder}/README.md`, (path, isImage) => {
    if (url !== undefined) return `${url}/${isImage ? "raw" : "blob"}/v${version}/${path}`;
    packed.add(path);
    return `pages/${path}`;
  });
  writeFileSync(`${target}/README.md`, readme);
  for (const file of packed) {
    const ifPacked = (path) => (packed.has(path) ? posix.relative(posix.dirname(file), path) : undefined);
    cpSync(root + file, `${target}/pages/${file}`);
    if (file.endsWith(".md")) writeFileSync(`${target}/pages/${file}`, withLinks(file, ifPacked));
  }
}

const destination = resolve(process.argv[2] ?? `${root}tarballs`);
const staging = mkdtempSync(`${tmpdir()}/quorate-tarballs-`);
mkdirSync(destination, { recursive: true });
try {
  for (const folder of distributed) {
    const target = `${staging}/${folder}`;
    await writePackage(folder, target);
    copyReadme(folder, target);
    cpSync(`${root}packages/${folder}/LICENSE`, `${target}/LICENSE`);
    for (const [from, to] of Object.entries(assets[folder] ?? {})) {
      const filter = (path) => !/\.(ts|map|tsbuildinfo)$/.test(path);
      cpSync(`${root}packages/${from}`, `${target}/${to}`, { recursive: true, filter });
    }
    const [{ filename }] = JSON.parse(execSync("npm pack --json", { cwd: target, encoding: "utf8" }));
    cpSync(`${target}/${filename}`, `${destination}/${filename}`);
    console.log(resolve(destination, filename));
  }
} finally {
  rmSync(staging, { recursive: true, force: true });
}
