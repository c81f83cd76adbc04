/** Tests `quorate watch`, `txn`, `limits` and historical reads against a real cluster. */

import { execFile, execFileSync, spawn, spawnSync } from "node:child_process";
import { systemClock } from "@quorate/base";
import { type Cluster, connect, type ScheduleRun } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { withPorts } from "../harness/internals.ts";
import { quorateCommand, quorate as runQuorate } from "../harness/real/nodeProcess.ts";
import { RealCluster } from "../harness/real/realCluster.ts";
import { until } from "../harness/real/waiting.ts";

interface Result {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

function quorate(cluster: RealCluster, args: readonly string[], input = ""): Promise<Result> {
  const env = { ...process.env, QUORATE_ENDPOINTS: cluster.endpoints.join(",") };
  return new Promise((resolve) => {
    const child = execFile(process.execPath, [quorateCommand, ...args], { env }, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : Number(error.code), stdout, stderr });
    });
    child.stdin?.end(input);
  });
}

interface Watching extends AsyncDisposable {
  lines(): readonly string[];
}

function watch(cluster: RealCluster, ...args: readonly string[]): Watching {
  const env = { ...process.env, QUORATE_ENDPOINTS: cluster.endpoints.join(",") };
  const child = spawn(process.execPath, [quorateCommand, "watch", ...args], { env });
  let output = "";
  child.stdout.on("data", (chunk: Buffer) => {
    output += chunk.toString();
  });
  return {
    lines: () => output.split("\n").slice(0, -1),
    async [Symbol.asyncDispose]() {
      const ended = new Promise((resolve) => child.once("exit", resolve));
      child.kill("SIGTERM");
      await ended;
    },
  };
}

describe("the store's commands", () => {
  it("measure a namespace, and remove it unless its work is running", async () => {
    await using cluster = await RealCluster.start({ size: 1 });
    const tenant = (await cluster.client()).namespace("t/");
    const run = (...args: string[]) => quorate(cluster, ["namespace", ...args]);
    await tenant.queue("mail").send(1);
    const bytes = await tenant.usage();
    expect(await run("usage", "t/")).toMatchObject({ code: 0, stdout: `${bytes}\n` });
    expect(await tenant.lock("job").run(() => run("remove", "t/"))).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('the lease "t/job"'),
    });
    for (const prefix of ["t", "", "quorate/"]) expect((await run("remove", prefix)).code).toBe(2);
    expect(await run("remove", "t/", "--json")).toMatchObject({ code: 0, stdout: `{"bytes":${bytes}}\n` });
    expect(await tenant.usage()).toBe(0);
  });

  it.each([`"$@" put key "$(printf '\\377')"`, `printf '{"then":[{"get":"\\377"}]}' | "$@" txn -`])(
    "reject input that is not UTF-8: %s",
    (script) => {
      const env = { ...process.env, QUORATE_ENDPOINTS: "ws://127.0.0.1:1" };
      const result = spawnSync("sh", ["-c", script, "sh", process.execPath, quorateCommand], {
        env,
        encoding: "utf8",
      });
      expect(result).toMatchObject({ status: 2, stderr: expect.stringMatching(/utf-8/i) });
    },
  );

  it("free a prefix that is too large for one transaction, and a whole queue", async () => {
    await using cluster = await RealCluster.start({ size: 1 });
    const client = await cluster.client();
    for (let batch = 0; batch < 1_100; batch += 1) {
      const then = Array.from({ length: 128 }, (_, n) => ({ put: `quorate/once/${batch}/${n}`, value: 1 }));
      await client.kv.txn({ then });
    }
    await client.kv.put("quorate/once0", 1);
    const mail = client.queue("mail");
    for (const options of [
      { orderingKey: "a" },
      { orderingKey: "a" },
      { orderingKey: "a" },
      {},
      { delayMs: 1e6 },
    ]) {
      await mail.send(1, options);
    }
    await mail.receive();
    expect((await quorate(cluster, ["delete", "--prefix", "quorate/once/"])).stdout).toBe("140800\n");
    expect((await quorate(cluster, ["queue", "purge", "mail", "all"])).stdout).toBe("5\n");
    expect(await client.kv.count({ prefix: "" })).toBe(1);
  });

  it("rewind all schedules that are ahead, and no others", async () => {
    await using cluster = await RealCluster.start({ size: 1 });
    const client = await cluster.client();
    let aheadMs = 86_400_000;
    const clock = { ...systemClock(), wallMs: () => Date.now() + aheadMs };
    await using runner = connect({ endpoints: cluster.endpoints, ...withPorts({ clock }) });
    const ran = new Set<string>();
    const start = (owner: Cluster, name: string) =>
      owner.schedule(name, "* * * * * *", () => ran.add(name).size, { onError() {} });
    for (const name of ["a", "b"]) start(runner, name);
    start(client, "c");
    await until("all have run", () => ran.size === 3);
    aheadMs = 0;
    await until("the alarm is raised", async () =>
      /"b" skips/.test((await quorate(cluster, ["status"])).stdout),
    );
    ran.clear();
    expect((await quorate(cluster, ["schedule", "rewind"])).code).toBe(2);
    expect((await quorate(cluster, ["schedule", "rewind", "--all"])).stdout).toBe("2\n");
    await until("all run again", () => ran.size === 3);
  });

  it("retry a run with the command of its alarm, and backfill an occurrence", async () => {
    await using cluster = await RealCluster.start({ size: 1 });
    const client = await cluster.client();
    const name = "-it's $HOME `id`";
    const job = async (run: ScheduleRun): Promise<unknown> =>
      (await run.lastCheckpoint()) ?? run.checkpoint("half").then(() => Promise.reject(new Error("no")));
    const schedule = client.schedule(name, "0 0 29 2 *", job, { onError() {} });
    const { id } = await schedule.trigger({ wait: true });
    const suggested = await until(
      "the alarm is raised",
      async () => /\(quorate (schedule retry .*)\)\./.exec((await quorate(cluster, ["status"])).stdout)?.[1],
    );
    const words = execFileSync("sh", ["-c", `printf '%s\\n' ${suggested}`], { encoding: "utf8" })
      .trimEnd()
      .split("\n");
    const run = (action: string, flags: readonly string[], ...rest: readonly string[]) =>
      runQuorate("schedule", action, "--endpoints", cluster.endpoints.join(), ...flags, ...rest);
    expect((await run("retry", ["--wait=1m"], ...words.slice(2))).stdout).toMatch(/completed.*"half"/);
    expect(await run("retry", [], "--", name, id)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("already completed"),
    });
    expect((await run("retry", [], "--", name, "other")).code).toBe(5);
    expect((await run("trigger", ["--at=2024-02-28T00:00Z"], "--", name)).code).toBe(2);
    expect((await run("trigger", ["--at=2024-02-29T00:00Z"], "--", name)).stdout).toBe(
      `${name}@2024-02-29T00:00:00.000Z\n`,
    );
  });

  it("write keys with a TTL, and inspect and redrive queues", async () => {
    await using cluster = await RealCluster.start({ size: 1, moreArguments: ["--small-revisions"] });
    const client = await cluster.client();
    const output = async (line: string) => (await quorate(cluster, line.split(" "))).stdout;
    expect(await output("put long v --ttl 35d")).toBe("1\n");
    expect(await output("put short v --ttl 50ms")).toBe("2\n");
    await until("the key has expired", async () => (await client.kv.get("short")) === undefined);
    expect(await client.kv.get("long")).toBeDefined();
    const queue = client.queue("a", { maxAttempts: 1 });
    const { id } = await queue.send({ n: 1 });
    await (await queue.receive()).nack({ reason: "down" });
    await client.queue("a/b").send(2);
    expect(await output("queue list")).toMatch(
      /^NAME .*\na +0 +0 +0 +0 +1 +0s +1 +0 +false +down\na\/b +1 +0 +0 +0 +0 +\d+s +0 +0 +false *\n$/,
    );
    expect(JSON.parse(await output("queue peek a dead --json"))).toEqual({
      reason: "down",
      state: "dead",
      id,
      attempts: 1,
      crashes: 0,
      body: { n: 1 },
      atMs: expect.closeTo(Date.now(), -5),
    });
    expect(await output("status")).toMatch(/\nALARMS\n.*"a".* dead letter/);
    expect(JSON.parse(await output("status --json")).alarms).toHaveLength(1);
    expect(await output(`queue redrive a ${id}`)).toBe("1\n");
    expect(await quorate(cluster, ["queue", "redrive", "a", id])).toMatchObject({ code: 5 });
    expect(await quorate(cluster, ["queue", "redrive", "a"])).toMatchObject({ code: 2 });
    expect(await output("queue redrive a --all")).toBe("0\n");
    expect(JSON.parse(await output("queue list a --limit 1 --json"))).toMatchObject({
      name: "a",
      ready: 1,
      dead: 0,
    });
    await output("queue pause a");
    expect(await queue.tryReceive()).toBeUndefined();
    await output("queue resume a");
    expect(await queue.tryReceive()).toMatchObject({ id });
    const later = (await output('queue send c {"n":2} --at 2099-01-01T00:00Z --ordering-key k')).trim();
    expect(await client.queue("c").peek("delayed")).toMatchObject([{ id: later, body: { n: 2 } }]);
    expect(await output(`queue cancel c ${later} --json`)).toBe('{"cancelled":true}\n');
    expect(await quorate(cluster, ["queue", "cancel", "c", later])).toMatchObject({ code: 5 });
    expect(await quorate(cluster, ["queue", "send", "c", "1", "--at", "03:00"])).toMatchObject({ code: 2 });
    await output("queue send c 1 --ordering-key k --delay 1h --deduplication-id 42");
    await output("queue send c 2 --ordering-key k");
    expect(await output("queue peek c heldBack")).toMatch(/ORDERING KEY.*\n.* k .* 2\n/);
    await output("queue send c 3 --deduplication-id 42 --replace");
    expect(await client.queue("c").peek("ready")).toMatchObject([{ body: 2 }, { body: 3 }]);
    const mistake = { code: 2, stderr: expect.stringContaining("--deduplication-id") };
    expect(await quorate(cluster, ["queue", "cancel", "c", "42"])).toMatchObject(mistake);
    expect(await quorate(cluster, ["queue", "send", "c", "1", "--replace"])).toMatchObject(mistake);
    expect(await output("queue cancel c --deduplication-id 42 --json")).toBe('{"cancelled":true}\n');
    expect(await output("queue purge a/b ready")).toBe("1\n");
  });

  it("watch every change once and in order while each node is killed in turn", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const client = await cluster.client();
    await client.kv.put("jobs/0", 0);
    await using watching = watch(cluster, "--all", "--from", "1", "--json");
    const expected: unknown[] = [0];
    for (const node of cluster.nodes) {
      await until(
        `the watch has printed ${expected.length} events`,
        async () => watching.lines().length >= expected.length,
      );
      await node.kill();
      for (let n = 0; n < 20; n += 1) {
        await client.kv.put(`jobs/${n % 3}`, expected.length);
        expected.push(expected.length);
      }
      node.start();
      await cluster.healthy();
    }
    await until("the watch has printed all events", async () => watching.lines().length >= expected.length);
    const events = watching.lines().map((line) => JSON.parse(line) as { value: unknown; revision: number });
    expect(events.map(({ value }) => value)).toEqual(expected);
    expect(events[1]).toMatchObject({ key: "jobs/0", previous: { value: 0 } });
    const revisions = events.map(({ revision }) => revision);
    expect(revisions).toEqual([...revisions].sort((a, b) => a - b));
  });

  it("run a transaction, read an old revision and report compaction", async () => {
    await using cluster = await RealCluster.start({ size: 1, moreArguments: ["--small-revisions"] });
    await using watching = watch(cluster, "lock", "--from", "1");
    const description =
      '{"if": [{"key": "lock", "version": 0}], "then": [{"put": "lock", "value": "me"}, ' +
      '{"put": "config", "value": {"a": 1}}], "else": [{"get": "lock"}, {"list": {"prefix": "c"}}]}';
    expect(await quorate(cluster, ["txn", "-"], description)).toMatchObject({ code: 0, stdout: "then\t1\n" });
    const again = await quorate(cluster, ["txn", "-"], description);
    expect(again).toMatchObject({ code: 4, stdout: 'else\t1\nlock\t"me"\nconfig\t{"a":1}\n' });
    expect(await quorate(cluster, ["txn", "-"], '{"when": []}')).toMatchObject({ code: 2 });
    await quorate(cluster, ["put", "lock", "you"]);
    expect(await quorate(cluster, ["get", "lock", "--revision", "1"])).toMatchObject({
      code: 0,
      stdout: "me",
    });
    const page = await quorate(cluster, ["list", "--revision", "1", "--json"]);
    expect(JSON.parse(page.stdout)).toMatchObject({
      revision: 1,
      entries: [{ key: "config" }, { value: "me" }],
    });
    await until("the watch has printed both events", async () => watching.lines().length >= 2);
    expect(watching.lines()).toEqual(['1\tput\tlock\t"me"', '2\tput\tlock\t"you"']);
    const limited = await quorate(cluster, ["limits", "--history-revisions", "1", "--json"]);
    expect(JSON.parse(limited.stdout)).toMatchObject({ historyRevisions: 1 });
    const late = await quorate(cluster, ["watch", "lock", "--from", "1"]);
    expect(late.code).toBe(1);
    expect(late.stderr).toContain("before revision 1 has been compacted");
  });

  it("time out if no node accepts a watch", async () => {
    await using cluster = await RealCluster.prepare({ size: 1 });
    const result = await quorate(cluster, ["watch", "k", "--timeout", "500ms", "--json"]);
    expect(result.code).toBe(3);
    expect(JSON.parse(result.stderr)).toMatchObject({ error: { code: "TIMED_OUT", outcome: "none" } });
  });
});
