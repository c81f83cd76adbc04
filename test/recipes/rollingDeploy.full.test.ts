import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { expect, it, onTestFinished } from "vitest";
import { RealCluster } from "../harness/real/realCluster.ts";
import { until } from "../harness/real/waiting.ts";
import { root } from "../tidy/repoFiles.ts";

/** The jobs do not read their signals. */
const program = `
  import { setTimeout as sleep } from "node:timers/promises";
  import { connect } from "quorate";
  const cluster = connect({ endpoints: process.argv.slice(1) });
  async function work(id) {
    console.log("start", id);
    await sleep(700);
    console.log("end", id);
  }
  cluster.schedule("report", "* * * * * *", (run) => work("run " + run.scheduledMs), { missed: "all" });
  cluster.queue("mail").process((message) => work("message " + message.body), { concurrency: 5 });
  ${/^.*"SIGTERM", "SIGINT".*$/m.exec(readFileSync(join(root, "docs/guide/schedules.md"), "utf8"))}`;

it("repeats and drops no job in ten rolling deploys with the guide's shutdown code", {
  timeout: 240_000,
}, async () => {
  await using cluster = await RealCluster.start({ size: 3 });
  const client = await cluster.client();
  const queue = client.queue("mail");
  const lines: string[] = [];
  const ids = (prefix: string): number[] =>
    lines
      .flatMap((line) => (line.startsWith(prefix) ? Number(line.slice(prefix.length)) : []))
      .sort((a, b) => a - b);
  let sent = 0;
  async function start(): Promise<(signal: NodeJS.Signals) => Promise<void>> {
    const child = spawn(process.execPath, ["--input-type=module", "-e", program, ...cluster.endpoints], {
      cwd: join(root, "test"),
      stdio: ["ignore", "pipe", "inherit"],
    });
    onTestFinished(() => void child.kill("SIGKILL"));
    const closed = once(child, "close");
    let isWorking = false;
    createInterface(child.stdout).on("line", (line) => {
      isWorking = true;
      lines.push(line);
    });
    await until("the replica works", async () => {
      while ((await queue.stats()).ready < 10) await queue.send(sent++);
      return isWorking;
    });
    return async (signal) => {
      child.kill(signal);
      expect(await closed).toEqual([0, null]);
    };
  }
  const stops = [await start(), await start()];
  for (let deploy = 0; deploy < 10; deploy += 1) {
    for (const [at, stop] of stops.entries()) {
      stops[at] = await start();
      await stop(deploy % 2 === 0 ? "SIGTERM" : "SIGINT");
    }
  }
  await until(
    "the backlog is gone",
    async () => (await queue.stats()).ready === 0 && ids("end message").length >= sent,
  );
  await Promise.all(stops.map((stop) => stop("SIGTERM")));
  const messages = Array.from({ length: sent }, (_, at) => at);
  const runs = ids("start run");
  expect([ids("start message"), ids("end message")]).toEqual([messages, messages]);
  expect(runs.length).toBeGreaterThan(3);
  expect(ids("end run")).toEqual(runs.map((_, at) => runs[0]! + 1_000 * at));
  expect(await queue.stats()).toMatchObject({ ready: 0, delayed: 0, inFlight: 0, dead: 0 });
});
