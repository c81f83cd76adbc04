import { AbortScope, deferred, TaskSet, whenAborted } from "@quorate/base";
import { describe, expect, it, vi } from "vitest";
import { settle } from "../transport/harness.ts";

describe("TaskSet", () => {
  it("cancels the running tasks, but no later one", async () => {
    const tasks = new TaskSet();
    const running = tasks.run(new AbortScope(), (scope) => whenAborted(scope).then(() => scope.ended));
    tasks.cancel("why");
    expect(await running).toEqual({ kind: "closed", reason: "why" });
    expect(await tasks.run(new AbortScope(), async ({ ended }) => ended)).toBeUndefined();
  });

  it("disposes of the scope of a task that throws", async () => {
    const tasks = new TaskSet();
    const scope = new AbortScope();
    const failing = tasks.run(scope, () => {
      throw new Error("no");
    });
    await expect(failing).rejects.toThrow("no");
    expect([tasks.size, scope.signal.aborted]).toEqual([0, true]);
  });

  it("holds the process once, and settles only when the last task ends", async () => {
    const release = vi.fn();
    const settled = vi.fn();
    const hold = vi.fn(() => release);
    const tasks = new TaskSet(hold);
    const first = deferred();
    const second = deferred();
    void tasks.run(undefined, () => first.promise);
    void tasks.settled().then(settled);
    tasks.run(undefined, () => second.promise).catch(() => {});
    const counts = () => [hold, release, settled].map(({ mock }) => mock.calls.length);
    first.resolve();
    await settle();
    expect(counts()).toEqual([1, 0, 0]);
    second.reject("no");
    await settle();
    expect(counts()).toEqual([1, 1, 1]);
  });
});
