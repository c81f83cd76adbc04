/** Runs an application in the simulator under each test runner, from the tarballs. */
import { readFileSync, writeFileSync } from "node:fs";
import { beforeAll, describe, expect, it } from "vitest";
import { emptyProject, install, run, runtime, tarball } from "./project.ts";

const read = (name: string): string => readFileSync(new URL(`service/${name}.mjs`, import.meta.url), "utf8");
const casesPerFile = 21;

const withExpect = (mocks: string): string => `
const fakeTimers = { enable: ${mocks}.useFakeTimers, tick: ${mocks}.advanceTimersByTime, reset: ${mocks}.useRealTimers };
const failingAssertions = [() => expect("wrong").toBe(1), () => expect(Promise.reject("wrong")).resolves.toBe(1)];`;

const nodeTest = {
  command: ["--test", "--test-reporter=tap"],
  header: `import { mock, test } from "node:test";
const fakeTimers = mock.timers;
const failingAssertions = [() => assert.equal("wrong", 1), () => assert.rejects(async () => {}, "wrong")];`,
};
const jest = ["node_modules/jest/bin/jest.js", "--testRegex=test..js$", "--runInBand", "--testTimeout=60000"];

/** `savesImports` is true if a named import is a copy, which the simulator cannot replace later. */
const runners = [
  {
    name: "vitest",
    extension: "ts",
    command: [
      "node_modules/vitest/vitest.mjs",
      "run",
      "--no-isolate",
      "--maxWorkers=1",
      "--testTimeout=60000",
    ],
    header: `import { expect, test, vi } from "vitest";${withExpect("vi")}`,
    savesImports: false,
  },
  { name: "jest", extension: "cjs", command: jest, header: withExpect("jest"), savesImports: true },
  {
    name: "jest",
    extension: "mjs",
    command: ["--experimental-vm-modules", ...jest],
    header: `import { jest } from "@jest/globals";${withExpect("jest")}`,
    savesImports: true,
  },
  { ...nodeTest, name: "node", extension: "cjs", savesImports: true },
  { ...nodeTest, name: "node", extension: "mjs", savesImports: false },
];
const project = emptyProject();

function write(file: string, text: string): string {
  const commonJs = text
    .replace(
      /^import (?:\* as )?(.*) from (".*");/gm,
      (_, names, from) => `const ${names.replaceAll(" as ", ": ")} = require(${from});`,
    )
    .replace(/^export /m, "module.exports = ");
  writeFileSync(`${project}/${file}`, file.endsWith(".cjs") ? commonJs : text);
  return file;
}

beforeAll(async () => {
  const own = [await tarball("quorate"), await tarball("quorate-sim")];
  await install(project, [...own, "fast-check@4.11.0", "jest@30.5.2", "vitest@4.1.12"]);
  write("app.mjs", read("app"));
  write("app.cjs", read("app"));
  // The compiler removes these lines, so only a source map gives the right line numbers.
  write("app.ts", `type Erased =${"\n  | 1".repeat(50)};\n${read("app")}`);
}, 600_000);

describe.for(runners)("$name with $extension files", ({ name, extension, command, header, savesImports }) => {
  const imports = {
    app: `import * as app from "./app.${extension}";\nconst appFile = "app.${extension}";`,
    quorate: 'import * as quorate from "quorate";\nvoid quorate;',
    sim: 'import { virtualCluster } from "@quorate/sim";\nimport { checkService } from "@quorate/sim/property";',
  };
  const testFile = (...order: (keyof typeof imports)[]): string =>
    write(
      `${name}-${order.join("-")}.test.${extension}`,
      [...order.map((each) => imports[each]), header, read("cases")].join("\n"),
    );

  async function expectToPass(node: string, args: readonly string[], files: number): Promise<void> {
    const output = await run(node, [...command, ...args], project);
    expect(output).toMatch(new RegExp(`${files * casesPerFile} passed|# pass ${files * casesPerFile}`));
    expect(output).toContain("A replica logs.");
    expect(output).not.toMatch(/did not exit|failed to exit|prevents .* from exiting|JEST-01/);
  }

  describe.for(["node20", "node24", "node26"])("on %s", (version) => {
    it("passes two test files in one worker", async ({ skip }) => {
      const files = [testFile("sim", "quorate", "app"), testFile("quorate", "sim", "app")];
      // `node --test` starts a process for each file.
      const both = write("both.mjs", files.map((file) => `import "./${file}";`).join("\n"));
      // On Node.js 24, Jest copies the exports of built-in modules for an ES module before it loads the simulator.
      const setup = name === "jest" && extension === "mjs" ? ["--setupFiles=@quorate/sim"] : [];
      await expectToPass(runtime(version, skip), name === "node" ? [both] : [...files, ...setup], 2);
    });

    const outcome = savesImports ? "gives a remedy that works" : "passes";
    it(`${outcome} if the application is imported first`, async ({ skip }) => {
      const node = runtime(version, skip);
      const file = testFile("app", "quorate", "sim");
      if (!savesImports) return expectToPass(node, [file], 1);
      const isJest = name === "jest";
      const filter = `${isJest ? "--testNamePattern" : "--test-name-pattern"}=timers and clocks`;
      const output = await run(node, [...command, filter, file], project).catch(String);
      // On Node.js 20, Jest may load the simulator before it links the application's imports.
      if (extension === "cjs" || version !== "node20" || !output.includes("1 passed")) {
        expect(output).toMatch(/started a real timer at app\..js:\d+\. .*setupFiles/);
      }
      await expectToPass(
        node,
        isJest ? [file, "--setupFiles=@quorate/sim"] : ["--require=@quorate/sim", file],
        1,
      );
    });
  });
});
