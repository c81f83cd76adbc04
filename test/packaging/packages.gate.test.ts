/** Installs the tarballs in empty projects, and runs them. */

import { isAscii } from "node:buffer";
import { execFile } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { promisify } from "node:util";
import { join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { beforeAll, describe, expect, it } from "vitest";
import { until } from "../harness/real/waiting.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { root } from "../tidy/repoFiles.ts";
import { entryPoints, itRunsOn } from "./installed.ts";
import { emptyProject, env, install, nativeMaskProbe, program, run as runIn, tarball } from "./project.ts";

const project = emptyProject();
const run = (command: string, args: readonly string[], cwd = project) => runIn(command, args, cwd);

beforeAll(async () => {
  const tools = ["esbuild@0.28.2", "fast-check@4", "@types/node@20"];
  await install(project, [await tarball("quorate"), await tarball("quorate-sim"), ...tools]);
}, 300_000);

describe("on this version of Node.js", () => itRunsOn(`node${process.versions.node.split(".")[0]}`, project));

it("names the version of fast-check that it needs", async () => {
  const other = emptyProject();
  const load = () => run(process.execPath, ["-e", 'require("@quorate/sim/property")'], other);
  const isCopied = (path: string): boolean => !path.endsWith("/fast-check");
  cpSync(`${project}/node_modules`, `${other}/node_modules`, { recursive: true, filter: isCopied });
  await expect(load()).rejects.toThrow(
    /fast-check, which is not installed\. Run "npm install .* fast-check@4"/,
  );
  mkdirSync(`${other}/node_modules/fast-check`);
  writeFileSync(`${other}/node_modules/fast-check/package.json`, JSON.stringify({ version: "5.0.1" }));
  await expect(load()).rejects.toThrow("needs version 4 of fast-check, which has version 5.0.1");
});

it("a node in a worker serves the dashboard", async () => {
  const script = `import { join } from "quorate";
    const cluster = await join({ id: "a", memory: true, listen: "ws://127.0.0.1:0", isolation: "worker", ui: true });
    const response = await fetch(cluster.node.address.replace("ws", "http") + "/ui/app.js");
    console.log((await response.text()).includes("Lease holders"));
    await cluster.close();`;
  expect(await run(process.execPath, ["--input-type=module", "-e", script])).toBe("true\n");
});

it.each(["mts", "cts"])("the public declarations compile in a .%s file", async (extension) => {
  const names = entryPoints(project).filter((name) => !name.includes("/internal"));
  const lines = [
    ...names.map((name, index) => `export * as m${index} from "${name}";`),
    'import { type Cluster, connect } from "quorate";',
    'import { virtualCluster } from "@quorate/sim";',
    'virtualCluster({ nodes: 1 }, async (world): Promise<Cluster> => world.node("n1"));',
    "const isAny: 0 extends 1 & ReturnType<typeof connect> ? true : false = false;",
  ];
  writeFileSync(`${project}/types.${extension}`, lines.join("\n"));
  const options = "--noEmit --strict --module node16 --lib es2022";
  expect(await run(`${root}/node_modules/.bin/tsc`, [...options.split(" "), `types.${extension}`])).toBe("");
});

it.each(["quorate", "quorate-sim", "quorate-nestjs"] as const)("publint and attw accept %s", async (name) => {
  const path = await tarball(name);
  await run("node_modules/.bin/publint", ["--strict", path], root);
  const main = name.replace("quorate-", "@quorate/");
  const subpaths = entryPoints(project).filter(
    (each) => each.startsWith(`${main}/`) && !each.includes("/internal"),
  );
  await run("node_modules/.bin/attw", [path, "--entrypoints", main, ...subpaths], root);
  expect(await run("tar", ["tf", path])).not.toMatch(/(?<!\.d)\.ts$/m);
});

it("the bundle has the licenses of the packages in it", () => {
  const notices = readFileSync(`${project}/node_modules/quorate/THIRD-PARTY-NOTICES.txt`, "utf8");
  for (const path of ["cli/commander", "kv/sorted-btree", "etcd/protobufjs", "recipes/croner"]) {
    const license = `${root}/packages/${path.replace("/", "/node_modules/")}/LICENSE`;
    expect(notices).toContain(readFileSync(license, "utf8").trim());
  }
});

it("an application can install minor releases of the libraries that parse network input", () => {
  const { dependencies } = JSON.parse(readFileSync(`${project}/node_modules/quorate/package.json`, "utf8"));
  const range = expect.stringMatching(/^\^[1-9]\d*\.\d+\.\d+$/);
  expect(dependencies).toMatchObject({ msgpackr: range, ws: range });
});

it("the installed package masks frames in native code", async () => {
  expect(await run(process.execPath, ["-e", nativeMaskProbe])).toBe("true\n");
});

/** Runs `script`, and returns the sources of Quorate that its thread has loaded. LevelDB and pino fail the test. */
async function loadedSources(script: string): Promise<string[]> {
  const listing = `(async () => { ${script} })().then(() => console.log(Object.keys(require.cache).join("\\n")));`;
  const files = (await run(process.execPath, ["-e", listing])).trim().split("\n");
  expect(files.filter((file) => /node_modules\/(\w+-)?(level|pino)\//.test(file))).toEqual([]);
  // The bundler names the source of each part of a chunk in a comment.
  return files
    .flatMap((file) => [...readFileSync(file, "utf8").matchAll(/^\/\/ ?(?:#region )?packages\/(\S+)$/gm)])
    .map((match) => match[1]?.replace("/dist/", "/") ?? "");
}

const serverSource =
  /^(kv|node|storage|etcd|sim|raft(?!\/core\/types)|transport\/(links|websocket\/(listen|http)))\b/;

it("connect() loads no server code", async () => {
  await using node = await join({ id: "a", memory: true, listen: "ws://127.0.0.1:0" });
  const sources = await loadedSources(`
    const client = require("quorate").connect({ endpoints: ["${node.node.address}"] });
    await client.kv.put("key", 1);
    await client.close();`);
  expect(sources).toContain("client/connect.js");
  expect(sources.filter((source) => serverSource.test(source))).toEqual([]);
});

it.each([
  ["worker", "require"],
  ["process", "import"],
])(
  "join() with %s isolation loads no server code in the application's thread (%s)",
  async (isolation, load) => {
    const options = {
      id: "a",
      isolation,
      listen: "ws://127.0.0.1:0",
      dataDir: temporaryDirectory(),
      ui: true,
    };
    const sources = await loadedSources(`
    const cluster = await (await ${load}("quorate")).join(${JSON.stringify(options)});
    await cluster.kv.put("key", 1, { timeoutMs: 30_000 });
    await cluster.close();`);
    // The application's thread checks the options, starts the node, follows its status, and runs its client.
    expect(sources.filter((source) => serverSource.test(source)).sort()).toEqual([
      "node/autopilot/options.js",
      "node/claims.js",
      "node/dashboard/supervision.js",
      "node/embeddedClient.js",
      "node/environment.js",
      "node/etcdOptions.js",
      "node/isolation/host.js",
      "node/isolation/link.js",
      "node/isolation/spawn.js",
      "node/isolation/tuning.js",
      "node/join.js",
      "node/lifelineFiles.js",
      "node/network.js",
      "node/nodeControl.js",
      "node/options.js",
      "node/raftAdapter/tuning.js",
      "node/status/observable.js",
      "raft/core/quorum.js",
      "raft/node/options.js",
    ]);
  },
);

it("the bundle is in ASCII, so that V8 keeps its text in one byte per character", () => {
  const folder = `${project}/node_modules/quorate/dist`;
  const scripts = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((file) =>
    /^(?!ui\b).*\.js$/.test(file),
  );
  expect(scripts).toContain("nodeMain.js");
  expect(scripts.filter((file) => !isAscii(readFileSync(`${folder}/${file}`)))).toEqual([]);
});

it("the CLI runs the simulator's threads and writes its page", async () => {
  const quorate = `${project}/node_modules/.bin/quorate`;
  await run(quorate, ["sim", "--seed", "1..2", "--layer", "raft"]);
  await run(quorate, ["sim", "--seed", "1", "--layer", "raft", "--html", "run.html"]);
  expect(readFileSync(`${project}/run.html`, "utf8")).toContain("Run of seed 1");
});

describe("a project that installs only quorate", () => {
  const alone = emptyProject();
  const quorate = (args: string) => run(`${alone}/node_modules/.bin/quorate`, args.split(" "), alone);
  beforeAll(async () => install(alone, [await tarball("quorate")]), 300_000);

  it("has at most 45 packages and 25 MB", async () => {
    const { packages } = JSON.parse(readFileSync(`${alone}/node_modules/.package-lock.json`, "utf8"));
    const names = Object.keys(packages);
    expect(names).toContain("node_modules/level");
    expect(names.length).toBeLessThanOrEqual(45);
    expect(names.filter((name) => /@quorate|grpc|x509|fast-check/.test(name))).toEqual([]);
    const kibibytes = Number.parseInt(await run("du", ["-sk", "node_modules"], alone), 10);
    expect(kibibytes * 1024).toBeLessThanOrEqual(25_000_000);
  });

  it.each([
    ["sim", /npm install \.\/quorate-sim-[\d.]+.*\.tgz$/m],
    ["demo billing", /npm install @electric-sql\/pglite$/m],
    ["import etcd http://127.0.0.1:1 --dry-run", /npm install @grpc\/grpc-js$/m],
  ])("is told what to install for quorate %s", async (args, message) => {
    await expect(quorate(args)).rejects.toThrow(message);
  });

  it("runs a local cluster, and a command under a lock", async ({ onTestFinished }) => {
    const port = await freePortBlock(3);
    const args = ["cluster", "--ephemeral", "--base-port", String(port)];
    const cluster = promisify(execFile)(`${alone}/node_modules/.bin/quorate`, args, { env });
    onTestFinished(() => void cluster.child.kill());
    const endpoints = `--endpoints ws://127.0.0.1:${port}`;
    await until("a put succeeds", () => quorate(`put key value ${endpoints}`));
    expect(await quorate(`lock name ${endpoints} -- echo locked`)).toMatch(/^locked$/m);
    cluster.child.kill();
    await cluster;
  });

  it("runs quorate cert after the install command that it prints", async () => {
    const message = await quorate("cert ca").catch(String);
    await install(alone, /run: npm install (.*)/.exec(message)?.[1]?.split(" ") ?? []);
    await quorate("cert ca");
    expect(existsSync(`${alone}/certs/ca.crt`)).toBe(true);
  });
});

describe.each([
  ["esm", "mjs"],
  ["cjs", "cjs"],
])("bundled by esbuild as %s", (format, extension) => {
  /** Uses the flags in docs/guide/getting-started.md. The bundle can reach only its external package. */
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
    const entry = program(project, "mjs", "node", isolations);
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
    await expect(runBundle("level", ["worker"])).rejects.toThrow("Cannot load the script of a node");
  });
});
