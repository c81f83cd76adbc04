/** The writes of one turn share a request, but each call keeps its own result, timeout and signal. */
import type { ClientCluster } from "@quorate/client/internal";
import { maxBatchBytes, maxBatchCommands } from "@quorate/protocol";
import { afterEach, beforeEach, expect, it } from "vitest";
import { settle } from "../transport/harness.ts";
import {
  advance,
  errorFrom,
  FakeCluster,
  type FakeNode,
  failed,
  proposalsOf,
  type Reaction,
} from "./fakeCluster.ts";

let nodes: FakeCluster;
let node: FakeNode;
let cluster: ClientCluster;

beforeEach(async () => {
  nodes = await FakeCluster.start(1);
  node = nodes.node("a");
  cluster = nodes.connect();
  await cluster.kv.put("first", 0);
  node.received.length = 0;
});

afterEach(async () => {
  node.handler = (_request, respond) => respond();
  await cluster.close();
  expect(nodes.clock.timers).toBe(0);
});

const requestSizes = () => node.received.map((body) => proposalsOf(body).length).filter((size) => size > 0);
const exists = async (key: string) => (await cluster.kv.get(key)) !== undefined;

/** Replaces the reaction to the next write. */
function onNextWrite(react: (respond: () => Reaction) => Reaction | Promise<Reaction>): void {
  node.handler = ({ body }, respond) => {
    if (body.kind !== "execute") return respond();
    node.handler = (_request, later) => later();
    return react(respond);
  };
}

it("gives each call its own result, in call order", async () => {
  const results = await Promise.all([
    cluster.kv.put("a", 1),
    errorFrom(cluster.kv.put("a", 2, { ifAbsent: true })),
    cluster.kv.put("b", 3),
    cluster.kv.delete("a"),
  ]);
  expect(requestSizes()).toEqual([4]);
  expect(results).toMatchObject([{ revision: 2 }, { code: "CONFLICT" }, { revision: 3 }, true]);
  expect(cluster.metrics().requests.write).toMatchObject({ completed: 6, inFlight: 0 });
});

it("splits the calls at the limits of a batch, and sends a heavy command alone", async () => {
  const put = (bytes: number) => cluster.kv.put("a", new Uint8Array(bytes));
  await Promise.all(Array.from({ length: maxBatchCommands + 1 }, () => put(1)));
  await Promise.all([
    put(1),
    put(1),
    put(maxBatchBytes),
    put(1),
    cluster.kv.deleteRange({ prefix: "a" }),
    put(1),
  ]);
  expect(requestSizes()).toEqual([maxBatchCommands, 1, 2, 1, 1, 1, 1]);
  expect(await exists("a")).toBe(true);
});

it("fails only the call whose command was refused", async () => {
  const executed = { kind: "executed", result: { kind: "put", revision: 9 } } as const;
  onNextWrite(() => ({ kind: "executedAll", responses: [failed("PERMISSION_DENIED"), executed] }));
  expect(await Promise.all([errorFrom(cluster.kv.put("a", 1)), cluster.kv.put("b", 1)])).toMatchObject([
    { code: "PERMISSION_DENIED", outcome: "none" },
    { revision: 9 },
  ]);
});

it("fails every call if the response has another number of results", async () => {
  onNextWrite(() => ({ kind: "executed", result: { kind: "put", revision: 9 } }));
  const errors = await Promise.all(["a", "b"].map((key) => errorFrom(cluster.kv.put(key, 1))));
  expect(errors).toMatchObject(Array(2).fill({ code: "PROTOCOL_MISMATCH", outcome: "unknown" }));
});

it("runs each command once if the response is lost", async () => {
  onNextWrite((respond) => respond() && "hang up");
  const calls = Promise.all([cluster.kv.increment("n"), cluster.kv.increment("n")]);
  expect(await advance(nodes.clock, 1_000, calls)).toEqual([1, 2]);
  expect(requestSizes()).toEqual([2, 2]);
});

it("never sends a call that is aborted in the same turn", async () => {
  const controller = new AbortController();
  const calls = Promise.all([
    errorFrom(cluster.kv.put("a", 1, { signal: controller.signal })),
    cluster.kv.put("b", 1),
  ]);
  controller.abort();
  expect(await calls).toMatchObject([{ code: "ABORTED", outcome: "none" }, { revision: 2 }]);
  expect(await exists("a")).toBe(false);
});

it("leaves a call that timed out with the outcome none out of later attempts", async () => {
  node.handler = ({ body }, respond) =>
    body.kind === "execute" ? failed("OVERLOADED", { retryable: true }) : respond();
  const calls = Promise.all([errorFrom(cluster.kv.put("a", 1, { timeoutMs: 100 })), cluster.kv.put("b", 1)]);
  await nodes.clock.pass(101);
  node.handler = (_request, respond) => respond();
  expect(await advance(nodes.clock, 1_000, calls)).toMatchObject([
    { code: "OVERLOADED", outcome: "none" },
    { revision: 2 },
  ]);
  expect(await exists("a")).toBe(false);
});

it("does not report the final refusal of one call to another call that times out", async () => {
  let writes = 0;
  node.handler = ({ body }, respond) => {
    if (body.kind !== "execute") return respond();
    return ++writes === 1 ? failed("UPGRADE_PENDING", { retryable: true }) : "silence";
  };
  const refused = errorFrom(cluster.kv.deleteRange({ prefix: "a" }));
  // These writes fill the connection, so that the last one is never sent.
  const large = [1, 2, 3].map(() =>
    errorFrom(cluster.kv.put("b", new Uint8Array(1_000_000), { timeoutMs: 200 })),
  );
  const calls = Promise.all([refused, errorFrom(cluster.kv.put("c", 1, { timeoutMs: 100 })), ...large]);
  expect((await advance(nodes.clock, 1_000, calls)).slice(0, 2)).toMatchObject([
    { code: "UPGRADE_PENDING" },
    { code: "TIMED_OUT", outcome: "none" },
  ]);
});

it("reports the outcome unknown to a call that gives up in flight, and completes the others", async () => {
  const controller = new AbortController();
  onNextWrite(async (respond) => {
    controller.abort();
    await settle();
    return respond();
  });
  const aborted = errorFrom(cluster.kv.put("a", 1, { signal: controller.signal }));
  expect(await Promise.all([aborted, cluster.kv.put("b", 1)])).toMatchObject([
    { code: "ABORTED", outcome: "unknown" },
    { revision: 3 },
  ]);
});
