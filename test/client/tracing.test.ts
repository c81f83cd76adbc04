import { channel } from "node:diagnostics_channel";
import { join } from "@quorate/node";
import { expect, it, onTestFinished } from "vitest";

function record(name: string): unknown[] {
  const traces: unknown[] = [];
  const ended = channel(`tracing:quorate:${name}:asyncEnd`);
  const listener = (trace: unknown): void => void traces.push(trace);
  ended.subscribe(listener);
  onTestFinished(() => void ended.unsubscribe(listener));
  return traces;
}

it("publishes requests and work with their errors, but without keys or values", async () => {
  await using cluster = await join({ id: "a", smallRevisions: true });
  const requests = record("request");
  const work = record("work");
  const running = cluster.lock("job").run(async () => {
    await cluster.kv.put("key", "value");
    expect((await cluster.kv.get("key"))?.value).toBe("value");
    await cluster.kv.get("key", { revision: 99 });
  });
  const error = await running.catch((reason: unknown) => reason);
  expect(error).toMatchObject({ code: "FUTURE_REVISION" });
  expect(work).toEqual([{ lease: "job", term: expect.any(Number), error }]);
  expect(requests).toContainEqual({ kind: "write", operation: "put" });
  expect(requests).toContainEqual({ kind: "read", operation: "get" });
  expect(requests).toContainEqual({ kind: "read", operation: "get", error });
});
