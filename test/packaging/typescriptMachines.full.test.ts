/** Loads a machine from a TypeScript file in each isolation mode. */
import { writeFileSync } from "node:fs";
import { beforeAll, describe, expect, it } from "vitest";
import { emptyProject, install, run, runtime, tarball } from "./project.ts";

const machine = (prelude: string): string => `import { defineMachine } from "quorate";
${prelude}
export default defineMachine({
  name: "sum",
  version: 1,
  initial: () => ({ sum: 0 }),
  apply: (state: { sum: number }, amount: number) => (state.sum += amount * Step.size),
});`;
const files = {
  // Only tsx can load an enum, or an import without an extension.
  "step.ts": "export enum Step { size = 2 }",
  "full.ts": machine('import { Step } from "./step";'),
  "erasable.mts": machine("const Step = { size: 2 } as const;"),
  "preload.cjs": `const { threadName } = require("node:worker_threads");
    if (process.argv[1]?.endsWith("nodeMain.js") || threadName === "quorate") throw new Error("A preload ran.");`,
  "main.mjs": `import { join } from "quorate";
    for (const isolation of ["inline", "worker", "process"]) {
      const cluster = await join({ id: "a", isolation, machines: [new URL(process.argv[2], import.meta.url)] });
      console.log(await cluster.machine({ name: "sum", version: 1, initial: () => ({}), apply() {} }).propose(2));
      await cluster.close();
    }`,
};
const project = emptyProject();
const setType = (type: string): void => writeFileSync(`${project}/package.json`, JSON.stringify({ type }));

beforeAll(async () => {
  await install(project, [await tarball("quorate")]);
  for (const [name, text] of Object.entries(files)) writeFileSync(`${project}/${name}`, text);
}, 300_000);

describe("without tsx", () => {
  it.for(["node24", "node26"])("%s strips the types", async (name, { skip }) => {
    expect(await run(runtime(name, skip), ["main.mjs", "erasable.mts"], project)).toBe("4\n4\n4\n");
  });

  it("the error on Node.js 20 names tsx", async ({ skip }) => {
    await expect(run(runtime("node20", skip), ["main.mjs", "full.ts"], project)).rejects.toThrow(
      "install tsx",
    );
  });
});

describe("under tsx", () => {
  beforeAll(() => install(project, ["tsx@4.23.16"]), 300_000);

  it.for([
    ["node20", "module"],
    ["node20", "commonjs"],
    ["node24", "module"],
    ["node24", "commonjs"],
    ["node26", "module"],
    ["node26", "commonjs"],
  ] as const)("%s loads a file of type %s, and a node runs no preload", async ([name, type], { skip }) => {
    setType(type);
    const args = ["node_modules/tsx/dist/cli.mjs", "--require", "./preload.cjs", "main.mjs", "full.ts"];
    expect(await run(runtime(name, skip), args, project)).toBe("4\n4\n4\n");
  });
});
