/** Releases all packages at one version. See "Releasing" in CONTRIBUTING.md. */
import { execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename } from "node:path";
import { parseArgs } from "node:util";

const usage = "Usage: pnpm release --dry-run | --publish | --prepare VERSION [--repository URL]";
const read = (path) => readFileSync(path, "utf8");
const packages = readdirSync("packages").map((name) => {
  const directory = `packages/${name}`;
  return { directory, manifest: JSON.parse(read(`${directory}/package.json`)) };
});

function replace(paths, pattern, text) {
  const files = execFileSync("git", ["ls-files", "-z", "--", ...paths], { encoding: "utf8" });
  for (const file of files.split("\0").filter(Boolean)) {
    writeFileSync(file, read(file).replace(pattern, text));
  }
}

/** Makes the instructions install from the registry. The files in `deploy` keep using a tarball of the checkout. */
function installFromRegistry() {
  replace(["*.md"], "git+file:///path/to/quorate", "quorate");
  replace(["*.md"], /^<!-- unpublished:start -->$.*?^<!-- unpublished:end -->\n+/gms, "");
  replace(["*.md"], /(?<= )\.\/quorate(?:-([a-z]+))?-\d[\w.-]*\.tgz/g, (_, name) =>
    name ? `@quorate/${name}` : "quorate",
  );
}

/** Updates the version outside the manifests. Each pattern has context, because a library may have the same version. */
function replaceVersion(version) {
  const pastReleases = ["CHANGELOG.md", "docs/reference/compatibility.md", "test/golden"];
  const pages = ["*.md", "deploy", ...pastReleases.map((path) => `:!${path}`)];
  const old = packages[0].manifest.version.replaceAll(".", "\\.");
  replace(pages, new RegExp(`(?<=\\bquorate(-\\w+)?[-:])${old}\\b`, "g"), version);
  replace(pages, /(?<=\b(It|Quorate) is at version )\d+\.\d+/g, version.split(".", 2).join("."));
  replace(["package.json"], /(?<=^ {2}"version": ")[^"]*/m, version);
  replace(["deploy/helm/quorate/Chart.yaml"], /(?<=^(version|appVersion): ).*/gm, version);
  replace(["packages/base/src/release.ts"], /(?<=release: string = ")[^"]*/, version);
}

function prepare(version, url) {
  if (!/^\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?$/.test(version)) throw new Error(`Invalid version "${version}".`);
  if (url !== undefined && !url.startsWith("https://")) {
    throw new Error("The repository must be an https:// URL.");
  }
  const changelog = read("CHANGELOG.md");
  const unreleased = /^## .*unreleased$/im;
  if (!unreleased.test(changelog)) throw new Error("CHANGELOG.md has no unreleased section.");
  const date = new Date().toISOString().slice(0, 10);
  writeFileSync("CHANGELOG.md", changelog.replace(unreleased, `## ${version}, ${date}`));
  installFromRegistry();
  replaceVersion(version);
  for (const { directory, manifest } of packages) {
    manifest.version = version;
    if (url !== undefined) {
      manifest.repository = { type: "git", url: `git+${url.replace(/(\.git|\/)$/, "")}.git`, directory };
    }
    writeFileSync(`${directory}/package.json`, `${JSON.stringify(manifest, null, 2)}\n`);
  }
  console.log(`Prepared ${version}. Review and commit the changes.`);
}

function blockers(version) {
  const [, clusterVersion] = /latestClusterVersion: number = (\d+)/.exec(
    read("packages/protocol/src/commands/table.ts"),
  );
  const others = packages.map(({ manifest }) => manifest).filter((manifest) => manifest.version !== version);
  return [
    execFileSync("git", ["status", "--porcelain"]).length > 0 && "There are uncommitted changes.",
    !read("CHANGELOG.md").includes(`\n## ${version}, 2`) &&
      `CHANGELOG.md has no date for ${version}. pnpm release --prepare adds it.`,
    !existsSync(`test/golden/frozen/${clusterVersion}`) &&
      `Cluster version ${clusterVersion} is not frozen. Run pnpm freeze.`,
    others.length > 0 && `The version is not ${version}: ${others.map(({ name }) => name).join(", ")}.`,
    // The registry does not serve the pages in a tarball, so a README must link to the repository.
    packages.some(({ manifest }) => manifest.repository === undefined) &&
      `The repository's URL is not set. Run pnpm release --prepare ${version} --repository URL.`,
  ].filter(Boolean);
}

/** Returns the checksum of a version on the registry, or undefined if the registry does not have that version. */
function publishedIntegrity(specifier) {
  const view = spawnSync("npm", ["view", specifier, "dist.integrity"], { encoding: "utf8" });
  if (view.status === 0) return view.stdout.trim() || undefined;
  if (/\bE404\b/.test(view.stderr)) return undefined;
  throw new Error(`Cannot ask the registry for ${specifier}. Try again.\n${view.error ?? view.stderr}`);
}

/**
 * Returns true if an interrupted release has published this tarball. A commit always gives the same tarballs, so any
 * other content under that version is not from this release.
 */
function isPublished(tarball, version) {
  const specifier = basename(tarball)
    .replace(`-${version}.tgz`, `@${version}`)
    .replace(/^quorate-/, "@quorate/");
  const theirs = publishedIntegrity(specifier);
  const ours = `sha512-${createHash("sha512").update(readFileSync(tarball)).digest("base64")}`;
  if (theirs === undefined || theirs === ours) return theirs === ours;
  throw new Error(
    `The registry has ${specifier} with other content (${theirs}) than this commit gives (${ours}). Nothing was ` +
      "published. To continue a release, use its commit and its versions of Node.js and npm. Otherwise, check who " +
      "owns the package with npm owner ls, and prepare another version.",
  );
}

function release(isDryRun) {
  const { version } = packages[0].manifest;
  const problems = blockers(version)
    .map((problem) => `\n- ${problem}`)
    .join("");
  if (problems !== "" && !isDryRun) throw new Error(`Cannot publish:${problems}`);
  // A fresh clone has no output of deleted sources and no untracked files.
  const clone = mkdtempSync(`${tmpdir()}/quorate-release-`);
  const run = (command, ...args) => execFileSync(command, args, { cwd: clone, stdio: "inherit" });
  const pnpm = (...args) => run("npx", "--yes", "pnpm@12", ...args);
  try {
    run("git", "clone", "--quiet", process.cwd(), ".");
    if (isDryRun) pnpm("install", "--frozen-lockfile");
    else run(".ci/run", "--full");
    pnpm("tarballs");
    const tag = version.includes("-") ? "next" : "latest";
    const names = readdirSync(`${clone}/tarballs`).sort();
    for (const name of names.filter((each) => !isPublished(`${clone}/tarballs/${each}`, version))) {
      const options = ["--access", "public", "--tag", tag, ...(isDryRun ? ["--dry-run"] : [])];
      run("npm", "publish", `./tarballs/${name}`, ...options);
    }
  } finally {
    rmSync(clone, { recursive: true, force: true });
  }
  if (isDryRun) {
    console.log(`Dry run of ${version}: nothing was published.${problems && ` Fix first:${problems}`}`);
  } else {
    console.log(`Published ${version}. Now run: git tag v${version} && git push origin v${version}`);
  }
}

try {
  const flag = { type: "boolean" };
  const text = { type: "string" };
  const { values } = parseArgs({
    options: { "dry-run": flag, publish: flag, prepare: text, repository: text },
  });
  const { repository, ...modes } = values;
  if (Object.keys(modes).length !== 1) throw new Error(usage);
  if (modes.prepare !== undefined) prepare(modes.prepare, repository);
  else release(modes.publish !== true);
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
}
