/** Uses real processes and a fake lease. */
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { type GuardedLease, runGuarded } from "../../packages/cli/src/lease/guardedChild.ts";
import { isRunning, readPid } from "../harness/real/running.ts";
import { until, within } from "../harness/real/waiting.ts";

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "quorate-guarded-"));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

/** A lease that is held for `ms` unless it is renewed. The time starts at the first use, after the watchdog started. */
function holding(
  ms: number,
): GuardedLease & { renew(ms: number): void; lose(): void; requestHandover(): void } {
  let deadlineMs: number | undefined;
  const lost = new AbortController();
  const asked = new AbortController();
  return {
    term: 7,
    signal: lost.signal,
    handoverSignal: asked.signal,
    remainingMs() {
      deadlineMs ??= performance.now() + ms;
      return Math.max(0, deadlineMs - performance.now());
    },
    renew(again) {
      deadlineMs = performance.now() + again;
    },
    lose: () => lost.abort(),
    requestHandover: () => asked.abort(),
  };
}

function shell(script: string): [string, ...string[]] {
  return ["sh", "-c", script];
}

const pidIn = (file: string): Promise<number> => readPid(join(folder, file));

const environment = process.env;

describe("a command under a lease", () => {
  it("receives its environment and returns its exit code or signal", async () => {
    const forLong = { ...environment, QUORATE_TERM: "7" };
    const argv = shell('test "$QUORATE_TERM" = 7 && exit 42');
    expect(await runGuarded(holding(60_000), { argv, environment: forLong, graceMs: 100 })).toEqual({
      kind: "exited",
      code: 42,
    });
    const killed = { argv: shell("kill -9 $$"), environment, graceMs: 100 };
    expect(await runGuarded(holding(60_000), killed)).toEqual({ kind: "exited", code: 137 });
  });

  it("has signal forwarding installed before it starts", async () => {
    const before = process.listenerCount("SIGTERM");
    let atStart = before;
    const command = {
      argv: shell("exit 0"),
      graceMs: 100,
      get environment() {
        atStart = process.listenerCount("SIGTERM");
        return environment;
      },
    };
    await runGuarded(holding(60_000), command);
    expect([atStart, process.listenerCount("SIGTERM")]).toEqual([before + 1, before]);
  });

  it("returns 127 if it is missing and 126 if it is not executable", async () => {
    const missing = { argv: [join(folder, "missing")] as [string], environment, graceMs: 100 };
    expect(await runGuarded(holding(60_000), missing)).toMatchObject({ kind: "notStarted", code: 127 });
    const nameless = { argv: [""] as [string], environment, graceMs: 100 };
    expect(await runGuarded(holding(60_000), nameless)).toMatchObject({ kind: "notStarted", code: 127 });
    const folderItself = { argv: [folder] as [string], environment, graceMs: 100 };
    expect(await runGuarded(holding(60_000), folderItself)).toMatchObject({ kind: "notStarted", code: 126 });
  });

  it("receives SIGTERM in time to exit before the deadline", async () => {
    const script = `trap 'echo asked > ${folder}/asked; exit 0' TERM; while :; do sleep 0.05; done`;
    const lease = holding(1_500);
    expect(await runGuarded(lease, { argv: shell(script), environment, graceMs: 700 })).toEqual({
      kind: "lost",
    });
    expect(existsSync(join(folder, "asked"))).toBe(true);
    expect(lease.remainingMs()).toBeGreaterThan(0);
  });

  it("is killed with its descendants if it ignores SIGTERM", async () => {
    const script = `trap '' TERM; sleep 60 & echo $! > ${folder}/grandchild; echo $$ > ${folder}/child; wait; sleep 60`;
    const lease = holding(2_500);
    const running = runGuarded(lease, { argv: shell(script), environment, graceMs: 500 });
    const child = await pidIn("child");
    const grandchild = await pidIn("grandchild");
    try {
      expect([isRunning(child), isRunning(grandchild)]).toEqual([true, true]);
      expect(await within("the end of the command", running, 10_000)).toEqual({ kind: "lost" });
      expect(isRunning(child)).toBe(false);
      await until("its descendants have exited", () => !isRunning(grandchild));
    } finally {
      // If the test fails, a leftover process would keep the test runner's output open.
      for (const pid of [child, grandchild]) if (isRunning(pid)) process.kill(pid, "SIGKILL");
    }
  });

  it("has not ended until its process group is empty", async () => {
    const argv = shell(`(sleep 0.3; touch ${folder}/done) & exit 4`);
    const result = await runGuarded(holding(Infinity), { argv, environment, graceMs: 100 });
    expect([result, existsSync(join(folder, "done"))]).toEqual([{ kind: "exited", code: 4 }, true]);
  });

  it("receives SIGTERM in its whole process group", async () => {
    const lease = holding(3_600_000);
    const argv = shell(`sleep 60 & echo $! > ${folder}/worker; wait`);
    const running = runGuarded(lease, { argv, environment, graceMs: 100 });
    const worker = await pidIn("worker");
    lease.requestHandover();
    try {
      await until("the worker exits", () => !isRunning(worker), { withinMs: 5_000 });
    } finally {
      if (isRunning(worker)) process.kill(worker, "SIGKILL");
      lease.lose();
      await running;
    }
  });

  it("is killed if its watchdog is killed", async () => {
    const lease = holding(3_600_000);
    const argv = shell(`trap 'kill -KILL $PPID' TERM; echo $$ > ${folder}/child; sleep 30 & wait; sleep 30`);
    const running = runGuarded(lease, { argv, environment, graceMs: 100 });
    const child = await pidIn("child");
    lease.requestHandover();
    await expect(within("the failure", running)).rejects.toThrow(/watchdog process ended unexpectedly/);
    expect(isRunning(child)).toBe(false);
  });

  it("ends normally if its watchdog is stopped", async () => {
    const argv = shell("kill -STOP $PPID; exit 3");
    const running = runGuarded(holding(3_600_000), { argv, environment, graceMs: 100 });
    expect(await within("the end", running)).toEqual({ kind: "exited", code: 3 });
  });

  it("does not start if the lease has expired", async () => {
    const argv = shell(`touch ${folder}/ran`);
    expect(await runGuarded(holding(0), { argv, environment, graceMs: 100 })).toEqual({ kind: "lost" });
    expect(existsSync(join(folder, "ran"))).toBe(false);
  });

  it("keeps running while the lease is renewed", async () => {
    const lease = holding(800);
    const renewals = setInterval(() => lease.renew(800), 30);
    const argv = shell("sleep 1.5; exit 3");
    try {
      expect(await runGuarded(lease, { argv, environment, graceMs: 100 })).toEqual({
        kind: "exited",
        code: 3,
      });
    } finally {
      clearInterval(renewals);
    }
  });

  it("gets no extra time from a renewal after SIGTERM", async () => {
    const lease = holding(800);
    const script = `trap 'echo asked > ${folder}/asked' TERM; while :; do sleep 0.02; done`;
    const running = runGuarded(lease, { argv: shell(script), environment, graceMs: 400 });
    await until("the command has received SIGTERM", () => existsSync(join(folder, "asked")));
    lease.renew(3_600_000);
    try {
      expect(await within("the end of the command", running, 5_000)).toEqual({ kind: "lost" });
    } finally {
      // Stop the command even if the test fails.
      lease.lose();
      await running;
    }
  });

  it("is killed immediately when the lease is lost", async () => {
    const lease = holding(3_600_000);
    const running = runGuarded(lease, {
      argv: shell(`trap '' TERM; echo $$ > ${folder}/child; while :; do sleep 0.05; done`),
      environment,
      graceMs: 100,
    });
    await pidIn("child");
    lease.lose();
    expect(await within("the end of the command", running, 5_000)).toEqual({ kind: "lost" });
  });

  it("receives SIGTERM on a handover request and may finish while the lease is held", async () => {
    const lease = holding(3_600_000);
    const script = `trap 'sleep 0.3; echo done > ${folder}/done; exit 0' TERM; echo $$ > ${folder}/child; while :; do sleep 0.02; done`;
    const running = runGuarded(lease, { argv: shell(script), environment, graceMs: 100 });
    await pidIn("child");
    lease.requestHandover();
    expect(await within("the end of the command", running, 5_000)).toEqual({ kind: "lost" });
    expect(existsSync(join(folder, "done"))).toBe(true);
  });

  it("is killed at the deadline if it ignores a handover request", async () => {
    const lease = holding(2_500);
    const script = `trap '' TERM; echo $$ > ${folder}/child; while :; do sleep 0.02; done`;
    const running = runGuarded(lease, { argv: shell(script), environment, graceMs: 100 });
    await pidIn("child");
    lease.requestHandover();
    expect(await within("the end of the command", running, 5_000)).toEqual({ kind: "lost" });
    expect(lease.remainingMs()).toBeLessThan(100);
  });

  it("reports a lost lease if its exit is noticed after the deadline", async () => {
    const lease = holding(3_600_000);
    const argv = shell(`echo $$ > ${folder}/child; exec sleep 30`);
    const running = runGuarded(lease, { argv, environment, graceMs: 100 });
    process.kill(await pidIn("child"));
    // Simulate a suspended machine, on which no timer fired at the deadline.
    lease.renew(0);
    expect(await running).toEqual({ kind: "lost" });
  });

  it("is awaited with a warning if it cannot be signalled", async () => {
    const lease = holding(3_600_000);
    const argv = shell(`echo $$ > ${folder}/child; sleep 0.5`);
    const running = runGuarded(lease, { argv, environment, graceMs: 100 });
    await pidIn("child");
    const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);
    const kill = vi.spyOn(process, "kill").mockImplementation(() => {
      throw Object.assign(new Error("kill EPERM"), { code: "EPERM" });
    });
    try {
      lease.lose();
      expect(await within("the end of the command", running, 5_000)).toEqual({ kind: "lost" });
      expect(String(stderr.mock.calls[0]?.[0])).toMatch(/Cannot send SIGKILL \(kill EPERM\)/);
    } finally {
      kill.mockRestore();
      stderr.mockRestore();
    }
  });
});
