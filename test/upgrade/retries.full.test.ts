/** Retries runs while runners of 0.1.0 and of this checkout take turns. */
import { createRequire } from "node:module";
import type { Cluster, ScheduleRun } from "quorate";
import { expect, it } from "vitest";
import { checkoutOf, missingHistory } from "../harness/real/pastBuilds.ts";
import { RealCluster } from "../harness/real/realCluster.ts";
import { until } from "../harness/real/waiting.ts";

it("a runner of 0.1.0 neither starts a retry over nor loses one", { timeout: 600_000 }, async ({ skip }) => {
  const missing = missingHistory("0.1.0");
  skip(missing !== undefined, missing);
  // The name of the package would resolve to its sources, because of Vitest's export conditions.
  const bundle = `${await checkoutOf("0.1.0")}/packages/quorate/dist/package/dist/index.js`;
  const released: typeof import("quorate") = createRequire(import.meta.url)(bundle);
  await using cluster = await RealCluster.start({ size: 1 });
  await using old = released.connect({ endpoints: cluster.endpoints });
  const current = await cluster.client();
  const control = current.schedule("job");
  const checkpoints: unknown[] = [];
  let end: (run: ScheduleRun) => unknown = () => Promise.reject(new Error("no"));
  const job = async (run: ScheduleRun): Promise<unknown> => {
    const last = await run.lastCheckpoint();
    await run.checkpoint(Number(last ?? 0) + 1);
    checkpoints.push(last);
    return end(run);
  };
  const start = (client: Cluster) =>
    client.schedule("job", "0 0 29 2 *", job, { historyLimit: 2, onError() {} });

  let runner = start(current);
  const { id } = await runner.trigger({ wait: true });
  await runner.close();

  // The old runner leaves the request alone. It deletes the checkpoint of its own run.
  runner = start(old);
  await control.retry(id);
  const own = await control.trigger({ wait: true });
  expect(checkpoints.splice(0)).toEqual([undefined, undefined]);
  await expect(control.retry(own.id)).rejects.toThrow("would start over");
  await runner.close();

  end = ({ signal }) => new Promise((resolve) => signal.addEventListener("abort", resolve));
  runner = start(current);
  await until("the retry has started", () => checkpoints.length === 1);
  await runner.close({ timeoutMs: 0 });

  // The old runner resumes the retry, and then trims its record.
  end = () => {};
  runner = start(old);
  await until("the retry has completed", async () => (await control.info())?.lastRun?.id === id);
  expect(checkpoints).toEqual([1, 2]);
  await expect(control.retry(id)).rejects.toThrow("has already completed");
  for (let run = 0; run < 2; run += 1) await control.trigger({ wait: true });
  await expect(control.retry(id)).rejects.toMatchObject({ code: "NOT_FOUND" });
  expect(await current.kv.count({ prefix: "quorate/control/job#" })).toBe(2);
});
