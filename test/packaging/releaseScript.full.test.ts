import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { expect, it } from "vitest";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { root } from "../tidy/repoFiles.ts";

it("the release script publishes only a prepared commit that passes CI, and skips only its own tarballs", () => {
  const cwd = temporaryDirectory();
  // The test's npx only creates tarballs. Its npm prints its arguments, or what the registry has.
  const files = {
    "bin/npx":
      "#!/bin/sh\nmkdir -p tarballs\ntouch tarballs/quorate-0.2.0-rc.1.tgz tarballs/quorate-sim-0.2.0-rc.1.tgz\n",
    "bin/npm": `#!/bin/sh
      [ "$1" = view ] || exec echo "npm $*"
      case $2 in quorate@0.2.0-rc.1) found=$MAIN ;; @quorate/sim@0.2.0-rc.1) found=$SIM ;; *) found=E404 ;; esac
      case $found in sha512-*) echo "$found" ;; *) echo "npm error code $found" >&2; exit 1 ;; esac`,
    ".ci/run": '#!/bin/sh\n[ "$1" = --full ] && exit $CI_STATUS\n',
    "CHANGELOG.md": "# Changelog\n\n## 0.1.0, unreleased\n",
    "packages/protocol/README.md": "",
    "packages/protocol/package.json": '{ "name": "protocol", "version": "0.1.0", "private": true }',
    "packages/protocol/src/commands/table.ts": "export const latestClusterVersion: number = 1;",
    "test/golden/frozen/1/expected.json": "{}",
    "packages/a/README.md": "",
    "packages/a/package.json": '{ "name": "a", "version": "0.1.0", "private": true }',
  };
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(`${cwd}/${path}`), { recursive: true });
    writeFileSync(`${cwd}/${path}`, text, { mode: 0o755 });
  }
  const env = { PATH: `${cwd}/bin:${process.env.PATH}`, CI_STATUS: "1", MAIN: "E404", SIM: "E404" };
  const commit = () =>
    spawnSync("git init && git add -A && git -c user.name=a -c user.email=a@b commit -m a", {
      cwd,
      env,
      shell: true,
    });
  const release = (...args: string[]) =>
    spawnSync(process.execPath, [`${root}/scripts/release.js`, ...args], { cwd, env, encoding: "utf8" });
  const refused = (reason: string) => ({ status: 1, stdout: "", stderr: expect.stringContaining(reason) });

  commit();
  expect(release("--dry-run", "--publish")).toMatchObject(refused("Usage"));
  expect(release("--dry-run").stdout).toMatch(/publish .*--dry-run/);
  expect(release("--publish")).toMatchObject(refused("no date"));
  release("--prepare", "0.2.0-rc.1", "--repository", "https://example.com/a");
  expect(JSON.parse(readFileSync(`${cwd}/packages/a/package.json`, "utf8"))).toMatchObject({
    version: "0.2.0-rc.1",
    repository: { url: "git+https://example.com/a.git", directory: "packages/a" },
  });
  expect(release("--publish")).toMatchObject(refused("uncommitted"));
  commit();
  expect(release("--publish")).toMatchObject(refused(".ci/run"));
  env.CI_STATUS = "0";
  const publish = (MAIN: string, SIM: string) => {
    Object.assign(env, { MAIN, SIM });
    return release("--publish");
  };
  const ours = `sha512-${createHash("sha512").digest("base64")}`;
  expect(publish("E404", "sha512-other")).toMatchObject(
    refused("@quorate/sim@0.2.0-rc.1 with other content"),
  );
  expect(publish("E404", "ETIMEDOUT")).toMatchObject(refused("ETIMEDOUT"));
  expect(publish("E404", "E404").stdout.match(/npm publish .*/g)).toHaveLength(2);
  expect(publish(ours, "E404").stdout.match(/npm publish .*/g)).toEqual([
    "npm publish ./tarballs/quorate-sim-0.2.0-rc.1.tgz --access public --tag next",
  ]);
  expect(publish(ours, ours).stdout).toMatch(/^Published/);
});
