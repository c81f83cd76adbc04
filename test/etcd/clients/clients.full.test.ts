/** Unmodified etcd clients against three node processes. Competing clients use different nodes. */
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Etcd3, EtcdLockFailedError } from "etcd3";
import { beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { type Nodes, run, start, startNodes } from "../programs.ts";

const eventually = <Value>(read: () => Value) => expect.poll(read, { timeout: 30_000 });
let nodes: Nodes;

beforeAll(async () => {
  nodes = await startNodes();
  return () => nodes[Symbol.asyncDispose]();
});

describe("etcdctl", () => {
  const missing = missingRequirement(["etcdctl"], false);
  beforeEach(({ skip }) => skip(missing !== undefined, missing));
  const on = (node: number, line: string): string[] =>
    `etcdctl --dial-timeout 30s --command-timeout 30s --endpoints ${nodes.urls[node]} ${line}`.split(" ");
  let calls = 0;
  const etcdctl = (line: string, input?: string) => run(on(calls++ % 3, line), input);
  const json = async (line: string) => JSON.parse(await etcdctl(`${line} -w json`));

  it("put, get, txn, del, watch and compaction", async () => {
    const { revision } = (await json("put kv/a 1")).header;
    const watch = start(on(2, `watch --prefix kv/ --rev ${revision}`));
    const txn = 'value("kv/a") = "1"\n\nput kv/a 2\nput kv/b 3\n\nget kv/a\n\n';
    expect(await etcdctl("txn", txn)).toBe("SUCCESS\n\nOK\n\nOK");
    expect(await etcdctl("txn", txn)).toBe("FAILURE\n\nkv/a\n2");
    expect(await etcdctl("get --prefix kv/ --order DESCEND")).toBe("kv/b\n3\nkv/a\n2");
    expect(await etcdctl("del kv/a --prev-kv")).toBe("1\nkv/a\n2");
    await eventually(watch.output).toBe("PUT\nkv/a\n1\nPUT\nkv/a\n2\nPUT\nkv/b\n3\nDELETE\nkv/a\n\n");
    expect(await etcdctl(`get kv/a --rev ${revision}`)).toBe("kv/a\n1");
    await etcdctl(`compaction --physical ${revision + 1}`);
    for (const command of ["get", "watch"]) {
      await expect(run(on(0, `${command} kv/a --rev ${revision}`))).rejects.toThrow("has been compacted");
    }
  });

  it("lease", async () => {
    const id = (await etcdctl("lease grant 600")).split(" ")[1];
    await etcdctl(`put leased 1 --lease ${id}`);
    expect(await etcdctl(`lease keep-alive --once ${id}`)).toContain("TTL(600)");
    expect(await etcdctl(`lease timetolive --keys ${id}`)).toMatch(/remaining\(\d{3}s\).*\[leased\]/);
    expect(await etcdctl("lease list")).toContain(id);
    await etcdctl(`lease revoke ${id}`);
    expect(await etcdctl("get leased")).toBe("");
  });

  it.for(["lock mutex", "elect primary proposal"])("%s waits for the first holder", async (line) => {
    const prefix = `${line.split(" ")[1]}/`;
    const first = start(on(0, line));
    await eventually(first.output).toContain(prefix);
    const second = start(on(1, line));
    await eventually(() => json(`get --prefix ${prefix}`)).toMatchObject({ count: 2 });
    await sleep(200);
    expect(second.output()).toBe("");
    await first.stop("SIGINT");
    await eventually(second.output).toContain(prefix);
  });

  it("member list and endpoint status", async () => {
    await eventually(() => json("member list")).toMatchObject({
      members: nodes.urls.map((url) => ({ clientURLs: [url] })),
    });
    const leaderColumn = async () =>
      (await etcdctl("endpoint status --cluster"))
        .split("\n")
        .map((row) => row.split(", ")[4])
        .sort();
    await eventually(leaderColumn).toEqual(["false", "false", "true"]);
    await etcdctl("endpoint health --cluster");
  });
});

describe("npm etcd3", () => {
  function connect(node: number): Etcd3 {
    const client = new Etcd3({ hosts: nodes.urls[node] as string });
    onTestFinished(() => client.close());
    return client;
  }

  it("locks", async () => {
    const other = connect(1);
    const lock = await connect(0).lock("npm/lock").acquire();
    await expect(other.lock("npm/lock").acquire()).rejects.toThrow(EtcdLockFailedError);
    await lock.release();
    expect(await other.lock("npm/lock").do(() => "held")).toBe("held");
  });

  it("elections", async () => {
    const client = connect(2);
    const first = connect(0).election("npm").campaign("first");
    await once(first, "elected");
    const observer = await client.election("npm").observe();
    const second = connect(1).election("npm").campaign("second");
    const elected = once(second, "elected");
    await eventually(() => client.getAll().prefix("election/npm/").count()).toBe(2);
    expect(await Promise.race([elected, sleep(200, "waiting")])).toBe("waiting");
    await first.proclaim("changed");
    await eventually(() => observer.leader()).toBe("changed");
    await first.resign();
    await elected;
    await eventually(() => observer.leader()).toBe("second");
    await observer.cancel();
    await second.resign();
  });

  it("transactions", async () => {
    const clients = [0, 1, 2].map(connect);
    const key = "npm/counter";
    const created = await Promise.all(
      clients.map((client) => client.if(key, "Create", "==", 0).then(client.put(key).value(0)).commit()),
    );
    expect(created.filter(({ succeeded }) => succeeded)).toHaveLength(1);
    await Promise.all(
      [...clients, ...clients].map((client) =>
        client.stm({ retries: 10 }).transact(async (tx) => tx.put(key).value(Number(await tx.get(key)) + 1)),
      ),
    );
    expect(await clients[0]?.get(key).number()).toBe(6);
  });
});

it("python3-etcd3: transactions, locks, watches and status", async ({ skip }) => {
  const python = "/usr/bin/python3";
  skip(
    spawnSync(python, ["-c", "import etcd3"]).status !== 0,
    "needs Debian's python3-etcd3, which is not installed",
  );
  const ports = nodes.urls.map((url) => new URL(url).port);
  expect(await run([python, `${import.meta.dirname}/client.py`, ...ports])).toBe("passed");
});
