/** Runs the code of the unit testing guide in each test runner, from the tarballs and with default settings. */
import { readFileSync, writeFileSync } from "node:fs";
import { beforeAll, describe, expect, it } from "vitest";
import { codeBlocksOf } from "../docs/codeBlocks.ts";
import { root } from "../tidy/repoFiles.ts";
import { emptyProject, install, run, runtime, tarball } from "./project.ts";

const guide = "docs/guide/unit-testing.md";
const blocks = codeBlocksOf(guide, readFileSync(`${root}/${guide}`, "utf8")).map(({ text }) => text);
const fileNamed = (name: string): string => blocks.find((text) => text.startsWith(`// ${name}\n`)) as string;
const tests = blocks.filter((text) => text.startsWith("test("));

/** The guide promises that fake timers move the application's delays, and disturb nothing of Quorate. */
const underFakeTimers = `
test("a job that waits for an hour completes under fake timers", async () => {
  useFakeTimers();
  let started;
  const waiting = new Promise((resolve) => (started = resolve));
  const slow = cluster.schedule("slow", "0 9 * * *", async () => {
    await new Promise((resolve) => started(setTimeout(resolve, 3_600_000)));
  });
  const run = slow.trigger({ wait: true });
  await waiting;
  advanceTimers(3_600_000);
  assert.equal((await run).status, "completed");
});

test("a node on disk and its clients work under fake timers", async () => {
  useFakeTimers();
  const { connect } = await quorate();
  for (const isolation of ["inline", "worker"]) {
    const dataDir = "data/" + process.pid + isolation;
    const node = await join({ id: "a", listen: "ws://127.0.0.1:0", dataDir, isolation });
    const client = connect({ endpoints: [node.node.address] });
    await client.queue("q").send(1, { delayMs: 20 });
    await (await node.queue("q").receive()).ack();
    await client.lease.acquire("l");
    assert.ok((await client.lease.history("l"))[0].fromMs > 1e12);
    await node.close();
    await assert.rejects(client.kv.get("k", { timeoutMs: 50 }), { code: "TIMED_OUT" });
    await client.close();
  }
  await virtualCluster({}, (world) => world.connect("a").kv.put("k", 1));
}, 60_000);
`;

const guideStart = fileNamed("jobs.test.mjs");
const timersWith = (use: string, advance: string, reset: string): string =>
  `const useFakeTimers = () => ${use}(); const advanceTimers = (ms) => ${advance}(ms);
  afterEach(() => void ${reset}());`;

/** The guide has the file for Vitest, and says what the other runners need. */
const runners = [
  {
    file: "jest.test.js",
    command: ["node_modules/jest/bin/jest.js"],
    load: "require",
    start:
      guideStart.replace(/.*"vitest";\n/, "").replace(/import (.*) from (".*")/g, "const $1 = require($2)") +
      timersWith("jest.useFakeTimers", "jest.advanceTimersByTime", "jest.useRealTimers"),
  },
  {
    file: "vitest.test.mjs",
    command: ["node_modules/vitest/vitest.mjs", "run"],
    load: "import",
    start:
      guideStart.replace("test }", "test, vi }") +
      timersWith("vi.useFakeTimers", "vi.advanceTimersByTime", "vi.useRealTimers"),
  },
  {
    file: "node.test.mjs",
    command: ["--test", "--test-reporter=tap"],
    load: "import",
    start:
      guideStart.replace('test } from "vitest"', 'mock, test } from "node:test"') +
      timersWith("mock.timers.enable", "mock.timers.tick", "mock.timers.reset"),
  },
];
const project = emptyProject();

beforeAll(async () => {
  const own = [await tarball("quorate"), await tarball("quorate-sim")];
  await install(project, [...own, "jest@30.5.2", "vitest@4.1.12"]);
  writeFileSync(`${project}/jobs.js`, fileNamed("jobs.js"));
  for (const { file, load, start } of runners) {
    const loader = `const quorate = () => ${load}("quorate");`;
    writeFileSync(`${project}/${file}`, [start, ...tests, loader, underFakeTimers].join("\n"));
  }
}, 600_000);

describe.for(["node20", "node24", "node26"])("on %s", { timeout: 120_000 }, (name) => {
  // `run` rejects unless the runner exits by itself with code 0.
  it.for(runners)("$file passes, and its runner exits", async ({ file, command }, { skip }) => {
    const output = await run(runtime(name, skip), [...command, file], project);
    const count = [...tests, underFakeTimers].join("\n").match(/^test\(/gm)?.length;
    expect(count).toBeGreaterThan(5);
    expect(output).toMatch(new RegExp(`${count} passed|# pass ${count}`));
    expect(output).not.toMatch(/did not exit|failed to exit|prevents .* from exiting/);
  });

  it("works if Jest's configuration enables fake timers", async ({ skip }) => {
    const config = JSON.stringify({ fakeTimers: { enableGlobally: true } });
    const args = ["node_modules/jest/bin/jest.js", "--config", config, "jest.test.js"];
    expect(await run(runtime(name, skip), args, project)).not.toContain("did not exit");
  });

  it("works if Vitest's setup file enables fake timers", async ({ skip }) => {
    writeFileSync(`${project}/setup.mjs`, 'import { vi } from "vitest"; vi.useFakeTimers();');
    writeFileSync(`${project}/early.mjs`, 'export default { test: { setupFiles: ["./setup.mjs"] } };');
    const args = ["node_modules/vitest/vitest.mjs", "run", "--config", "early.mjs", "vitest.test.mjs"];
    expect(await run(runtime(name, skip), args, project)).toContain("1 passed");
  });

  it("fails clearly if node:test mocks the timers before Quorate is loaded", async ({ skip }) => {
    const program = `require("node:test").mock.timers.enable();
      const { connect, join } = require("quorate");
      const calls = [
        () => join({ id: "a" }),
        async () => connect({ endpoints: ["ws://127.0.0.1:1"] }),
        () => require("@quorate/sim").virtualCluster({}, async () => {}),
      ];
      for (const call of calls) call().catch((error) => console.log(error.code, error.message));`;
    const output = await run(runtime(name, skip), ["-e", program], project);
    expect(output.match(/^INVALID_ARGUMENT Fake timers were enabled before/gm)).toHaveLength(3);
  });
});
