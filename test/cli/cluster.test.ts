/** Runs the built CLI against one real three-node cluster. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { quorateCommand } from "../harness/real/nodeProcess.ts";
import { type SupervisedNode, SupervisorProcess } from "../harness/real/supervisorProcess.ts";
import { until } from "../harness/real/waiting.ts";

interface Result {
  readonly code: unknown;
  readonly stdout: string;
  readonly stderr: string;
}

function run(...args: string[]): Promise<Result> {
  return new Promise((resolve) => {
    execFile(process.execPath, [quorateCommand, ...args], (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : error.code, stdout, stderr }),
    );
  });
}

function success(stdout: string): Result {
  return { code: 0, stdout, stderr: "" };
}

describe("the CLI with a cluster", () => {
  let supervisor: SupervisorProcess;
  let nodes: readonly SupervisedNode[];

  beforeAll(async () => {
    supervisor = new SupervisorProcess(["--ephemeral", "--base-port", String(await freePortBlock(3))]);
    nodes = (await supervisor.event("ready", 0, 50_000)).nodes as SupervisedNode[];
  });

  afterAll(() => supervisor[Symbol.asyncDispose]());

  function quorate(...args: string[]): Promise<Result> {
    const endpoints = nodes.map(({ endpoint }) => new URL(endpoint).host).join(",");
    return run(...args, "--endpoints", endpoints, "--timeout", "1m");
  }

  /** On a busy machine, an election can leave the outcome unknown. Only that error is retried. */
  async function write(...args: string[]): Promise<Result> {
    for (let attempt = 1; ; attempt += 1) {
      const result = await quorate(...args, "--json");
      if (attempt === 3 || result.code !== 3 || !result.stderr.includes('"outcome":"unknown"')) return result;
    }
  }

  it("reports that the cluster is healthy", async () => {
    expect(await quorate("health")).toEqual(success("healthy\n"));
  });

  it("deletes only the keys with the prefix", async () => {
    for (const key of ["jobs/1", "jobs/2", "jobs0"]) expect((await write("put", key, "v")).code).toBe(0);
    expect((await write("delete", "--prefix", "jobs/")).code).toBe(0);
    expect(await quorate("list", "jobs")).toEqual(success('jobs0\t"v"\n'));
  });

  it("reports a missing key as NOT_FOUND", async () => {
    for (const { code, stderr } of [
      await quorate("get", "missing", "--json"),
      await write("delete", "missing"),
    ]) {
      expect(code).toBe(5);
      expect(JSON.parse(stderr).error).toMatchObject({
        code: "NOT_FOUND",
        retryable: false,
        outcome: "none",
      });
    }
  });

  it("keeps its data and accepts writes after the leader is killed", async () => {
    expect((await write("put", "greeting", "hello")).code).toBe(0);
    const leader = await until("there is a leader", async () => {
      const status = JSON.parse((await quorate("status", "--json")).stdout);
      return nodes.find(({ id }) => id === status.leader);
    });
    process.kill(leader.pid, "SIGKILL");
    expect(await supervisor.event("exit")).toMatchObject({ id: leader.id, signal: "SIGKILL" });
    expect(await quorate("get", "greeting")).toEqual(success("hello"));
    expect((await write("put", "greeting", "again")).code).toBe(0);
  });
});

describe("the CLI without a cluster", () => {
  it("prints the package version", async () => {
    const manifest = readFileSync(new URL("../../packages/quorate/package.json", import.meta.url), "utf8");
    expect(await run("--version")).toEqual(success(`${JSON.parse(manifest).version}\n`));
  });

  it("prints a completion script and rejects an unknown shell", async () => {
    expect(await run("completion", "bash")).toEqual(success(expect.stringContaining("-F _quorate quorate")));
    expect(await run("completion", "csh")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('Unknown shell "csh"'),
    });
  });
});
