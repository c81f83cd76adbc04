import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemRandom } from "@quorate/base";
import { openDirectory } from "@quorate/storage";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { lockDataDir, resolveClusterData } from "../../packages/cli/src/cluster/dataDirectory.ts";
import { expectFreePorts } from "../../packages/cli/src/cluster/freePorts.ts";
import { nodeDirectories, requireOneNode } from "../../packages/cli/src/commands/maintenance.ts";
import { CommandFailure, UsageError } from "../../packages/cli/src/errors.ts";
import { bootstrapRecordOf, nodeA } from "../storage/builders.ts";

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "quorate-test-"));
});
afterEach(() => rmSync(dir, { recursive: true }));

async function countOf(...given: Parameters<typeof resolveClusterData>): Promise<number> {
  return (await resolveClusterData(...given)).count;
}

describe("the node count of a data directory", () => {
  it("defaults to three and is persisted", async () => {
    const data = join(dir, "new", "data");
    expect(await countOf(data, undefined)).toBe(3);
    expect(JSON.parse(readFileSync(join(data, "cluster.json"), "utf8"))).toEqual({
      formatVersion: 1,
      nodes: 3,
    });
    expect(readdirSync(data).sort()).toEqual([".gitignore", "cluster.json"]);
  });

  it("defaults to the recorded count", async () => {
    await countOf(dir, 5);
    expect(await countOf(dir, undefined)).toBe(5);
    expect(await countOf(dir, 5)).toBe(5);
  });

  it("must match the recorded count", async () => {
    await countOf(dir, 5);
    await expect(countOf(dir, 3)).rejects.toThrow(UsageError);
    await expect(countOf(dir, 3)).rejects.toThrow(/holds the data of 5 nodes, but --nodes is 3/);
  });

  it("is derived from the subdirectories if the record is lost", async () => {
    for (const id of ["a", "b", "c"]) mkdirSync(join(dir, id));
    await expect(countOf(dir, 1)).rejects.toThrow(/holds the data of 3 nodes, but --nodes is 1/);
    expect(await countOf(dir, undefined)).toBe(3);
    rmSync(join(dir, "cluster.json"));
    rmSync(join(dir, "c"), { recursive: true });
    expect(await countOf(dir, undefined)).toBe(3);
  });

  it.each(["", "null", "{}", '{"formatVersion":2,"nodes":3}', '{"formatVersion":1,"nodes":"3"}'])(
    "is not guessed from a record like %j",
    async (content) => {
      writeFileSync(join(dir, "cluster.json"), content);
      await expect(countOf(dir, undefined)).rejects.toThrow(CommandFailure);
      await expect(countOf(dir, undefined)).rejects.toThrow("has an unsupported format");
    },
  );
});

describe("the members in a data directory", () => {
  async function createNode(name: string, isMember = true, clusterDigit = "c"): Promise<void> {
    const log = await openDirectory(join(dir, name), { nodeId: nodeA, random: systemRandom() });
    if (isMember) await log.initialize(bootstrapRecordOf(log.identity, clusterDigit));
    await log.close();
  }

  it("are the nodes that belong to a cluster, which may be one restored node", async () => {
    await createNode("b");
    expect(await resolveClusterData(dir, undefined)).toEqual({ count: 3, members: ["b"] });
    await createNode("a", false);
    expect(await resolveClusterData(dir, undefined)).toEqual({ count: 3, members: ["b"] });
  });

  it("must belong to one cluster", async () => {
    await createNode("a", true, "d");
    await createNode("b");
    await expect(resolveClusterData(dir, undefined)).rejects.toThrow(/different clusters/);
  });

  it("must not be empty beside a backup", async () => {
    writeFileSync(join(dir, "dump.rdb"), "quorate snapshot and its content");
    await expect(resolveClusterData(dir, undefined)).rejects.toThrow(/dump\.rdb is a backup/);
  });

  it.each([".", "restored", "e"])(
    "must not leave out a node in %j, beside which they would be empty",
    async (name) => {
      await createNode(name);
      await expect(resolveClusterData(dir, undefined)).rejects.toThrow(/would not use/);
      expect(existsSync(join(dir, "cluster.json"))).toBe(false);
    },
  );
});

describe("the supervisor lock", () => {
  it("excludes other supervisors and names the owner's PID", () => {
    const lock = lockDataDir(dir);
    expect(lock.wasStale).toBe(false);
    expect(() => lockDataDir(dir)).toThrow(
      `Another quorate cluster (process ${process.pid}) is using ${dir}`,
    );
    lock.release();
    expect(readdirSync(dir)).toEqual([]);
    lockDataDir(dir).release();
  });

  it("is taken over if its owner was killed", async () => {
    const child = spawn(process.execPath, ["-e", "setInterval(() => {}, 1000)"], { stdio: "ignore" });
    writeFileSync(join(dir, "supervisor.lock"), JSON.stringify({ pid: child.pid, startedAt: null }));
    expect(() => lockDataDir(dir)).toThrow(`process ${child.pid}`);
    child.kill("SIGKILL");
    await once(child, "exit");
    const lock = lockDataDir(dir);
    expect(lock.wasStale).toBe(true);
    expect(readdirSync(dir)).toEqual(["supervisor.lock"]);
    lock.release();
  });

  it("is taken over if its owner's PID was reused", {
    skip: !existsSync("/proc/self/stat"),
  }, () => {
    writeFileSync(join(dir, "supervisor.lock"), JSON.stringify({ pid: process.pid, startedAt: "1" }));
    const lock = lockDataDir(dir);
    expect(lock.wasStale).toBe(true);
    lock.release();
  });

  it("is taken over if it is malformed", () => {
    writeFileSync(join(dir, "supervisor.lock"), "");
    const lock = lockDataDir(dir);
    expect(lock.wasStale).toBe(true);
    lock.release();
  });
});

describe("the port check", () => {
  it("reports ports in use and suggests a remedy", async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    await expect(expectFreePorts([port], false)).rejects.toThrow(
      `Port ${port} on 127.0.0.1 is in use by another process. Free it, or choose other ports`,
    );
    server.close();
    await once(server, "close");
    await expect(expectFreePorts([port], false)).resolves.toBeUndefined();
  });

  it("waits for the nodes of a killed supervisor to exit", async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    const waiting = expectFreePorts([port], true);
    server.close();
    await expect(waiting).resolves.toBeUndefined();
  });
});

describe("doctor", () => {
  it("accepts a node directory or a cluster directory", () => {
    for (const id of ["b", "a"]) {
      mkdirSync(join(dir, id, "log"), { recursive: true });
    }
    mkdirSync(join(dir, "other"));
    expect(nodeDirectories(dir)).toEqual([join(dir, "a"), join(dir, "b")]);
    expect(nodeDirectories(join(dir, "a"))).toEqual([join(dir, "a")]);
    expect(() => nodeDirectories(join(dir, "other"))).toThrow("No node data found");
    expect(() => nodeDirectories(join(dir, "none"))).toThrow("is not a directory");
    expect(() => requireOneNode(dir)).toThrow(`Specify one of: ${join(dir, "a")}, ${join(dir, "b")}.`);
    requireOneNode(join(dir, "a"));
    requireOneNode(join(dir, "other"));
  });
});
