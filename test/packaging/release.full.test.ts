/** Prepares and packs a release in a copy of the built checkout. */
import { appendFileSync, cpSync, existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { release } from "@quorate/base";
import { expect, it } from "vitest";
import { root } from "../tidy/repoFiles.ts";
import { emptyProject, run } from "./project.ts";

const next = "98.76.5-rc.4";
const tarballs = { quorate: "quorate", sim: "quorate-sim", nestjs: "quorate-nestjs" };
const records = ["CHANGELOG.md", "docs/reference/compatibility.md", "test/golden/README.md"];
const history = `\nInstall quorate-${release}.tgz.\n`;
const read = (...path: string[]): string => readFileSync(join(...path), "utf8");
const linesOf = (output: string): string[] => output.trim().split("\n");

async function preparedCopy(...flags: string[]): Promise<string> {
  const copy = emptyProject();
  for (const file of linesOf(await run("git", ["ls-files", ":!packages"], root))) {
    cpSync(join(root, file), join(copy, file));
  }
  await run("cp", ["-a", `${root}/packages`, copy], root);
  symlinkSync(`${root}/node_modules`, `${copy}/node_modules`);
  // The checkout may itself be a prepared release.
  writeFileSync(`${copy}/CHANGELOG.md`, "## Unreleased\n");
  for (const folder of Object.keys(tarballs)) {
    const path = `${copy}/packages/${folder}/package.json`;
    writeFileSync(path, JSON.stringify({ ...JSON.parse(read(path)), repository: undefined }));
  }
  for (const file of records) appendFileSync(join(copy, file), history);
  appendFileSync(`${copy}/packages/quorate/README.md`, "![An image](../../docs/images/dashboard.png)\n");
  await run("sh", ["-c", "git init && git add --intent-to-add ."], copy);
  await run(process.execPath, ["scripts/release.js", "--prepare", next, ...flags], copy);
  return copy;
}

/** Returns the targets of the links and images in a Markdown file, without their anchors. */
function linksOf(...path: string[]): string[] {
  const prose = read(...path).replace(/```.*?```/gs, "");
  return prose.match(/(?<=\]\(|^\[.*\]: |(src|href)=")[^)#"\s]+/gm) ?? [];
}

/** Packs a copy. Returns each unpacked directory, and the repository files that the README links to. */
async function unpack(copy: string): Promise<{ directory: string; linked: string[] }[]> {
  await run(process.execPath, ["scripts/tarballs.js"], copy);
  return Promise.all(
    Object.entries(tarballs).map(async ([folder, name]) => {
      const directory = emptyProject();
      await run("tar", ["xf", `${copy}/tarballs/${name}-${next}.tgz`, "--strip-components=1"], directory);
      const links = linksOf(copy, "packages", folder, "README.md").filter(isRelative);
      expect(links).not.toEqual([]);
      return { directory, linked: links.map((link) => join("packages", folder, link)) };
    }),
  );
}

const isRelative = (link: string): boolean => !/^\w+:/.test(link);

it("--prepare leaves the old version only in the records of past releases, and no guide installs a tarball", async () => {
  const copy = await preparedCopy();
  const [full, minor] = [3, 2].map((parts) => release.split(".", parts).join("\\."));
  // Addresses and the version ranges of libraries do not count.
  const old = new RegExp(`(?<![\\d.=^])${full}(?!\\.?\\d)|(at|Only) version ${minor}\\b`);
  // Tests make up versions, and a library may have the same version.
  const exempt = [...records, "test", "*pnpm-*.yaml", "docs/images"].map((path) => `:!${path}`);
  const files = linesOf(await run("git", ["ls-files", ":!node_modules", ...exempt], copy));
  expect(files.filter((file) => old.test(read(copy, file)))).toEqual([]);
  expect(read(copy, "packages/base/src/release.ts")).toContain(`"${next}"`);
  expect(read(copy, "README.md")).toContain("at version 98.76");
  for (const file of records) expect(read(copy, file), file).toContain(history);
  const pages = files.filter((file) => file.endsWith(".md") && !file.startsWith("deploy"));
  expect(pages.filter((file) => /not published|\.tgz|git\+file/.test(read(copy, file)))).toEqual([]);
  expect(read(copy, "README.md")).toContain("\nnpm install quorate\n");
});

it("without a repository, the links in a tarball lead to files in it", async () => {
  for (const { directory, linked } of await unpack(await preparedCopy())) {
    const packed = linksOf(directory, "README.md").filter(isRelative);
    expect(packed).toEqual(linked.map((path) => `pages/${path}`));
    for (const page of ["README.md", ...packed.filter((path) => path.endsWith(".md"))]) {
      const isBroken = (link: string) => isRelative(link) && !existsSync(join(directory, page, "..", link));
      expect(linksOf(directory, page).filter(isBroken), page).toEqual([]);
    }
  }
}, 300_000);

it("with a repository, the links in a packed README lead to the tag of the release", async () => {
  const url = "https://example.com/owner/quorate";
  for (const { directory, linked } of await unpack(await preparedCopy("--repository", url))) {
    const links = linksOf(directory, "README.md").filter((link) => isRelative(link) || link.startsWith(url));
    expect(links).toEqual(
      linked.map((path) => `${url}/${path.endsWith(".png") ? "raw" : "blob"}/v${next}/${path}`),
    );
  }
}, 300_000);
