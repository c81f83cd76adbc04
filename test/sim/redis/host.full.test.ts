import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readlinkSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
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
      const time = [String(Math.floor(Date.now() / 1_000)), String((Date.now() % 1_000) * 1_000)];
      expect(await cache.call("TIME")).toEqual(time);
      expect(await cache.call("XADD", "s", "*", "a", "*")).toBe(`${Date.now()}-0`);
      const script = "#!lua\nreturn { redis.call('time'), server.pcall('xadd', 's', '*', 1, 2) }";
      expect(await cache.call("EVAL", script, 0)).toEqual([time, `${Date.now()}-1`]);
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
    ["a form of XPENDING that reads idle times", "XPENDING", "s", "g", "-", "+", "9"],
    ["XAUTOCLAIM", "EVAL", "pcall(redis.call, 'xautoclaim', 's', 'g', 'c', 0, 0) return 1", "0"],
    ["OBJECT", "EVAL_RO", "return redis.pcall('OBJECT', 'IDLETIME', 'a')", "0"],
    ["os in a script", "EVAL", "return os.clock()", "0"],
    ["_G in a script", "EVAL", "return _G.redis.call('TIME')", "0"],
  ])("refuses %s", ([name, ...words]) =>
    expect(withRedis(() => new Client().ask(words))).rejects.toThrow(
      new RegExp(`^Redis got ${name}.* at harness`),
    ),
  );

  it("passes a large value on, and refuses to scan a sorted set whose order is random", () =>
    expect(
      withRedis(async (cache) => {
        await cache.call("SET", "large", "x".repeat(20_000_000));
        expect(await new Client().ask("GET large")).toHaveLength(20_000_000);
        await cache.call("EVAL", "for n = 1, 1001 do redis.call('ZADD', 'z', n, n) end", 0);
        await cache.call("ZSCAN", "z", 0);
      }),
    ).rejects.toThrow(/^Redis got ZSCAN of a large set at host\.full\.test\.ts:\d+/));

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
