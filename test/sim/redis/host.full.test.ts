import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readlinkSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { redis, virtualCluster } from "@quorate/sim";
import { expect, it, vi } from "vitest";
import { replyOf } from "../../../packages/sim/src/redis/resp.ts";
import { Client, describeServers, withRedis } from "./harness.ts";

/** Returns the process that works in `folder`. */
function pidIn(folder: unknown): number | undefined {
  const pids = readdirSync("/proc").filter((name) => /^\d+$/.test(name));
  const hasFolder = (pid: string): boolean => {
    try {
      return readlinkSync(`/proc/${pid}/cwd`).startsWith(String(folder));
    } catch {
      return false;
    }
  };
  return pids.filter(hasFolder).map(Number)[0];
}

describeServers(() => {
  it("expires a key after the last millisecond of its TTL, wherever the key has moved", () =>
    withRedis(async (cache) => {
      await cache.call("SET", "a", 1, "EX", 60);
      await cache.call("EVAL", "redis.call('SADD', 'b', 1) redis.call('PEXPIRE', 'b', 60000)", 0);
      await cache.call("COPY", "b", "c");
      await cache.call("RENAME", "a", "d");
      await cache.call("SET", "kept", 1, "EX", 60);
      await cache.call("PERSIST", "kept");
      const endMs = await cache.call<number>("PEXPIRETIME", "d");
      expect(endMs).toBe(Date.now() + 60_000);
      await sleep(endMs - Date.now());
      expect([await cache.call("KEYS", "*"), await cache.call("PTTL", "d")]).toEqual([
        ["b", "c", "d", "kept"],
        0,
      ]);
      await sleep(1);
      expect(await cache.call("KEYS", "*")).toEqual(["kept"]);
    }));

  it("gives TIME and the ids of a stream the virtual clock, also in a script", () =>
    withRedis(async (cache) => {
      await sleep(1_234);
      const time = (us: number) =>
        [Math.floor(Date.now() / 1_000), (Date.now() % 1_000) * 1_000 + us].map(String);
      expect([await cache.call("TIME"), await cache.call("TIME")]).toEqual([time(0), time(1)]);
      expect(await cache.call("XADD", "s", "*", "a", "*")).toBe(`${Date.now()}-0`);
      const script = "#!lua\nreturn { redis.call('time'), server.pcall('xadd', 's', '*', 1, 2) }";
      expect(await cache.call("EVAL", script, 0)).toEqual([time(3), `${Date.now()}-1`]);
    }));

  it("reads the clock at EXEC, and aborts a transaction whose watched key has expired", () =>
    withRedis(async (cache) => {
      await cache.call("MULTI");
      await cache.call("SET", "a", 1, "PX", 500);
      await sleep(1_000);
      await cache.call("EXEC");
      expect(await cache.call("PTTL", "a")).toBe(500);
      await cache.call("WATCH", "a");
      await sleep(1_000);
      await cache.call("MULTI");
      expect(await cache.call("EXEC")).toBeNull();
    }));

  it("blocks in virtual time, serves the longest waiter first, and forgets one that has left", () =>
    withRedis(async (cache, world) => {
      const gone = new Client();
      const first = new Client();
      const second = new Client();
      gone.send("BLPOP jobs 0");
      await sleep(100);
      first.send("BLPOP jobs 0", "ECHO after");
      await sleep(100);
      const startMs = world.nowMs;
      second.send("BLPOP jobs 60");
      gone.socket.destroy();
      await sleep(1_000);
      await cache.call("RPUSH", "jobs", "one");
      expect([replyOf(await first.next()), replyOf(await first.next())]).toEqual([["jobs", "one"], "after"]);
      expect(replyOf(await second.next())).toBeNull();
      expect(world.nowMs - startMs).toBeGreaterThan(60_000);
      expect(world.nowMs - startMs).toBeLessThan(60_030);
    }));

  it("counts the idle time of an entry from its last delivery, however it was read", () =>
    withRedis(async (cache) => {
      const read = ["XREADGROUP", "GROUP", "g", "a", "COUNT", "1", "STREAMS", "s", ">"] as const;
      const blocked = new Client();
      const reads = [
        async () => {},
        () => cache.call(...read),
        () => cache.call("EVAL", "return redis.call(unpack(ARGV))", 0, ...read),
        () => Promise.all([cache.call("MULTI"), cache.call(...read), cache.call("EXEC")]),
      ];
      await cache.call("SELECT", 3);
      await cache.call("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM");
      blocked.send("SELECT 3", "XREADGROUP GROUP g a BLOCK 0 STREAMS s >");
      await sleep(5_000);
      for (const [at, deliver] of reads.entries()) {
        await cache.call("XADD", "s", `${at + 1}-0`, "job", at);
        await deliver();
        await sleep(1_000);
      }
      const pending = async () =>
        (await cache.call<string[][]>("XPENDING", "s", "g", "-", "+", 9)).map(String);
      expect(await pending()).toEqual(["1-0,a,4000,1", "2-0,a,3000,1", "3-0,a,2000,1", "4-0,a,1000,1"]);
      expect(await cache.call("XAUTOCLAIM", "s", "g", "b", 3_000, 0, "JUSTID")).toEqual([
        "0-0",
        ["1-0", "2-0"],
        [],
      ]);
      expect(await cache.call("XCLAIM", "s", "g", "c", 2_001, "1-0", "3-0")).toEqual([]);
      await sleep(1);
      expect(await cache.call("XCLAIM", "s", "g", "c", 2_001, "1-0", "3-0")).toEqual([["3-0", ["job", "2"]]]);
      expect(await pending()).toEqual(["1-0,b,1,1", "2-0,b,1,1", "3-0,c,0,2", "4-0,a,1001,1"]);
    }));

  it("keeps its data and the test's settings in an outage, but loses scripts and the service's settings", () =>
    withRedis(async (cache, world) => {
      const setting = async (name: string) => (await cache.call<string[]>("CONFIG", "GET", name))[1];
      const hash = await cache.call<string>("SCRIPT", "LOAD", "return 1");
      await cache.call("SET", "a", 1, "EX", 60);
      await new Client().ask("CONFIG SET maxmemory-policy allkeys-lru");
      world.process("a", async () => {
        const client = new Client();
        client.socket.on("error", () => {});
        await client.ask("CONFIG SET notify-keyspace-events xE");
      });
      await sleep(1_000);
      expect(await setting("notify-keyspace-events")).toBe("xE");
      world.failRemote(cache, "outage", 1_000);
      await sleep(2_000);
      expect([await setting("notify-keyspace-events"), await setting("maxmemory-policy")]).toEqual([
        "",
        "allkeys-lru",
      ]);
      expect([await cache.call("SCRIPT", "EXISTS", hash), await cache.call("TTL", "a")]).toEqual([[0], 57]);
    }));

  it("drops a lost subscriber after its keep-alive, and tells of it until then", async () => {
    const subscribersAfter = (ms: number, withinMs: number) =>
      virtualCluster({ nodes: 1, heartbeatMs: 1_000, timeline: false, withinMs }, async (world) => {
        const cache = redis();
        world.host("cache", cache);
        world.process("a", () => new Client().ask("SUBSCRIBE peers"));
        await sleep(1_000);
        world.crash("a", { silent: true });
        await sleep(ms);
        return cache.call("PUBSUB", "NUMSUB", "peers");
      });
    expect((await subscribersAfter(599_000, 1e6)).value).toEqual(["peers", 1]);
    expect((await subscribersAfter(601_000, 1e6)).value).toEqual(["peers", 0]);
    await expect(subscribersAfter(601_000, 60_000)).rejects.toThrow(
      /its lost session still counts as a subscriber, after SUBSCRIBE peers.*until its keep-alive fails/s,
    );
  });

  it("notifies of an expiry, and not of a deletion", () =>
    withRedis(async (cache) => {
      await cache.call("SET", "a", 1, "EX", 60);
      await cache.call("CONFIG", "SET", "notify-keyspace-events", "EA");
      const subscriber = new Client();
      await subscriber.ask("PSUBSCRIBE *");
      await sleep(61_000);
      expect((await subscriber.drain()).map(replyOf)).toEqual([
        ["pmessage", "*", "__keyevent@0__:expired", "a"],
      ]);
    }));

  it("reports a constant use of memory", () =>
    withRedis(async (cache) =>
      expect(await cache.call("INFO", "memory")).toMatch(/^used_memory:1048576\r$/m),
    ));

  it("accepts any user and password, and a command that arrives in parts", () =>
    withRedis(async () => {
      const client = new Client();
      expect([await client.ask("AUTH secret"), await client.ask("AUTH app secret")]).toEqual(["OK", "OK"]);
      expect(await client.ask("HELLO 3 AUTH app secret")).toContain("standalone");
      client.socket.write("*2\r\n$4\r\nEC");
      await sleep(100);
      client.socket.write("HO\r\n$1\r\nx\r\n");
      expect(replyOf(await client.next())).toBe("x");
    }));

  it("repeats every byte for one seed, where the server would use chance or a hash table", async () => {
    const names = Array.from({ length: 600 }, (_, at) => `name${at}`);
    const play = (seed: number) =>
      withRedis(async () => {
        const client = new Client();
        const subscriber = new Client();
        await subscriber.send("PSUBSCRIBE n* na* nam* *0 *e0", `SUBSCRIBE ${names.join(" ")}`).drain();
        const fill = names.flatMap((name) => [
          `SADD s ${name}`,
          `HSET h ${name} 1`,
          `ZADD z 1 ${name}`,
          `SET ${name} 1`,
        ]);
        const reads = [
          "SMEMBERS s",
          "SUNION s",
          "SSCAN s 0",
          "SORT s BY nosort",
          "SPOP s 5",
          "SRANDMEMBER s -3",
        ];
        const others = [
          "HGETALL h",
          "HSCAN h 0",
          "ZSCAN z 0",
          "KEYS *",
          "SCAN 0",
          "PUBSUB CHANNELS",
          "INFO",
          "CLIENT ID",
        ];
        const script = ["EVAL", "return { math.random(1000000), redis.call('SPOP', 's') }", "0"];
        const all = [...reads, ...others, script, "PUBLISH name0 x"];
        const replies = await client.send(...fill, ...all, "HELLO 3", ...all).drain();
        return [...replies, ...(await subscriber.send("UNSUBSCRIBE", "PUNSUBSCRIBE").drain())].map(
          ({ raw }) => raw,
        );
      }, seed);
    const first = await play(1);
    expect(await play(1)).toEqual(first);
    expect(await play(2)).not.toEqual(first);
  });

  it.for<[string, ...string[]]>([
    ["RANDOMKEY", "RANDOMKEY"],
    ["CLIENT LIST", "client", "list"],
    ["CONFIG SET", "CONFIG", "SET", "maxmemory", "1"],
    ["JSON.SET", "JSON.SET", "a", "$", "1"],
    ["a form of XINFO that reads idle times", "XINFO", "CONSUMERS", "s", "g"],
    ["HRANDFIELD", "EVAL", "pcall(redis.call, 'hrandfield', 'h') return 1", "0"],
    ["OBJECT", "EVAL_RO", "return redis.pcall('OBJECT', 'IDLETIME', 'a')", "0"],
    ["os in a script", "EVAL", "return os.clock()", "0"],
    ["_G in a script", "EVAL", "return _G.redis.call('TIME')", "0"],
  ])("refuses %s", ([name, ...words]) =>
    expect(withRedis(() => new Client().ask(words))).rejects.toThrow(
      new RegExp(`^Redis got ${name}.* at harness`),
    ),
  );

  it("passes a large value on", () =>
    withRedis(async (cache) => {
      await cache.call("SET", "large", "x".repeat(20_000_000));
      expect(await new Client().ask("GET large")).toHaveLength(20_000_000);
    }));

  it("refuses another protocol", () =>
    expect(withRedis(() => fetch("http://cache"))).rejects.toThrow("redis() got another protocol"));

  it("ends the server after a run that fails", async () => {
    let folder: unknown;
    const failing = withRedis(async (cache) => {
      [, folder] = await cache.call<string[]>("CONFIG", "GET", "dir");
      expect(pidIn(folder)).toBeDefined();
      throw new Error("It fails.");
    });
    await expect(failing).rejects.toThrow("It fails.");
    expect([pidIn(folder), existsSync(String(folder))]).toEqual([undefined, false]);
  });

  it("ends the server if the process of the test is killed", async () => {
    const program = `import { redis, virtualCluster } from "@quorate/sim";
      await virtualCluster({}, async () => {
        const cache = redis();
        console.log((await cache.call("CONFIG", "GET", "dir"))[1]);
        await cache.call("EVAL", "while true do end", 0);
      });`;
    const child = spawn(process.execPath, ["--input-type=module", "--eval", program]);
    const folder = String(await once(child.stdout, "data")).trim();
    expect(pidIn(folder)).toBeDefined();
    child.kill("SIGKILL");
    await vi.waitFor(() => expect([pidIn(folder), existsSync(folder)]).toEqual([undefined, false]), 10_000);
  });

  it("fails the run if a script does not end", { timeout: 60_000 }, () =>
    expect(withRedis((cache) => cache.call("EVAL", "while true do end", 0))).rejects.toThrow(
      "Look for a script that does not end",
    ),
  );
});
