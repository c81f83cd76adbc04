import { readFileSync } from "node:fs";
import { request } from "node:http";
import { join as pathOf } from "node:path";
import { systemClock } from "@quorate/base";
import { metricLines } from "@quorate/client/internal";
import { join, type NodeCluster } from "@quorate/node";
import type { AssembledNode } from "@quorate/node/internal";
import { raftStatusOf } from "@quorate/node/internal";
import type { HttpResponse } from "@quorate/transport";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterEach, describe, expect, it, vi } from "vitest";
import { NodeRoutes } from "../../packages/node/src/routes.ts";
import { joinInline } from "../harness/internals.ts";
import { until } from "../harness/real/waiting.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

const ended: NodeCluster[] = [];

afterEach(async () => {
  await Promise.all(ended.splice(0).map((cluster) => cluster.close()));
});

interface Answer {
  readonly status: number;
  readonly type: string;
  readonly body: string;
}

function get(cluster: NodeCluster, path: string, headers = {}, method = "GET"): Promise<Answer> {
  const url = new URL(path, cluster.node.address.replace("ws:", "http:"));
  return new Promise((resolve, reject) => {
    const httpRequest = request(url, { method, headers, agent: false }, (response) => {
      let body = "";
      response.setEncoding("utf8").on("data", (part: string) => {
        body += part;
      });
      response.once("end", () => {
        resolve({ status: response.statusCode ?? 0, type: response.headers["content-type"] ?? "", body });
      });
    });
    httpRequest.once("error", reject).end();
  });
}

async function singleNode(secret?: string): Promise<AssembledNode> {
  const cluster = await joinInline({ id: "a", smallRevisions: true, listen: "ws://127.0.0.1:0", secret });
  ended.push(cluster);
  await cluster.kv.put("key", "value");
  return cluster;
}

async function inlineNode(): Promise<AssembledNode> {
  const cluster = await joinInline({ id: "a", listen: "ws://127.0.0.1:0" });
  ended.push(cluster);
  return cluster;
}

describe("a node's HTTP server", () => {
  it("reports liveness and readiness", async () => {
    const cluster = await singleNode();
    expect(await get(cluster, "/healthz")).toMatchObject({ status: 200, body: "ok\n" });
    expect(await get(cluster, "/readyz?verbose")).toMatchObject({ status: 200, body: "ok\n" });
    expect(await get(cluster, "/other")).toMatchObject({ status: 404 });
    expect(await get(cluster, "/healthz", {}, "POST")).toMatchObject({ status: 405 });
    expect(await get(cluster, "/healthz", {}, "HEAD")).toMatchObject({ status: 200, body: "" });
  });

  it("reports a node without its peers as live but not ready", async () => {
    const port = await freePortBlock(2);
    const peers = { a: `ws://127.0.0.1:${port}`, b: `ws://127.0.0.1:${port + 1}` };
    const cluster = await join({ id: "a", memory: true, peers });
    ended.push(cluster);
    expect(await get(cluster, "/healthz")).toMatchObject({ status: 200 });
    expect(await get(cluster, "/readyz")).toMatchObject({
      status: 503,
      body: expect.stringMatching(/not belong to a cluster/),
    });
  });

  it("reports a closed node as not live", async () => {
    const cluster = await inlineNode();
    const status = cluster.raft.status();
    using _status = vi.spyOn(cluster.raft, "status").mockReturnValue({ ...status, standing: "closed" });
    expect(await get(cluster, "/healthz")).toMatchObject({ status: 503 });
  });

  it("reports a node as live while it replaces its parts to join again", async () => {
    const port = await freePortBlock(3);
    const ids = ["a", "b", "c"];
    const peers = Object.fromEntries(ids.map((id, at) => [id, `ws://127.0.0.1:${port + at}`]));
    for (const id of ids) {
      ended.push(await join({ id, peers, dataDir: temporaryDirectory(), isolation: "inline" }));
    }
    await until("all are ready", () => ended.every(({ node }) => node.status().notReadyReason === undefined));
    const [leaver, other] = ended.filter(({ node }) => node.status().role !== "leader") as [
      NodeCluster,
      NodeCluster,
    ];
    const { member } = raftStatusOf(leaver.node);
    const answers = new Set<number>();
    const probe = async (): Promise<void> => {
      while (raftStatusOf(leaver.node).member === member) answers.add((await get(leaver, "/healthz")).status);
    };
    await Promise.all([other.members.change([{ kind: "leave", member }]), probe()]);
    expect([...answers]).toEqual([200]);
  });

  it("shows no keys or lease holders before the node's first catch-up", async () => {
    const node = await joinInline({
      id: "a",
      listen: "ws://127.0.0.1:0",
      ui: true,
    });
    ended.push(node);
    await node.election("job").campaign();
    const shown = async () => [
      (await get(node, "/ui/api/leases")).status,
      (await get(node, "/metrics")).body.includes('quorate_lease_term{name="job"}'),
    ];
    expect(await shown()).toEqual([200, true]);
    using _ = vi.spyOn(node.raft, "hasCaughtUp", "get").mockReturnValue(false);
    expect(await shown()).toEqual([503, false]);
  });

  it("denies no user for lack of a role before the node's first catch-up", async () => {
    const node = await inlineNode();
    const headers = { authorization: `Bearer ${await node.users.add("ann")}` };
    const answer = async () => [
      (await get(node, "/metrics", headers)).status,
      node.server.access.audit.denials,
    ];
    expect(await answer()).toEqual([403, 1]);
    using _ = vi.spyOn(node.raft, "hasCaughtUp", "get").mockReturnValue(false);
    expect(await answer()).toEqual([503, 1]);
  });

  it("does not report a missing leader on a plain client, which never has one", async () => {
    const node = await inlineNode();
    const status = { ...node.raft.status(), standing: "client", leader: undefined } as const;
    using _ = vi.spyOn(node.raft, "status").mockReturnValue(status);
    const { body } = await get(node, "/metrics");
    expect(body).toMatch(/^quorate_ready /m);
    expect(body).not.toMatch(/^quorate_raft_has_leader /m);
  });

  it("counts a response as unsent until its request ends", async () => {
    const node = await singleNode();
    const routes = new NodeRoutes();
    routes.open({ ...node, clock: systemClock() });
    const ended = new AbortController();
    const query = new URLSearchParams();
    const response = routes.handle({
      path: "/metrics",
      query,
      method: "GET" as const,
      headers: {},
      caller: { kind: "open" } as const,
      signal: ended.signal,
      disconnect: () => {},
      authenticated: () => {},
    });
    const { body } = await (response as { queued: Promise<HttpResponse> }).queued;
    const before = node.server.unsent.bytes;
    ended.abort();
    expect(before - node.server.unsent.bytes).toBeGreaterThanOrEqual(body.length);
  });

  it("serves metrics in the Prometheus format", async () => {
    const cluster = await singleNode();
    const { status, type, body } = await get(cluster, "/metrics");
    expect([status, type]).toEqual([200, "text/plain; version=0.0.4; charset=utf-8"]);
    expect(body).toMatch(/^quorate_store_keys 1$/m);
    expect(body).toMatch(/^quorate_raft_role\{role="leader"\} 1$/m);
    expect(body).toMatch(/^quorate_raft_has_leader 1$/m);
    expect(body).toMatch(/^quorate_client_requests_completed_total\{kind="write"\} [1-9]/m);
    expect(body).toMatch(/^quorate_client_session_remaining_seconds 1[0-5]\./m);
    const names = new Set<string>();
    for (const line of body.trimEnd().split("\n")) {
      const match =
        /^(?:# (?:HELP|TYPE) (\w+) .+|(\w+)(?:\{\w+="[^"]*"(?:,\w+="[^"]*")*\})? [-+.e\d]+)$/.exec(line);
      expect(match, line).not.toBeNull();
      if (match?.[1] !== undefined) names.add(match[1]);
      else expect(names).toContain(match?.[2]?.replace(/(?<=_seconds)_(?:bucket|sum|count)$/, ""));
    }
  });

  it("reports a schedule that has no runner, and ignores invalid states", async () => {
    const cluster = await singleNode();
    const schedule = cluster.schedule("job", "@yearly", (): void => void schedule.close());
    await schedule.trigger();
    await schedule.closed;
    await cluster.kv.put("quorate/schedule/text", "{");
    await cluster.kv.put("quorate/schedule/json", { active: [null] });
    const state = (await cluster.kv.get("quorate/schedule/job"))?.value;
    await cluster.kv.put(Buffer.from("quorate/schedule/\xff", "latin1"), state as object);
    const { nextMs, lastCompletedMs } = (await schedule.info()) ?? {};
    expect((await get(cluster, "/metrics")).body.match(/^quorate_schedule.* [^0].*$/gm)).toEqual([
      `quorate_schedule_next_run_timestamp_seconds{name="job"} ${Number(nextMs) / 1_000}`,
      `quorate_schedule_last_completed_timestamp_seconds{name="job"} ${Number(lastCompletedMs) / 1_000}`,
      'quorate_schedule_runs_total{name="job",status="completed"} 1',
    ]);
  });

  it("shows every role's leases and schedules once, whatever another role stores", async () => {
    const cluster = await inlineNode();
    await cluster.roles.add("hostile", { write: ["a/"] });
    await cluster.roles.add("other", { write: ["b/"] });
    const totals = { completed: 1, failed: 0, cancelled: 0, missed: 0, skipped: 0 };
    const state = {
      cursorMs: 1,
      firstRecord: 1,
      nextRecord: 1,
      nextMs: 1,
      lastCompletedMs: 1,
      cron: "* * * * *",
      timeZone: "UTC",
      lastRun: null,
      crashesInRow: 0,
      consecutiveFailures: 0,
      active: [],
      totals,
    };
    const many = Array.from({ length: 1_100 }, (_, at) => `a/${at}`);
    const leases = ["b/x", "quorate/shards/b/x", "web"];
    const puts = [...many, "b/x", "web"].map((name) => ({ put: `quorate/schedule/${name}`, value: state }));
    while (puts.length > 0) await cluster.kv.txn({ then: puts.splice(0, 128) });
    await cluster.kv.put("quorate/schedule/b/large", { ...state, padding: " ".repeat(17_000) });
    await cluster.kv.put(`quorate/schedule/b/${"n".repeat(600)}`, state);
    await cluster.lease.acquire("web");
    // Add the other leases directly, because the client cannot send a name that is not valid UTF-8.
    const stored = cluster.host.store.leases;
    for (const name of [
      ...many,
      ...many.map((each) => `quorate/other/${each}`),
      ...leases,
      "b/\xfe",
      "b/\xff",
    ]) {
      stored.set(name, { ...stored.get("web")!, name, transitions: 10 });
    }
    const { body } = await get(cluster, "/metrics");
    const namesOf = (metric: string) =>
      [...body.matchAll(new RegExp(`^quorate_${metric}{name="(.*)"}`, "gm"))].map(([, name]) => String(name));
    const isOther = (name: string) => !name.includes("a/");
    expect(namesOf("lease_term").filter(isOther)).toEqual(leases);
    expect(namesOf("schedule_next_run_timestamp_seconds").filter(isOther)).toEqual(["b/x", "web"]);
    expect(namesOf("lease_term").length).toBeLessThan(1_010);
  });

  it("measures requests, log writes and the quota", async () => {
    const cluster = await singleNode();
    await cluster.setLimits({ quotaBytes: 100_000 });
    await cluster.kv.put("k", "v".repeat(50_000));
    await cluster.kv.get("k");
    await expect(cluster.kv.get("k", { revision: 99 })).rejects.toThrow();
    const { body } = await get(cluster, "/metrics");
    expect(body).toContain('quorate_server_request_duration_seconds_count{kind="read"} 1\n');
    expect(body).toContain('quorate_server_request_failures_total{code="FUTURE_REVISION"} 1\n');
    expect(body).toContain("quorate_store_quota_bytes 100000\n");
    expect(body).toMatch(/^quorate_store_used_bytes 50\d{3}$/m);
    expect(body).toMatch(/^quorate_disk_write_duration_seconds_count [1-9]/m);
  });

  it("serves exactly the documented metrics", async () => {
    const page = readFileSync(pathOf(import.meta.dirname, "../../docs/reference/metrics.md"), "utf8");
    const documented = [...page.matchAll(/^\| `(\w+)` \| (\w+) \| [^|]*\| (.+) \|$/gm)].map(
      ([, name, kind, help]) => `# HELP ${name} ${help}\n# TYPE ${name} ${kind}`,
    );
    const { body } = await get(await singleNode(), "/metrics");
    expect(documented).toEqual(body.match(/^# HELP .*\n# TYPE .*$/gm));
    // Labels that appear in the output must be documented too.
    const labelled = [...body.matchAll(/^(\w+?)(?:_bucket|_sum|_count)?\{(\w+)=/gm)];
    expect(labelled.length).toBeGreaterThan(10);
    for (const [, name, label] of labelled) {
      expect(page).toMatch(new RegExp(`^\\| \`${name}\` \\| \\w+ \\| [^|]*\`${label}\``, "m"));
    }
  });

  it("requires the secret for metrics but not for health checks", async () => {
    const secret = "correct horse battery staple";
    const cluster = await singleNode(secret);
    expect(await get(cluster, "/metrics")).toMatchObject({ status: 401 });
    expect(await get(cluster, "/metrics", { authorization: "Bearer wrong" })).toMatchObject({ status: 401 });
    expect(await get(cluster, "/metrics", { authorization: `Bearer ${secret}` })).toMatchObject({
      status: 200,
    });
    expect(await get(cluster, "/healthz")).toMatchObject({ status: 200 });
  });
});

it("refuses a user's requests beyond its share, until one of them ends", async () => {
  const node = await singleNode("correct horse battery staple");
  const routes = new NodeRoutes();
  routes.open({ ...node, clock: systemClock(), ui: true });
  const ann = await node.users.add("ann");
  const bob = await node.users.add("bob");
  const waiting = Array.from({ length: 7 }, () => new AbortController());
  const ask = (token: string, { signal } = new AbortController()) =>
    routes.handle({
      method: "GET",
      path: "/ui/api/status",
      headers: {},
      query: new URLSearchParams(),
      caller: { kind: "token", token },
      maxLongPolls: 8,
      signal,
      disconnect() {},
      authenticated() {},
    });
  for (const request of waiting) await ask(ann, request);
  expect(await ask(ann)).toMatchObject({ status: 503, body: expect.stringContaining("HTTP requests") });
  expect(await ask(bob)).toMatchObject({ status: 200 });
  for (const request of waiting) request.abort();
  expect(await ask(ann)).toMatchObject({ status: 200 });
});

it("discards an unread response once its user is removed", async () => {
  const node = await singleNode("correct horse battery staple");
  const token = await node.users.add("ann", { roles: ["monitor"] });
  const routes = new NodeRoutes();
  routes.open({ ...node, clock: systemClock() } as never);
  await new Promise<void>((disconnect) => {
    const request = { method: "GET", path: "/metrics", headers: {}, query: new URLSearchParams() } as const;
    const { signal } = new AbortController();
    routes.handle({ ...request, caller: { kind: "token", token }, signal, disconnect, authenticated() {} });
    void node.users.remove("ann");
  });
});

it("all endpoints return 503 while the node starts", () => {
  const httpRequest = {
    query: new URLSearchParams(),
    method: "GET" as const,
    headers: {},
    caller: { kind: "open" } as const,
    disconnect: () => {},
    authenticated: () => {},
    signal: new AbortController().signal,
  };
  const routes = new NodeRoutes();
  for (const path of ["/healthz", "/readyz", "/metrics"]) {
    expect(routes.handle({ ...httpRequest, path })).toMatchObject({
      status: 503,
      body: "This node is starting.\n",
    });
  }
});

it("label values are escaped", () => {
  const samples = [{ labels: { name: 'a "b"\\\nc' }, value: 1.5 }];
  expect([...metricLines([{ name: "x", kind: "gauge", help: "An x", samples }])].join("")).toBe(
    '# HELP quorate_x An x\n# TYPE quorate_x gauge\nquorate_x{name="a \\"b\\"\\\\\\nc"} 1.5\n',
  );
});
