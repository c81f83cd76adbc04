import fs from "node:fs";
import { checkService, type ServiceOptions } from "@quorate/sim/property";
import * as quorate from "quorate";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { root } from "../../tidy/repoFiles.ts";
import { brief, type Files, project } from "./project.ts";

/** Returns what the replicas passed to the module `report` in the last run. */
async function reported(files: Files, options: ServiceOptions<unknown[]> = {}): Promise<unknown[]> {
  let last: unknown[] = [];
  await checkService<unknown[]>({
    ...brief,
    entry: project(files),
    replicas: 1,
    ...options,
    state: () => (last = []),
    modules: (context) => ({
      report: (...values: unknown[]) => context.state.push(...values),
      ...options.modules?.(context),
    }),
  });
  return last;
}

const addon = (name: string): string => JSON.stringify(`${root}/packages/sim/node_modules/${name}`);
const esm = (code: string): string => `import report from "report"; ${code}`;
const cjs = (code: string): string => `const report = require("report"); ${code}`;

describe("modules", () => {
  it.each<[string, Files, unknown[]]>([
    [
      "cycles, hoisted functions and live bindings",
      {
        "a.mjs": esm(`import { early } from "./b.mjs"; import { count, add } from "./all.mjs";
          export function hoisted() { return typeof add; } add(); report(early, count);`),
        "b.mjs": `import { hoisted } from "./a.mjs"; export const early = hoisted();`,
        "all.mjs": `export * from "./c.mjs";`,
        "c.mjs": "export let count = 0; export function add() { count += 1; }",
      },
      ["function", 1],
    ],
    [
      "top-level await, which delays only the importers and may never end",
      {
        "a.mjs": esm(
          `import "./b.mjs"; import "./c.mjs"; report("a", (await import("./d" + ".mjs")).d); await new Promise(() => {});`,
        ),
        "b.mjs": esm(`await (() => new Promise((resolve) => setTimeout(resolve, 500)))(); report("b");`),
        "c.mjs": esm(`report("c");`),
        "d.mjs": `export const d = await "d";`,
      },
      ["c", "b", "a", "d"],
    ],
    [
      "a cycle with a missing module, none of which runs",
      {
        "a.mjs": esm(
          `for (const name of "bc") await import(\`./\${name}.mjs\`).catch(({ code }) => report(code));`,
        ),
        "b.mjs": `import "./c.mjs"; import "./absent.mjs";`,
        "c.mjs": `import "./b.mjs";`,
      },
      ["ERR_MODULE_NOT_FOUND", "ERR_MODULE_NOT_FOUND"],
    ],
    [
      "CommonJS with JSON, an ES module, import() and an optional package",
      {
        "a.js": `#!/usr/bin/env node\n${cjs(`report(require.main === module, require("./b"), require("./c.json").c, require("./d.js").d);
          try { require("absent"); } catch ({ code }) { report(code); }
          import("./d.js").then(({ d }) => report(d));`)}`,
        "b/index.js": "module.exports = require.main === module; return;",
        "c.json": `{ "c": 1 }`,
        "d.js": "export const d = 2;",
      },
      [true, false, 1, 2, "MODULE_NOT_FOUND", 2],
    ],
    [
      "createRequire, conditional exports and the tests for the main module",
      {
        "a.mjs":
          esm(`import { createRequire } from "node:module"; import b, { name } from "./b.cjs"; import kind from "p";
          const require = createRequire(import.meta.url);
          report(require("./b.cjs") === b, name, kind, require("p"), import.meta.main, process.argv[1] === import.meta.filename);`),
        "b.cjs": `exports.name = require("path").basename(__filename);`,
        "node_modules/p/package.json": `{ "exports": { "import": "./i.mjs", "require": "./r.js" } }`,
        "node_modules/p/i.mjs": `export default "import";`,
        "node_modules/p/r.js": `module.exports = "require";`,
      },
      [true, "b.cjs", "import", "require", true, true],
    ],
    [
      "TypeScript with paths, decorator metadata and the interop of tsc",
      {
        "a.ts":
          esm(`import { B, Shape } from "@/b.js"; import c from "./c"; import d = require("./d"); enum E { one = 1 }
          Reflect.metadata = (_key: string, [type]: Function[]) => () => void report(type.name);
          const injectable = () => {};
          @injectable class A { constructor(private b: B, shape: Shape) {} }
          report(E.one, c, d, require.main === module);`),
        "lib/b.ts": "export class B {} export interface Shape {}",
        "c.js": `exports.__esModule = true; exports.default = "c";`,
        "d.ts": `export = "d";`,
        "tsconfig.json": `{ "compilerOptions": { "paths": { "@/*": ["./lib/*"] }, "experimentalDecorators": true, "emitDecoratorMetadata": true } }`,
      },
      ["B", 1, "c", "d", true],
    ],
    [
      "reads, compression and hashing, in the order of the calls and in no virtual time",
      {
        "a.mjs":
          esm(`import fs from "node:fs"; import { readFile } from "node:fs/promises"; import { promisify } from "node:util";
          import { createBrotliCompress, createBrotliDecompress, gzip, gunzip } from "node:zlib"; import { scrypt } from "node:crypto";
          const url = new URL("b.txt", import.meta.url);
          const startMs = Date.now();
          scrypt("a", "b", 4, () => report("slow"));
          report(String(await promisify(gunzip)(await promisify(gzip)(await readFile(url)))));
          await promisify(gunzip)("damaged").catch(({ code }) => report(code));
          for await (const chunk of fs.createReadStream(url).pipe(createBrotliCompress()).pipe(createBrotliDecompress()))
            report(String(chunk));
          report((await crypto.subtle.digest("SHA-1", Buffer.alloc(1))).byteLength);
          fs.stat("absent", ({ code }) => report(code, Date.now() - startMs));`),
        "b.txt": "text",
      },
      ["slow", "text", "Z_DATA_ERROR", "text", 20, "ENOENT", 0],
    ],
  ])("runs %s", async (_title, files, expected) => expect(await reported(files)).toEqual(expected));

  it("replaces a file, a built-in module and a package that is not installed", async () => {
    const files = {
      "a.mjs": esm(
        `import b from "./b.mjs"; import { EOL } from "node:os"; import { c } from "c"; report(b, EOL, c);`,
      ),
      "b.mjs": "",
    };
    const modules = ({ name }: { name: string }) => ({
      "./b.mjs": { default: 1 },
      os: { EOL: 2 },
      c: { c: name },
    });
    expect(await reported(files, { modules })).toEqual([1, 2, "a"]);
  });
});

describe("isolation", () => {
  it("finds a race that a module-level guard prevents only within one process", async () => {
    const entry = project({
      "main.ts": `import bank from "bank";
        type Order =
          number;
        const inProgress = new Set<Order>();
        setInterval(async () => {
          const order = Math.floor(Date.now() / 5_000);
          if (inProgress.has(order)) return;
          inProgress.add(order);
          if (!(await bank.includes(order))) await bank.push(order);
          inProgress.delete(order);
        }, 5_000);`,
    });
    const check = (replicas: number) =>
      checkService({
        ...brief,
        entry,
        replicas,
        durationMs: 20_000,
        state: (): number[] => [],
        modules: ({ remote, state }) => ({ bank: remote(state) }),
        always: { "no order is refunded twice": (refunds) => new Set(refunds).size === refunds.length },
      });
    await check(1);
    await expect(check(3)).rejects.toThrow(/refunded twice.*push\(\d+\)[^\n]*main\.ts:9/s);
  });

  it("shares no package, global, variable or patch between starts, or with the test", async () => {
    const { readFile } = fs;
    vi.stubGlobal("pool", { count: 0 });
    onTestFinished(() => void vi.unstubAllGlobals());
    const files = {
      "a.cjs": cjs(`const fs = require("fs"); const key = Symbol.for("count");
        globalThis.count ??= 0; globalThis.pool ??= { count: 0 };
        global[key] ??= 0; process.env.COUNT ??= 0; Reflect.count ??= 0; fs.count ??= 0;
        report([++require("p").count, ++count, ++pool.count, ++global[key], ++process.env.COUNT, ++Reflect.count, ++fs.count].join(""), process.pid);
        setTimeout(() => process.exit(), 500);`),
      "node_modules/p/index.js": "exports.count = 0;",
    };
    const values = await reported(files, { replicas: 2 });
    expect(values.filter((value) => value === "1111111")).toHaveLength(4);
    expect(new Set(values).size).toBe(5);
    expect(["count" in globalThis, "count" in fs, process.env.COUNT, fs.readFile]).toEqual([
      false,
      false,
      undefined,
      readFile,
    ]);
  });

  it("gives each replica its variables and the defaults, but not those of the test", async () => {
    const files = {
      "a.mjs": esm(
        `import { env } from "node:process"; report([env.ME, env.PORT, env.NODE_ENV, env.VITEST, env.HOME].join());`,
      ),
    };
    const values = await reported(files, { replicas: 2, env: (name) => ({ ME: name, HOME: undefined }) });
    expect(values.sort()).toEqual(["a,3000,production,,", "b,3000,production,,"]);
  });

  it("prints the output of replicas only in a replay", async () => {
    const log = vi.spyOn(console, "log").mockImplementation(() => {});
    onTestFinished(() => log.mockRestore());
    const files = {
      "a.cjs": cjs(`console.log(1); process.stderr.write("2"); require("fs").writeSync(1, "3"); null.x;`),
    };
    const { replay } = await reported(files).catch((error) => error);
    expect(log).not.toHaveBeenCalled();
    await expect(reported(files, { replay })).rejects.toThrow(TypeError);
    expect(log.mock.calls.flat()).toEqual(["a | 1", "a | 2", "a | 3"]);
  });
});

describe("quorate", () => {
  it("has all exports, and connects each replica with the options that it passes", async () => {
    const code = `import * as quorate from "quorate";
      const cluster = await quorate.shared("main", quorate.connect, { env: process.env, sessionTtlMs: 7_000 }).get();
      await cluster.lock(process.env.HOSTNAME).acquire();
      setTimeout(async () => report(Object.keys(quorate), await cluster.sessions.list()), 500);`;
    const [names, sessions] = await reported({ "a.mjs": esm(code) }, { replicas: 2 });
    expect(names).toEqual(expect.arrayContaining(Object.keys(quorate)));
    expect(sessions).toMatchObject([{ ttlMs: 7_000 }, { ttlMs: 7_000 }]);
  });

  it("embeds nodes with the machines and options of join()", async () => {
    const files = {
      "a.mjs": esm(`import { join } from "quorate"; import counter from "./counter.mjs";
        const sessionTtlMs = process.env.QUORATE_ID === "n1" ? 7_000 : 8_000;
        const cluster = await join({ env: process.env, sessionTtlMs, machines: [new URL("counter.mjs", import.meta.url)] });
        await cluster.lock(cluster.node.id).acquire();
        if ((await cluster.machine(counter).propose(1)) === 2) report(...(await cluster.sessions.list()).map(({ ttlMs }) => ttlMs));`),
      "counter.mjs": `import { defineMachine } from "quorate";
        export default defineMachine({ name: "counter", version: 1, initial: () => ({ sum: 0 }), apply: (state, by) => (state.sum += by) });`,
    };
    expect((await reported(files, { replicas: 2, durationMs: 5_000 })).sort()).toEqual([7_000, 8_000]);
  });
});

describe("failures", () => {
  const map = { version: 3, sources: ["../src/original.ts"], names: [], mappings: "AAMA" };
  const joining = (options: string): Files => ({ "a.cjs": `require("quorate").join(${options});` });

  it.each<[string, Files, RegExp, ServiceOptions<undefined>?]>([
    [
      "a syntax error that is caught",
      { "a.mjs": `import("./b.js").catch(() => {});`, "b.js": "\nlet = = 1;" },
      /Unexpected token.*b\.js:2/s,
    ],
    [
      "a missing module",
      { "a.mjs": `import "absent"; await 1;` },
      /^Cannot find module 'absent' imported from .*a\.mjs/,
    ],
    [
      "a missing export",
      { "a.mjs": `import { b } from "./b.mjs";`, "b.mjs": "" },
      /imports "b", which .*b\.mjs does not/,
    ],
    [
      "the output before an exit",
      { "a.js": `console.log("No URL"); process.exit(2);` },
      /code 2.*cannot start.*No URL/s,
    ],
    [
      "an error at its source line",
      { "a.mjs": `throw new Error("Oh");\n//# sourceMappingURL=a.map`, "a.map": JSON.stringify(map) },
      /^Oh.*original\.ts:7/s,
    ],
    [
      "a thread",
      { "a.js": `new (require("worker_threads").Worker)("./b.js");` },
      /worker thread at a\.js:1.*pino/,
    ],
    [
      "a directory stream",
      { "a.js": `require("fs").opendir("absent", () => {});` },
      /used a file at a\.js:1/,
    ],
    [
      "the lines of an installed service and of the package that it calls",
      {
        "node_modules/@shop/api/bin/main.js": `\nrequire("logger").start();`,
        "node_modules/logger/index.js": `\n\nexports.start = () => require("threads").start();`,
        "node_modules/threads/index.js": `exports.start = () => new (require("worker_threads").Worker)("b.js");`,
      },
      /worker thread through logger\/index\.js:3 at @shop\/api\/bin\/main\.js:2\./,
    ],
    [
      "the line that sends another protocol to an HTTP host",
      { "a.js": `const socket = require("net").connect(25, "mail");\nsocket.write("EHLO a\\r\\n");` },
      /not HTTP at a\.js:2\./,
      { hosts: { mail: () => new Response() } },
    ],
    ["an unused replacement", { "a.js": "" }, /never imported "redis"/, { modules: () => ({ redis: {} }) }],
    ["another time zone", { "a.js": "" }, /Run the test with TZ/, { env: { TZ: "Pacific/Chatham" } }],
    [
      "an error that the service only prints",
      { "a.js": `Promise.reject("No URL").catch(console.error);` },
      /No call.*printed:\nNo URL/s,
      { sometimes: {} },
    ],
    [
      "the thread of a native class",
      { "a.js": `new (require(${addon("oxc-resolver")}).ResolverFactory)().async(".", "a");` },
      /native addon.* at a\.js:1/,
    ],
    ["two programs", { "a.js": "" }, /either entry.* or replica/, { replica() {} }],
    ["a missing entry", { "a.js": "" }, /absent\.js, which does not exist/, { entry: "absent.js" }],
    ["nodes without peers", joining(`{ id: "a" }`), /join\(\) without peers at a\.cjs:1/],
    ["an unsupported option", joining("{ env: process.env, memory: true }"), /set the option memory/],
    ["fewer nodes than replicas", joining("{ env: process.env }"), /Remove nodes/, { nodes: 1 }],
  ])("reports %s", async (_title, files, message, options = {}) => {
    await expect(checkService({ ...brief, entry: project(files), ...options })).rejects.toThrow(message);
  });
});

describe("files", () => {
  it.each([
    ["a stream", `await pipeline(["one"], fs.createWriteStream(path));`],
    ["a callback", `await promisify(fs.appendFile)(path, "one");`],
    [
      "a descriptor",
      `const fd = await promisify(fs.open)(path, "w"); await promisify(fs.write)(fd, "one"); fs.close(fd);`,
    ],
    [
      "a handle",
      `const file = await fs.promises.open(path, "w"); await file.write("one"); await file.close();`,
    ],
    [
      "the stream of a handle",
      `await pipeline(["one"], (await fs.promises.open(path, "w")).createWriteStream());`,
    ],
    [
      "slow data",
      `await fs.promises.writeFile(path, (async function* () { yield await sleep(100, "one"); })());`,
    ],
  ])("writes with %s", async (_title, code) => {
    const main = esm(`import fs from "node:fs"; import { pipeline } from "node:stream/promises";
      import { setTimeout as sleep } from "node:timers/promises"; import { promisify } from "node:util";
      const path = import.meta.dirname + "/log"; ${code}
      report(await fs.promises.readFile(path, "utf8")); await fs.promises.rm(path);`);
    expect(await reported({ "a.mjs": main })).toEqual(["one"]);
  });

  it("stops writing a stream when its signal aborts", async () => {
    const main = esm(`import fs from "node:fs"; import { setInterval } from "node:timers/promises";
      const options = { signal: AbortSignal.timeout(10) };
      await fs.promises.writeFile(import.meta.dirname + "/log", setInterval(5, "more"), options).catch(({ code }) => report(code));`);
    expect(await reported({ "a.mjs": main })).toEqual(["ABORT_ERR"]);
  });

  it("closes those that a replica has left open", async () => {
    const main = esm(`import fs from "node:fs"; const file = await fs.promises.open(import.meta.filename);
      fs.open(import.meta.filename, (_error, fd) => report(file.fd, fd));`);
    const descriptors = await reported({ "a.mjs": main });
    expect(descriptors).toHaveLength(2);
    for (const fd of descriptors) expect(() => fs.fstatSync(fd as number)).toThrow("EBADF");
  });
});

it("gives each replica its own undeclared variables", async () => {
  onTestFinished(() => void Reflect.deleteProperty(globalThis, "undeclared"));
  const main = cjs("undeclared = []; setTimeout(() => report(undeclared.push(1)), 100);");
  expect(await reported({ "a.cjs": main }, { replicas: 3 })).toEqual([1, 1, 1]);
});

it("compiles WebAssembly, and reads no real clock", async () => {
  const main = esm(`await WebAssembly.compile(Buffer.from("0061736d01000000", "hex"));
    report(new Intl.DateTimeFormat("en", { timeZone: "UTC" }).format(), Math.floor(process.uptime()));
    report(new Date(performance.timeOrigin + performance.now()).getUTCFullYear());`);
  expect(await reported({ "a.mjs": main })).toEqual(["1/1/2030", 0, 2030]);
});

it("waits for the functions of a native addon, which take no virtual time and end in their order", async () => {
  const main = cjs(`const { transform } = require(${addon("oxc-transform")});
    const startMs = Date.now();
    for (const text of ["1;".repeat(50_000), "2"])
      transform("a.js", text).then(({ code }) => report(code[0], Date.now() - startMs));`);
  expect(await reported({ "a.cjs": main })).toEqual(["1", 0, "2", 0]);
});

it("starts a synchronous child process only if the test passes the real module", async () => {
  const files = {
    "a.cjs": cjs(`report(require("child_process").spawnSync(process.execPath, ["-v"]).status);`),
  };
  await expect(reported(files)).rejects.toThrow("a started a child process at a.cjs:1.");
  const modules = () => ({ "node:child_process": process.getBuiltinModule("node:child_process") });
  expect(await reported(files, { modules })).toEqual([0]);
});
