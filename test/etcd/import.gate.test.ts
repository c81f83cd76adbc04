/** The import, with the etcd port of another node as its source. */
import { join } from "@quorate/node";
import { maxKeyBytes, maxValueBytes } from "@quorate/protocol";
import { expect, it, onTestFinished } from "vitest";
import { type ImportOptions, importKeys } from "../../packages/cli/src/commands/import/copy.ts";
import { EtcdSource } from "../../packages/cli/src/commands/import/source.ts";

/** `run` calls `afterPage` once, after the first page of the source. */
async function start(keys: number) {
  const options = { id: "a", smallRevisions: true, requestTimeoutMs: 30_000 };
  const [from, to] = await Promise.all([
    join({ memory: true, ...options, etcd: { listen: "http://127.0.0.1:0" } }),
    join(options),
  ]);
  onTestFinished(async () => void (await Promise.all([from.close(), to.close()])));
  await from.raiseRevision(5_000);
  await Promise.all(Array.from({ length: keys }, (_, n) => from.kv.put(`p/${100 + n}`, "old")));
  const run = async (
    given: ImportOptions & { afterPage?: () => Promise<unknown>; abortAt?: string } = {},
  ) => {
    const controller = new AbortController();
    const { signal } = controller;
    using etcd = new EtcdSource({
      address: new URL(from.node.etcdUrl as string).host,
      timeoutMs: 30_000,
      signal,
    });
    const hooks = [given.afterPage];
    const source: Pick<EtcdSource, "count" | "pages"> = {
      count: (range) => etcd.count(range),
      async *pages(range, revision) {
        for await (const page of etcd.pages(range, revision)) {
          yield page;
          await hooks.pop()?.();
        }
      },
    };
    const progress = (step: string): void =>
      void (step.split(" ")[0] === given.abortAt && controller.abort());
    return await importKeys({ source, cluster: to, prefix: "p/", signal, progress }, given);
  };
  const textAt = async (key: string | Uint8Array) =>
    Buffer.from((await to.kv.get(key))?.bytes ?? []).toString();
  const state = () => to.kv.list({ prefix: "" });
  return { from: from.kv, to: to.kv, source: from, target: to, run, textAt, state };
}

it("copies a prefix at one revision, without leased keys, and above the source's revision", async () => {
  const { from, to, source, run, textAt } = await start(30);
  const binary = Buffer.from("p/\0".padEnd(maxKeyBytes, "\xff"), "latin1");
  await from.put(binary, "x".repeat(maxValueBytes));
  await from.put("p/large", "x".repeat(maxValueBytes));
  await from.put("p/lock", "", { attached: true });
  const { revision } = await from.put("p0", "outside");
  const afterPage = () => from.put("p/129", "new").then(() => source.raiseRevision(9_000));
  expect(await run({ afterPage })).toMatchObject({
    plan: { sourceRevision: revision, leased: { keys: ["p/lock"] } },
    written: 32,
    revision: 9_001,
  });
  expect([await textAt("p/129"), (await textAt(binary)).length]).toEqual(["old", maxValueBytes]);
  expect((await to.get(binary))?.createRevision).toBeGreaterThan(revision);
});

it("starts again if the source compacts the revision", async () => {
  const { from, source, run, textAt } = await start(30);
  const afterPage = async () => source.compact((await from.put("p/100", "new")).revision);
  expect([(await run({ afterPage })).written, await textAt("p/100")]).toEqual([30, "new"]);
});

it("changes nothing in a dry run, after a conflict or above the quota", async () => {
  const { from, to, target, run, state, textAt } = await start(30);
  await from.put("p/large", "x".repeat(40_000));
  await to.put("other", "x".repeat(40_000));
  await to.put("p/128", "old", { attached: true });
  for (const key of ["p/0", "p/129", "p/z"]) await to.put(key, "mine");
  const before = await state();
  expect(await run()).toMatchObject({
    refusal: { code: "CONFLICT" },
    plan: { conflicts: { keys: ["p/128", "p/129"] }, extra: { keys: ["p/0", "p/z"] } },
  });
  const { plan, refusal } = await run({ overwrite: true, dryRun: true });
  await target.setLimits({ quotaBytes: plan.neededBytes - 1 });
  expect((await run({ overwrite: true })).refusal?.code).toBe("QUOTA_EXCEEDED");
  expect([refusal, await state()]).toEqual([undefined, before]);
  await target.setLimits({ quotaBytes: plan.neededBytes });
  expect(await run({ overwrite: true, minRevision: 1e6 })).toMatchObject({ written: 31, revision: 1e6 + 1 });
  expect([await textAt("p/129"), await textAt("p/z")]).toEqual(["old", "mine"]);
});

it("keeps a key that another client writes after the check", async () => {
  const { to, run, textAt } = await start(1);
  await expect(run({ afterPage: () => to.put("p/100", "mine") })).rejects.toMatchObject({ code: "CONFLICT" });
  expect(await textAt("p/100")).toBe("mine");
});

it("continues after an interruption", async () => {
  const { run, state } = await start(200);
  await expect(run({ abortAt: "Reading" })).rejects.toMatchObject({ code: "ABORTED", outcome: "none" });
  await expect(run({ abortAt: "Writing" })).rejects.toMatchObject({ code: "ABORTED", outcome: "unknown" });
  expect(await run()).toMatchObject({ written: 72, plan: { identical: 128 } });
  expect((await state()).entries).toHaveLength(200);
});

it("writes identical keys only if told to overwrite, which removes their TTL", async () => {
  const { to, run } = await start(1);
  await to.put("p/100", "old", { ttlMs: 600_000 });
  expect(await run()).toMatchObject({ written: 0, plan: { identical: 1 } });
  expect(await run({ overwrite: true })).toMatchObject({ written: 1, plan: { identical: 1 } });
  expect((await to.get("p/100"))?.version).toBe(2);
});
