/** Installs the packed packages in an empty project, and runs them. `.ci/runtimes` installs the runtimes. */
import { execFile } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { homedir, tmpdir } from "node:os";
import { promisify } from "node:util";
import { freePortBlock } from "@quorate/jepsen-lite/runner/ports";
import { join } from "quorate";
import { afterAll, beforeAll, describe, expect, it, type TestContext } from "vitest";
import { until } from "../process/harness/waiting.ts";
import { temporaryDirectory } from "../storage/temporaryDirectory.ts";
import { root } from "../tidy/repoFiles.ts";
import { authority, certificate, key, otherAuthority } from "../transport/certificates.ts";

const project = mkdtempSync(`${tmpdir()}/quorate-packages-`);
const runtimes = process.env.QUORATE_TEST_RUNTIMES ?? `${homedir()}/.cache/quorate/runtimes`;
// pnpm sets NODE_PATH, through which a package could find a dependency that it does not declare.
const env = { ...process.env, NODE_PATH: "", DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };
const allIsolations = ["inline", "worker", "process"];

async function run(command: string, args: readonly string[], cwd = project): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(command, args, { cwd, env, timeout: 150_000 }).catch(
    (error) => {
      throw new Error(`${error.message}${error.stdout}`);
    },
  );
  return stdout + stderr;
}

function runtime(name: string, skip: TestContext["skip"]): string {
  if (name === `node${process.versions.node.split(".")[0]}`) return process.execPath;
  const path = `${runtimes}/${name}/bin/${name.replace(/\d+$/, "")}`;
  if (!existsSync(path)) skip(`needs ${path}, which .ci/runtimes installs`);
  return path;
}

/** Writes a program that runs a scenario and prints "ok". Returns its file name. */
function program(extension: string, name: string, scenario: string, argument: unknown): string {
  const imports =
    extension === "mjs"
      ? `import * as quorate from "${name}"; import scenarios from "./scenarios.cjs";`
      : `const quorate = require("${name}"); const scenarios = require("./scenarios.cjs");`;
  const call = `scenarios.${scenario}(quorate, ${JSON.stringify(argument)}).then(() => console.log("ok"));`;
  writeFileSync(`${project}/main.${extension}`, `${imports}\n${call}\n`);
  return `main.${extension}`;
}

beforeAll(async () => {
  await run(
    "npx",
    ["--yes", "pnpm@12", "--filter", "./packages/*", "pack", "--pack-destination", project],
    root,
  );
  const tarballs = readdirSync(project).map((name) => `./${name}`);
  expect(tarballs).toHaveLength(readdirSync(`${root}/packages`).length);
  writeFileSync(`${project}/package.json`, "{}");
  const tools = ["esbuild@0.28.2", "fast-check@4", "@types/node@20"];
  await run("npm", [
    "install",
    "--ignore-scripts",
    "--no-audit",
    "--no-fund",
    "--prefer-offline",
    ...tarballs,
    ...tools,
  ]);
  copyFileSync(new URL("packaged/scenarios.cjs", import.meta.url), `${project}/scenarios.cjs`);
}, 300_000);
afterAll(() => rmSync(project, { recursive: true, force: true }));

function entryPoints(): string[] {
  const names = readdirSync(`${project}/node_modules/@quorate`).map((name) => `@quorate/${name}`);
  return ["quorate", ...names].flatMap((name) => {
    const { exports } = JSON.parse(readFileSync(`${project}/node_modules/${name}/package.json`, "utf8"));
    return Object.keys(exports).flatMap((path) => (path.endsWith(".json") ? [] : name + path.slice(1)));
  });
}

describe.each(["node20", "node22", "node24"])("on %s", (name) => {
  it.for(["mjs", "cjs"])("a .%s program runs a node in each isolation mode", async (extension, { skip }) => {
    expect(await run(runtime(name, skip), [program(extension, "quorate", "node", allIsolations)])).toBe(
      "ok\n",
    );
  });

  it("every entry point loads, and the CLI runs a node", async ({ skip, onTestFinished }) => {
    const node = runtime(name, skip);
    expect(
      await run(node, ["-e", `for (const name of ${JSON.stringify(entryPoints())}) require(name)`]),
    ).toBe("");
    const [quorate, address] = [
      `${project}/node_modules/.bin/quorate`,
      `ws://127.0.0.1:${await freePortBlock(1)}`,
    ];
    const options = [
      "--id",
      "a",
      "--listen",
      address,
      "--peers",
      `a=${address}`,
      "--etcd-listen",
      "http://127.0.0.1:0",
      "--data-dir",
      temporaryDirectory(),
    ];
    const server = promisify(execFile)(node, [quorate, "node", ...options], { env });
    onTestFinished(() => void server.child.kill("SIGKILL"));
    const put = until("a put succeeds", () =>
      run(node, [quorate, "put", "key", "value", "--endpoints", address]),
    );
    const script = put.then(() => fetch(`${address.replace("ws", "http")}/ui/app.js`));
    await Promise.all([server, script.then(() => server.child.kill())]);
    expect((await script).status).toBe(200);
  });
});

it("a node in a worker serves the dashboard", async () => {
  const script = `import { join } from "quorate";
    const cluster = await join({ id: "a", listen: "ws://127.0.0.1:0", isolation: "worker", ui: true });
    const response = await fetch(cluster.node.address.replace("ws", "http") + "/ui/app.js");
    console.log((await response.text()).includes("Lease holders"));
    await cluster.close();`;
  expect(await run(process.execPath, ["--input-type=module", "-e", script])).toBe("true\n");
});

it("the public declarations compile", async () => {
  const names = entryPoints().filter((name) => !name.includes("/internal"));
  writeFileSync(
    `${project}/types.mts`,
    names.map((name, index) => `export * as m${index} from "${name}";`).join("\n"),
  );
  const options = "--noEmit --strict --module nodenext --types node --lib es2023,esnext.disposable";
  expect(await run(`${root}/node_modules/.bin/tsc`, [...options.split(" "), "types.mts"])).toBe("");
});

it("the CLI bundle has the licenses of the packages in it", () => {
  const notices = readFileSync(`${project}/node_modules/quorate/dist/bundle/THIRD-PARTY-NOTICES.txt`, "utf8");
  for (const name of ["ws", "msgpackr", "commander", "sorted-btree"]) {
    expect(notices).toContain(readFileSync(`${project}/node_modules/${name}/LICENSE`, "utf8").trim());
  }
});

describe.each([
  ["esm", "mjs"],
  ["cjs", "cjs"],
])("bundled by esbuild as %s", (format, extension) => {
  /** Uses the flags in docs/guide/runtimes.md. The bundle can reach only its external package. */
  async function runBundle(external: string, isolations: readonly string[]): Promise<string> {
    const directory = temporaryDirectory();
    const bundle = `${directory}/bundle.${extension}`;
    const banner = `--banner:js=const require = process.getBuiltinModule("module").createRequire(import.meta.url);`;
    const flags = [
      "--bundle",
      "--platform=node",
      `--format=${format}`,
      `--external:${external}`,
      `--outfile=${bundle}`,
    ];
    const entry = program("mjs", "quorate", "node", isolations);
    await run("node_modules/.bin/esbuild", [entry, ...flags, ...(format === "esm" ? [banner] : [])]);
    mkdirSync(`${directory}/node_modules`);
    symlinkSync(`${project}/node_modules/${external}`, `${directory}/node_modules/${external}`);
    return run(process.execPath, [bundle], directory);
  }

  it("an isolated node runs if quorate is external", async () => {
    expect(await runBundle("quorate", ["worker", "process"])).toBe("ok\n");
  });

  it("the client and an inline node run if only level is external", async () => {
    expect(await runBundle("level", ["inline"])).toBe("ok\n");
    await expect(runBundle("level", ["worker"])).rejects.toThrow(
      "QuorateError: A node in a worker thread or child process cannot start",
    );
  });
});

it.for([
  ["bun", "quorate", "--no-install"],
  ["deno", "quorate", "run --allow-all"],
  ["deno", "@quorate/client", "run --allow-net --allow-env --allow-sys"],
] as const)("the client runs on %s (%s, %s)", async ([name, from, flags], { skip }) => {
  const command = runtime(name, skip);
  const secret = "sixteen characters";
  await using plain = await join({ id: "a", listen: "ws://127.0.0.1:0" });
  await using secure = await join({
    id: "a",
    listen: "wss://127.0.0.1:0",
    secret,
    tls: { cert: certificate, key },
  });
  const trusted = { endpoints: [secure.node.address], secret, tls: { ca: authority } };
  const file = program("mjs", from, "client", {
    accepted: [{ endpoints: ["ws://127.0.0.1:1", plain.node.address] }, trusted],
    rejected: [
      [{ ...trusted, secret: `${secret}?` }, "secret"],
      [{ ...trusted, tls: { ca: otherAuthority } }, "certificate"],
    ],
  });
  expect(await run(command, [...flags.split(" "), file])).toBe("ok\n");
});
