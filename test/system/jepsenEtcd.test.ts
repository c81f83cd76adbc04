/** Controls for jepsen-lite: a real etcd must pass with linearizable reads and fail with serializable reads. */
import { execFile } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CheckResult, Verdict } from "@quorate/jepsen-lite/history";
import { beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { whatIsMissing } from "./requirements.ts";

const main = join(import.meta.dirname, "../../jepsen-lite/dist/main.js");
const options =
  "--nemesis partition-leader,partition-halves,kill-leader --time 12 --rate 100 --seed 1 --json";

async function run(database: string): Promise<{ exitCode: unknown; failed: CheckResult[] }> {
  const out = await mkdtemp(join(tmpdir(), "quorate-etcd-"));
  onTestFinished(() => rm(out, { recursive: true }));
  const args = [main, "--database", database, "--out", out, ...options.split(" ")];
  return new Promise((resolve, reject) => {
    execFile(process.execPath, args, { timeout: 100_000 }, (error, stdout) => {
      if (stdout === "") return reject(error);
      const { results } = JSON.parse(stdout) as Verdict;
      resolve({ exitCode: error?.code ?? 0, failed: results.filter(({ valid }) => valid !== true) });
    });
  });
}

describe("jepsen-lite on etcd", { timeout: 120_000 }, () => {
  beforeEach(({ skip }) => {
    const missing = whatIsMissing(["etcd"], false);
    if (missing !== undefined) skip(missing);
  });

  it("accepts linearizable reads", async () => {
    expect(await run("etcd")).toEqual({ exitCode: 0, failed: [] });
  });

  it("rejects serializable reads", async () => {
    const failed = [{ checker: "register: linearizability", valid: false }];
    expect(await run("etcd-serializable")).toMatchObject({ exitCode: 1, failed });
  });
});
