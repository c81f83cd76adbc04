/** CI runs mixed faults and one control. The nightly run adds a deployment and the other five controls. */
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Verdict } from "@quorate/jepsen-lite/history";
import { describe, expect, it, type TestContext } from "vitest";
import { isNightly } from "../harness/settings.ts";

const root = join(import.meta.dirname, "../..");
const timeout = 400_000;

function newDirectory(): string {
  return join(root, "jepsen-results", randomUUID());
}

function jepsen(...flags: string[]): Promise<[exitCode: unknown, stdout: string, stderr: string]> {
  const args = [join(root, "jepsen-lite/dist/main.js"), "--json", ...flags];
  return new Promise((resolve) => {
    execFile(process.execPath, args, { timeout: timeout - 20_000 }, (error, ...output) =>
      resolve([error?.code ?? 0, ...output]),
    );
  });
}

/** Skips the test if a required program is missing. If the test fails, its history, report and logs are kept. */
async function run({ skip, onTestFinished }: TestContext, options: string, out = newDirectory()) {
  const flags = `--seed 1 --rate 100 --recovery-bound 60 ${options}`.split(" ");
  const [exitCode, stdout, stderr] = await jepsen("--out", out, ...flags);
  if (exitCode === 2 && /^(Nemesis|Database) \S+ requires /.test(stderr)) skip(stderr);
  if (stdout === "") throw new Error(stderr);
  onTestFinished(async ({ task }) => {
    if (task.result?.state === "fail") console.error(stderr);
    else await rm(out, { recursive: true });
  });
  return { exitCode, failed: (JSON.parse(stdout) as Verdict).results.filter(({ valid }) => valid !== true) };
}

function expectValid(result: Awaited<ReturnType<typeof run>>): void {
  // A run that ends early fails many checkers. Only this one names the cause.
  const cause = result.failed.find(({ checker }) => checker === "run completion")?.summary;
  expect(result, cause).toEqual({ exitCode: 0, failed: [] });
}

describe("jepsen-lite on Quorate", { timeout }, () => {
  it("finds no violation under overlapping faults", async (context) => {
    const nemeses =
      "kill-leader,pause-holder,power-loss,partition-one-way,clock-jump,disk-eio,member-replace,scale-down-voters,restore,malformed,limits";
    const result = await run(context, `--profile mixed --nemesis ${nemeses} --time 1`);
    expectValid(result);
  });

  if (isNightly) {
    it("finds no violation while a machine is deployed and rolled back", async (context) => {
      const result = await run(context, "--workload machine,lock --nemesis machine-deploy --time 1");
      expectValid(result);
    });
  }

  const controls = [
    ["no-sync", "set: no lost or duplicated write"],
    ["no-read-quorum", "register: linearizability"],
    ["no-deduplication", "counter: linearizability"],
    ["no-fence-check", "lock: store fencing"],
  ];
  it.for(isNightly ? controls : controls.slice(0, 1))(
    "rejects the mutant %s, also from its saved history",
    async ([mutant, checker], context) => {
      const out = newDirectory();
      const violation = expect.objectContaining({ checker, valid: false });
      const { exitCode, failed } = await run(context, `--mutant ${mutant}`, out);
      expect(failed).toContainEqual(violation);
      expect(exitCode).toBe(1);
      const [checkExitCode, verdict] = await jepsen("--check", out);
      expect((JSON.parse(verdict) as Verdict).results).toContainEqual(violation);
      expect(checkExitCode).toBe(1);
    },
  );
});

if (isNightly) {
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
}
