/** The selection of jepsen-lite that CI runs: one run with mixed faults, and the six controls. */
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Verdict } from "@quorate/jepsen-lite/history";
import { describe, expect, it, type TestContext } from "vitest";

const root = join(import.meta.dirname, "../..");
const timeout = 400_000;

/** Skips the test if a required program is missing. If the test fails, its history, report and logs are kept. */
async function run({ skip, onTestFinished }: TestContext, options: string) {
  const out = join(root, "jepsen-results", randomUUID());
  const args = [join(root, "jepsen-lite/dist/main.js"), "--out", out];
  args.push(...`--json --seed 1 --rate 100 --recovery-bound 60 ${options}`.split(" "));
  const [exitCode, stdout, stderr] = await new Promise<[unknown, string, string]>((resolve) => {
    execFile(process.execPath, args, { timeout: timeout - 20_000 }, (error, ...output) =>
      resolve([error?.code ?? 0, ...output]),
    );
  });
  if (exitCode === 2 && /^(Nemesis|Database) \S+ requires /.test(stderr)) skip(stderr);
  if (stdout === "") throw new Error(stderr);
  onTestFinished(async ({ task }) => {
    if (task.result?.state === "fail") console.error(stderr);
    else await rm(out, { recursive: true });
  });
  return { exitCode, failed: (JSON.parse(stdout) as Verdict).results.filter(({ valid }) => valid !== true) };
}

describe("jepsen-lite on Quorate", { timeout }, () => {
  it("finds no violation under overlapping faults", async (context) => {
    const nemeses =
      "kill-leader,pause-holder,power-loss,partition-one-way,clock-jump,disk-eio,member-replace,restore,malformed,limits";
    const result = await run(context, `--profile mixed --nemesis ${nemeses} --time 1`);
    expect(result).toEqual({ exitCode: 0, failed: [] });
  });

  it.for([
    ["no-sync", "set: no lost or duplicated write"],
    ["no-read-quorum", "register: linearizability"],
    ["no-deduplication", "counter: linearizability"],
    ["no-fence-check", "lock: store fencing"],
  ])("rejects the mutant %s", async ([mutant, checker], context) => {
    const { exitCode, failed } = await run(context, `--mutant ${mutant}`);
    expect(failed).toContainEqual(expect.objectContaining({ checker, valid: false }));
    expect(exitCode).toBe(1);
  });
});

describe("jepsen-lite on etcd", { timeout }, () => {
  const faults = "--nemesis partition-leader,partition-halves,kill-leader --time 12";

  it("accepts linearizable reads", async (context) => {
    expect(await run(context, `--database etcd ${faults}`)).toEqual({ exitCode: 0, failed: [] });
  });

  it("rejects serializable reads", async (context) => {
    const failed = [{ checker: "register: linearizability", valid: false }];
    expect(await run(context, `--database etcd-serializable ${faults}`)).toMatchObject({
      exitCode: 1,
      failed,
    });
  });
});
