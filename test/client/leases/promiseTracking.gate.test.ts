/** Before Node.js 24, following work slows down every promise of the process. */
import { execFileSync } from "node:child_process";
import { expect, it } from "vitest";
import { root } from "../../tidy/repoFiles.ts";

const script = `
  import { executionAsyncId } from "node:async_hooks";
  import { once } from "node:events";
  import { setTimeout as sleep } from "node:timers/promises";
  import { join } from "quorate";

  // Only a tracked promise has an id.
  const isTracked = async () => (await sleep(1), await null, executionAsyncId() !== 0);
  const cluster = await join({ id: "a" });
  await cluster.kv.put("k", 1);
  console.log("before", await isTracked());
  console.log("during", await cluster.lock("x").run(isTracked));
  console.log("after", await isTracked());

  let timer;
  const lose = async ({ signal }) => {
    timer = setInterval(() => {}, 1_000);
    await Promise.all([once(signal, "abort"), cluster.lease.break("x", { force: true })]);
  };
  await cluster.lock("x").run(lose).catch((error) => console.log(error.code));
  const collect = async () => {
    for (let tries = 0; tries < 10 && (await isTracked()); tries += 1) gc(), await sleep(100);
    return isTracked();
  };
  console.log("timer", await collect());
  timer = void clearInterval(timer);
  console.log("no timer", await collect());
  await cluster.close();`;

it("promises are tracked only while work runs, or while something of lost work is left", ({ skip }) => {
  skip(Number.parseInt(process.versions.node, 10) >= 24, "optional: this version tracks no promises");
  const flags = ["--expose-gc", "--input-type=module"];
  const output = execFileSync(process.execPath, [...flags, "-e", script], { cwd: root, encoding: "utf8" });
  expect(output).toBe("before false\nduring true\nafter false\nLEASE_LOST\ntimer true\nno timer false\n");
});
