import { silentLogger } from "@quorate/base";
import type { ChangeEvent } from "@quorate/client";
import type { ResponseBody } from "@quorate/protocol";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { noticeWith } from "../harness/notices.ts";
import { errorFrom, FakeCluster } from "./fakeCluster.ts";

let nodes: FakeCluster;

beforeEach(async () => {
  nodes = await FakeCluster.start(3);
});

afterEach(() => {
  expect(nodes.clock.timers).toBe(0);
});

/** Scripts the response to the `n`th watch request (from 0) across all nodes. Returns a request counter. */
function onWatch(response: (n: number) => ResponseBody | "silence" | "hang up"): () => number {
  let received = 0;
  for (const node of nodes.nodes) {
    node.handler = (request, respond) => {
      if (request.body.kind !== "watch") return request.body.kind === "unwatch" ? "silence" : respond();
      received += 1;
      return response(received - 1);
    };
  }
  return () => received;
}

const overloaded: ResponseBody = {
  kind: "failed",
  failure: { code: "OVERLOADED", message: "Full.", retryable: true, outcome: "none", leaderEndpoint: "" },
};
const refused: ResponseBody = {
  kind: "failed",
  failure: {
    code: "PROTOCOL_MISMATCH",
    message: "Never.",
    retryable: false,
    outcome: "none",
    leaderEndpoint: "",
  },
};

async function advance<T>(promise: Promise<T>, durationMs: number): Promise<T> {
  const [result] = await Promise.all([promise, nodes.clock.pass(durationMs)]);
  return result;
}

describe("a watch on failing nodes", () => {
  it("keeps retrying, even with a short request timeout, and warns once", async () => {
    const received = onWatch((n) => (n < 14 ? overloaded : { kind: "watching", revision: 7 }));
    const warnings: object[] = [];
    const logger = { ...silentLogger, warn: (fields: object) => void warnings.push(fields) };
    const cluster = nodes.connect({ requestTimeoutMs: 100, logger });
    const watch = cluster.kv.watch({ key: "k" });
    expect(await advance(watch.started({ timeoutMs: 20_000 }), 20_000)).toEqual({ revision: 7 });
    expect(warnings).toMatchObject([{ err: { code: "OVERLOADED", message: "Full." } }]);
    expect(received()).toBe(15);
    await cluster.close();
  });

  it("resumes from the next revision after losing its connection", async () => {
    const froms: number[] = [];
    const responses: (ResponseBody | "hang up")[] = [
      { kind: "watching", revision: 4 },
      "hang up",
      { kind: "watching", revision: 9 },
    ];
    for (const node of nodes.nodes) {
      node.handler = (request, respond) => {
        if (request.body.kind !== "watch") return request.body.kind === "unwatch" ? "silence" : respond();
        froms.push(request.body.from);
        return responses[froms.length - 1] ?? "silence";
      };
    }
    const cluster = nodes.connect();
    const watch = cluster.kv.watch({ key: "k" });
    await advance(watch.started(), 1_000);
    for (const node of nodes.nodes) {
      await node.stop();
      await node.start();
    }
    await nodes.clock.pass(10_000);
    expect(froms).toEqual([0, 5, 5]);
    await cluster.close();
  });

  it("is a health problem while each connection goes silent, as it does behind a wrong MTU", async () => {
    let dropsLargePackets = true;
    for (const node of nodes.nodes) {
      let blockedDial = 0;
      node.handler = ({ body }, respond) => {
        if (body.kind === "unwatch" || (dropsLargePackets && blockedDial === node.dials)) return "silence";
        if (body.kind !== "watch") return respond();
        blockedDial = node.dials;
        return { kind: "watching", revision: 4 };
      };
    }
    const cluster = nodes.connect();
    cluster.kv.watch({ key: "k" });
    await nodes.clock.pass(15_000);
    const problems = async () => (await advance(cluster.health(), 10_000)).problems;
    const stalled = noticeWith("WATCH_STALLED", "Check the MTU");
    expect(await problems()).toContainEqual(stalled);
    dropsLargePackets = false;
    await nodes.clock.pass(20_000);
    expect(await problems()).not.toContainEqual(stalled);
    await cluster.close();
  });

  it("fails on a permanent rejection or an unexpected response", async () => {
    onWatch(() => refused);
    const cluster = nodes.connect();
    expect(await errorFrom(advance(cluster.kv.watch({ key: "k" }).next(), 1_000))).toMatchObject({
      code: "PROTOCOL_MISMATCH",
    });
    onWatch(() => ({ kind: "keptAlive", alive: true }));
    const error = await errorFrom(advance(cluster.kv.watch({ key: "k" }).next(), 1_000));
    expect(error.message).toContain('Unexpected response "keptAlive"');
    await cluster.close();
  });

  it("reports the revision to resume from after an overflow", async () => {
    onWatch(() => ({ kind: "overflowed", revision: 12 }));
    const cluster = nodes.connect();
    const error = await errorFrom(advance(cluster.kv.watch({ key: "k" }).next(), 1_000));
    expect(error).toMatchObject({ code: "OVERFLOW", resumeFrom: 12, retryable: true, outcome: "none" });
    await cluster.close();
  });
});

describe("an unread watch", () => {
  it("buffers at most one window across reconnects, and resumes when it is read", async () => {
    const froms: number[] = [];
    for (const node of nodes.nodes) {
      node.handler = ({ body }, respond) => {
        if (body.kind !== "watch") return body.kind === "unwatch" ? "silence" : respond();
        froms.push(body.from);
        const value = new Uint8Array(100_000);
        const pair = { key: "k", value, format: "bytes" as const, createRevision: 1, version: 1 };
        const revision = Math.max(1, body.from);
        const changes = [{ key: "k", pair: { ...pair, modRevision: revision }, previous: undefined }];
        return { kind: "changed", revision, changes, more: false };
      };
    }
    const cluster = nodes.connect();
    const watch = cluster.kv.watch({ key: "k" });
    for (let times = 0; times < 20; times += 1) {
      await nodes.clock.pass(5_000);
      for (const node of nodes.nodes) {
        await node.stop();
        await node.start();
      }
    }
    expect(froms).toEqual([0, 2, 3]);
    const revisions: number[] = [];
    for (let n = 0; n < 3; n += 1) revisions.push(((await watch.next()).value as ChangeEvent).revision);
    await nodes.clock.pass(5_000);
    expect([revisions, froms]).toEqual([
      [1, 2, 3],
      [0, 2, 3, 4],
    ]);
    await cluster.close();
  });
});

describe("a watch whose node stops responding", () => {
  it("moves to another node after a failed probe", async () => {
    const received = onWatch((n) => ({ kind: "watching", revision: n }));
    const cluster = nodes.connect();
    await advance(cluster.kv.watch({ key: "k" }).started(), 1_000);
    for (const node of nodes.nodes) {
      const handler = node.handler;
      node.handler = (request, respond) =>
        request.body.kind === "status" ? "silence" : handler(request, respond);
    }
    await nodes.clock.pass(3_000);
    expect(received()).toBe(1);
    await nodes.clock.pass(4_000);
    expect(received()).toBeGreaterThan(1);
    await cluster.close();
  });
});

describe("a watch on removed nodes that look healthy", () => {
  it("finds a working node, even without an open connection to it", async () => {
    nodes = await FakeCluster.start(5);
    onWatch(() => overloaded);
    const serving = nodes.nodes.slice(2);
    for (const node of serving) await node.stop();
    const cluster = nodes.connect();
    const watch = cluster.kv.watch({ key: "k" });
    await nodes.clock.pass(5_000);
    for (const node of serving) {
      node.handler = ({ body }, respond) =>
        body.kind === "watch"
          ? { kind: "watching", revision: 7 }
          : body.kind === "unwatch"
            ? "silence"
            : respond();
      await node.start();
    }
    expect(await advance(watch.started({ timeoutMs: 5_000 }), 5_000)).toEqual({ revision: 7 });
    await cluster.close();
  });
});
