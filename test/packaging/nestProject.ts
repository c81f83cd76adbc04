/** Creates a project with `nest new`, and adds the tarballs and the files of the NestJS guide and README. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { connect } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, onTestFinished } from "vitest";
import { codeBlocksOf } from "../docs/codeBlocks.ts";
import { root } from "../tidy/repoFiles.ts";
import { emptyProject, env, install, run, tarball } from "./project.ts";

interface Template {
  /** The registry packages to install, including `@nestjs/cli` and `@nestjs/terminus`. */
  readonly packages: readonly string[];
  /** If true, `packages` replaces the dependencies that `nest new` lists. */
  readonly isPinned?: boolean;
  readonly flags?: readonly string[];
}

/** Logs the start and the end of each call. A call that starts while the file `hang` exists never ends. */
const ticker = `
import { appendFileSync, existsSync } from "node:fs";
import { Cron } from "@quorate/nestjs";
import type { ScheduleRun } from "quorate";

export class Ticker {
  @Cron("* * * * * *", { name: "tick", missed: "all", ttlMs: 6_000 })
  async tick({ id, attempt }: ScheduleRun) {
    const log = (event: string) =>
      appendFileSync("ticks", JSON.stringify({ event, id, attempt, replica: process.env.QUORATE_ID }) + "\\n");
    log("start");
    if (existsSync("hang")) await new Promise(() => log("hang"));
    log("end");
  }
}
`;

const readmeTest = `
import { Test } from "@nestjs/testing";
import { QUORATE_OPTIONS, ScheduleRegistry } from "@quorate/nestjs";
import { BillingModule } from "./billing.module";

it("runs the job of the README", async () => {
  const module = Test.createTestingModule({ imports: [BillingModule] });
  const app = await module.overrideProvider(QUORATE_OPTIONS).useValue({ join: { id: "a" } }).compile();
  await app.init();
  const run = await app.get(ScheduleRegistry).get("billing").trigger({ wait: true }).finally(() => app.close());
  expect(run.status).toBe("completed");
}, 30_000);
`;

/** The first line of each `typescript` block names its file. */
function sources(): Record<string, string> {
  const blocks = ["docs/guide/nestjs.md", "packages/nestjs/README.md"]
    .flatMap((path) => codeBlocksOf(path, readFileSync(`${root}/${path}`, "utf8")))
    .filter(({ language }) => language === "typescript");
  const files = Object.fromEntries(blocks.map(({ text }) => [text.slice(3, text.indexOf("\n")), text]));
  const app = files["src/app.module.ts"]?.replace("providers: [", "providers: [Ticker, ");
  return {
    ...files,
    "src/app.module.ts": `import { Ticker } from "./ticker";\n${app}`,
    "src/ticker.ts": ticker,
    "src/billing.spec.ts": readmeTest,
  };
}

/** Returns the directory of the built project. `node` runs Nest's CLI. */
export async function nestProject(
  node: string,
  { packages, isPinned, flags = [] }: Template,
): Promise<string> {
  const tarballs = await Promise.all([tarball("quorate"), tarball("quorate-sim"), tarball("quorate-nestjs")]);
  const parent = emptyProject();
  const nest = "node_modules/@nestjs/cli/bin/nest.js";
  await install(parent, [...tarballs, ...packages]);
  await run(node, [nest, "new", "app", "--skip-git", "--skip-install", "-p", "npm", ...flags], parent);
  const project = `${parent}/app`;
  renameSync(`${parent}/node_modules`, `${project}/node_modules`);
  const { type, devDependencies } = JSON.parse(readFileSync(`${project}/package.json`, "utf8"));
  if (!isPinned) {
    // No test uses the linters, and a release of one with an unmet peer dependency would fail the installation.
    const linters = Object.keys(devDependencies).filter((name) => name.includes("lint"));
    await run("npm", ["pkg", "delete", ...linters.map((name) => `devDependencies[${name}]`)], project);
    await install(project, [...tarballs, ...packages]);
  }
  for (const [path, text] of Object.entries(sources())) {
    writeFileSync(
      `${project}/${path}`,
      type === "module" ? text.replace(/(from "\.\/[^"]+)/g, "$1.js") : text,
    );
  }
  await run(node, [nest, "build"], project);
  return project;
}

/** Runs the project's own test script, which must end by itself. */
export async function expectTestsToPass(node: string, project: string): Promise<void> {
  const path = `PATH=${dirname(node)}:${project}/node_modules/.bin:${env.PATH}`;
  const { scripts } = JSON.parse(readFileSync(`${project}/package.json`, "utf8"));
  const output = await run("env", [path, "NO_COLOR=1", "sh", "-c", scripts.test], project);
  expect(output).toMatch(/Tests:? +4 passed/);
  expect(output).not.toMatch(/did not exit|failed to exit|ERROR/);
}

interface Tick {
  readonly event: "start" | "hang" | "end";
  readonly id: string;
  readonly attempt: number;
  readonly replica: string;
}

const patience = { timeout: 60_000, interval: 100 };
const ids = ["a", "b", "c"];

async function startReplicas(node: string, project: string) {
  const port = await freePortBlock(6);
  const endpoints = ids.map((_, at) => `ws://127.0.0.1:${port + at}`);
  const QUORATE_PEERS = ids.map((id, at) => `${id}=${endpoints[at]}`).join();
  const data = emptyProject();
  let output = "";
  const children = ids.map((QUORATE_ID, at) => {
    const variables = { QUORATE_ID, QUORATE_PEERS, QUORATE_DATA_DIR: `${data}/${QUORATE_ID}` };
    const own = { PATH: env.PATH, HOST: "127.0.0.1", PORT: String(port + 3 + at), ...variables };
    const child = spawn(node, [`${project}/dist/main.js`], { cwd: data, env: own });
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
    return child;
  });
  onTestFinished(({ task }) => {
    for (const child of children) child.kill("SIGKILL");
    if (task.result?.state === "fail") console.log(output);
  });
  const health = (at: number) => fetch(`http://127.0.0.1:${port + 3 + at}/health`);
  return { children, endpoints, data, health };
}

async function stop(child: ChildProcess | undefined, signal: NodeJS.Signals): Promise<void> {
  child?.kill(signal);
  expect(await once(child as ChildProcess, "exit")).toEqual([null, signal]);
}

/** Kills the replica that is in the middle of a run, together with its node. */
export async function expectFailover(node: string, project: string): Promise<void> {
  const { children, endpoints, data, health } = await startReplicas(node, project);
  writeFileSync(`${data}/ticks`, "", { flag: "a" });
  const ticks = (event: Tick["event"]): Tick[] =>
    (readFileSync(`${data}/ticks`, "utf8").match(/.*\n/g) ?? [])
      .map((line) => JSON.parse(line) as Tick)
      .filter((tick) => tick.event === event);
  await using cluster = connect({ endpoints });
  const schedule = cluster.schedule("tick");
  await expect.poll(async () => (await schedule.info())?.standbys, patience).toBe(2);
  await expect.poll(() => ticks("end").length, patience).toBeGreaterThan(1);

  writeFileSync(`${data}/hang`, "");
  await expect.poll(() => ticks("hang").length, patience).toBe(1);
  const [killed] = ticks("hang") as [Tick];
  const victim = ids.indexOf(killed.replica);
  await stop(children[victim], "SIGKILL");
  rmSync(`${data}/hang`);
  const killedMs = Date.now();
  await expect
    .poll(() => Date.parse(ticks("end").at(-1)?.id.replace("tick@", "") ?? ""), patience)
    .toBeGreaterThan(killedMs + 8_000);

  const first = (victim + 1) % 3;
  const last = (victim + 2) % 3;
  expect(await (await health(first)).json()).toMatchObject({ details: { quorate: { status: "up" } } });
  const records = (await schedule.history()).toReversed();
  const upToLast = (event: Tick["event"]) =>
    ticks(event).filter(({ id }) => id <= (records.at(-1)?.id ?? ""));
  const firstMs = Date.parse(ticks("end")[0]?.id.replace("tick@", "") ?? "");
  const everySecond = Array.from(
    { length: (Number(records.at(-1)?.scheduledMs) - firstMs) / 1_000 + 1 },
    (_, at) => `tick@${new Date(firstMs + at * 1_000).toISOString()}`,
  );
  // The history keeps the last ten.
  const kept = everySecond.slice(-10).map((id) => [id, "completed"]);
  expect(records.map(({ id, status }) => [id, status])).toEqual(kept);
  expect(upToLast("end").map(({ id }) => id)).toEqual(everySecond);
  // Only the interrupted run starts twice, and its crash uses up no attempt.
  const starts = everySecond.flatMap((id) => (id === killed.id ? [id, id] : [id]));
  expect(upToLast("start")).toMatchObject(starts.map((id) => ({ id, attempt: 1 })));

  await stop(children[first], "SIGTERM");
  await expect.poll(async () => (await health(last)).status, patience).toBe(503);
  await stop(children[last], "SIGTERM");
}
