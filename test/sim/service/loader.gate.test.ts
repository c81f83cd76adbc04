/** Runs small programs in Node.js and in the loader of `checkService`, and compares their output. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { checkService } from "@quorate/sim/property";
import fc from "fast-check";
import { expect, it } from "vitest";
import { brief, type Files, project } from "./project.ts";

/** Each file can call `log`. In Node.js, that is this package. */
const logger = { "node_modules/log/index.js": "module.exports = (text) => console.log(String(text));" };

async function expectSameOutput(files: Files): Promise<void> {
  const withLog = Object.entries(files).map(([name, text]) => [
    name,
    `${name.endsWith(".cjs") ? 'const log = require("log");' : 'import log from "log";'}\n${text}`,
  ]);
  const entry = project({ ...Object.fromEntries(withLog), ...logger });
  const { stdout } = await promisify(execFile)(process.execPath, [entry]);
  let lines: string[] = [];
  await checkService({
    ...brief,
    entry,
    replicas: 1,
    state: () => (lines = []),
    modules: () => ({ log: (text: unknown) => lines.push(String(text)) }),
  });
  expect(stdout).not.toBe("");
  expect(lines).toEqual(stdout.trimEnd().split("\n"));
}

/** The timer starts last, because a slow process would otherwise run it before the immediate. */
const queues = `setImmediate(() => { setTimeout(() => log("timer"), 20); log("immediate"); });
  process.nextTick(() => log("tick")); Promise.resolve().then(() => log("promise")); log("end");`;

it.each<[string, Files]>([
  [
    "a module runs up to its first await before its sibling",
    {
      "main.mjs": `import "./config.mjs"; import "./database.mjs"; log("main");`,
      "config.mjs": `process.env.SIZE = "10"; await Promise.resolve(); log("config");`,
      "database.mjs": "log(process.env.SIZE);",
    },
  ],
  ["the queues after an ES module", { "main.mjs": queues }],
  ["the queues after a CommonJS module", { "main.cjs": queues }],
  [
    "require() of a module that imports a top-level await",
    {
      "main.cjs": `try { require("./a.mjs"); } catch ({ code }) { log(code); } import("./a.mjs").then(({ a }) => log(a));`,
      "a.mjs": `import "./b.cjs"; export { c as a } from "./c.mjs"; log("a");`,
      "b.cjs": `log("b");`,
      "c.mjs": `log("c"); export const c = await 1;`,
    },
  ],
  [
    "a failed ES module keeps its error, and a failed CommonJS module runs again",
    {
      "main.cjs": `(async () => {
        for (const round of [1, 2]) {
          await import("./a.mjs").catch(({ message }) => log(message));
          try { require("./b.cjs"); } catch ({ message }) { log(message); }
        }
      })();`,
      "a.mjs": `log("a"); await 0; throw new Error("a fails");`,
      "b.cjs": `log("b"); throw new Error("b fails");`,
    },
  ],
  [
    "a query, the order of exports, and the named exports of CommonJS",
    {
      "main.mjs": `import * as a from "./a.mjs"; import "./a.mjs?again"; import { count, add } from "./b.cjs";
        add(); log(Object.keys(a)); log(count);`,
      "a.mjs": `export const z = 1, b = 2; log("a");`,
      "b.cjs": "exports.count = 0; exports.add = () => { exports.count += 1; };",
    },
  ],
  [
    "two imports of a module that waits",
    {
      "main.mjs": `const [a, b] = await Promise.all([import("./a.mjs"), import("./b.mjs")]); log(a.value + b.value);`,
      "a.mjs": `export const value = await new Promise((resolve) => setTimeout(resolve, 20, 1)); log("a");`,
      "b.mjs": `export * from "./a.mjs"; log("b");`,
    },
  ],
])("%s", (_title, files) => expectSameOutput(files));

const count = 6;
const modules = fc.array(
  fc.record({
    imports: fc.uniqueArray(fc.nat(count - 1), { maxLength: 3 }),
    awaits: fc.constantFrom(0, 0, 1, 2, 3),
    throws: fc.nat(14).map((value) => value === 0),
  }),
  { minLength: count, maxLength: count },
);

it.each(fc.sample(fc.noBias(modules), { seed: 1, numRuns: 30 }).map((graph, at) => [at, graph] as const))(
  "a graph of modules with cycles, top-level awaits and errors (%i)",
  (_at, graph) => {
    const files = graph.map(({ awaits, imports, throws }, at) => [
      `m${at}.mjs`,
      `${imports.map((each) => `import "./m${each}.mjs";`).join(" ")} log("${at} begins");
      ${`await 0; log("${at} resumes");`.repeat(awaits)} ${throws ? `throw new Error("${at} fails");` : ""}`,
    ]);
    const main = `for (const at of [0, 1]) {
      const result = await import(\`./m\${at}.mjs\`).then(() => "loaded", ({ message }) => message);
      await new Promise((resolve) => setTimeout(resolve, 1));
      log(result);
    }`;
    return expectSameOutput({ "main.mjs": main, ...Object.fromEntries(files) });
  },
);

it("leaves fs.rm working after a replica has made Node.js load it", async () => {
  const entry = project({ "a.cjs": `require("fs").rmSync(__dirname + "/absent", { force: true });` });
  const program = `import { rm, writeFile } from "node:fs/promises"; import { checkService } from "@quorate/sim/property";
    const path = ${JSON.stringify(`${entry}.log`)};
    const remove = () => writeFile(path, "").then(() => rm(path));
    await checkService({ entry: ${JSON.stringify(entry)}, runs: 1, maxFaults: 0, endLoad: remove, sometimes: { runs: () => true } });
    console.log(await remove().then(() => "removed"));`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", program]);
  expect(stdout).toBe("removed\n");
});
