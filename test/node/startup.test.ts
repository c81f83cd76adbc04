/** Options from the environment, and the waits while a node starts. */

import dns from "node:dns";
import { mkdirSync, rmdirSync } from "node:fs";
import { createRequire } from "node:module";
import { isAbsolute } from "node:path";
import { silentLogger } from "@quorate/base";
import { join } from "@quorate/node";
import { freePortBlock } from "quorate/internal/freePorts";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { connectionOptions } from "../../packages/cli/src/commands/connection.ts";
import { nodeOptions } from "../../packages/cli/src/node/options.ts";
import { optionsFromEnvironment } from "../../packages/node/src/environment.ts";
import { checkNodeOptions, type JoinSettings } from "../../packages/node/src/options.ts";
import { runNode } from "../../packages/node/src/runNode.ts";
import { toMessage } from "../harness/notices.ts";
import { until } from "../harness/real/waiting.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

describe("QUORATE_* variables", () => {
  const env = {
    QUORATE_ID: "a",
    QUORATE_PEERS: "a=ws://127.0.0.1:1, b=ws://127.0.0.1:2",
    QUORATE_DATA_DIR: "/data/{id}",
    QUORATE_INSECURE: "false",
    QUORATE_ELECTION_TIMEOUT_MS: "200-400",
    QUORATE_AUTOPILOT_DEAD_AFTER_MS: "9",
    QUORATE_AUTOPILOT_MAX_SPARES: "1",
    QUORATE_BOOTSTRAP: "false",
    QUORATE_TERM: "7",
    QUORATE_ENDPOINTS: "ws://127.0.0.1:1",
    QUORATE_PORT: "tcp://10.0.0.1:7101",
    QUORATE_PORT_7101_TCP: "tcp://10.0.0.1:7101",
    QUORATE_PORT_7101_TCP_ADDR: "10.0.0.1",
    QUORATE_VERSION: "0.1.0",
    QUORATE_NAME: "/web/quorate",
    QUORATE_ENV_PATH: "/bin",
    QUORATE_SERVICE_HOST: "10.0.0.1",
    QUORATE_SERVICE_PORT_ETCD_API: "2379",
    QUORATE_HEADLESS_SERVICE_PORT: "7101",
    QUORATE_0_PORT: "tcp://10.0.0.2:7101",
  };
  const options = {
    id: "a",
    peers: { a: "ws://127.0.0.1:1", b: "ws://127.0.0.1:2" },
    dataDir: "/data/a",
    insecure: false,
    bootstrap: false,
    electionTimeoutMs: { min: 200, max: 400 },
    autopilot: { deadAfterMs: 9, maxSpares: 1 },
  };

  it("give join() and the CLI the same options", async () => {
    expect(optionsFromEnvironment(env, {})).toEqual(options);
    expect(await nodeOptions({}, env)).toMatchObject({ ...options, listen: "ws://127.0.0.1:1" });
    expect(optionsFromEnvironment({ QUORATE_TLS_CA: "ca.crt" }, {})).toEqual({ tls: { caFile: "ca.crt" } });
  });

  it("yield to options and flags", async () => {
    const flags = { id: "c", listen: "ws://127.0.0.1:3", seeds: "ws://127.0.0.1:1" };
    const { id, dataDir, peers } = await nodeOptions(flags, env);
    expect({ id, dataDir, peers }).toEqual({ id: "c", dataDir: "/data/c", peers: undefined });
    await using cluster = await join({
      env: { QUORATE_ID: "x", QUORATE_DATA_DIR: "/dev/null" },
      memory: true,
    });
    expect(cluster.node.id).toBe("x");
  });

  it.each([
    ["QUORATE_ID", ""],
    ["QUORATE_PEERS", ""],
    ["QUORATE_DATA_DIR", " "],
    ["QUORATE_BOOTSTRAP", ""],
    ["QUORATE_TLS_CA", ""],
    ["QUORATE_ALLOWED_HOSTS", "a,"],
    ["QUORATE_PEER", "a=ws://a:1"],
    ["QUORATE_PORT", "7101"],
    ["QUORATE_INSECURE", "no"],
    ["QUORATE_PRIORITY", "1.5"],
    ["QUORATE_PEERS", "ws://a:1"],
    ["QUORATE_PEERS", "a=ws://a:1,a=ws://b:1"],
  ])("reject %s=%s", async (name, value) => {
    await expect(join({ env: { [name]: value } })).rejects.toThrow(name);
    await expect(nodeOptions({}, { [name]: value })).rejects.toThrow(name);
  });

  it("suggest the right name, and never show the value of a misspelt variable", async () => {
    await expect(join({ env: { QUORATE_SECRT: "hidden" } })).rejects.toThrow(
      /^Unknown option QUORATE_SECRT for the environment: the closest match is QUORATE_SECRET.$/,
    );
  });

  it.each(["QUORATE_ENDPOINTS", "QUORATE_ENDPOINT", "QUORATE_TOKEN", "QUORATE_SECRET", "QUORATE_TLS_CA"])(
    "make a client command reject an empty %s",
    (name) => expect(() => connectionOptions({}, { [name]: "" })).toThrow(name),
  );

  it("put the data of the PM2 example outside the release directory", () => {
    const { apps } = createRequire(import.meta.url)("../../examples/service/ecosystem.config.cjs");
    expect(isAbsolute(apps[0].env.QUORATE_DATA_DIR)).toBe(true);
  });
});

describe("a starting node", () => {
  it("waits a limited time for the directory and port of its predecessor", async () => {
    const options = {
      id: "a",
      dataDir: temporaryDirectory(),
      listen: `ws://127.0.0.1:${await freePortBlock(1)}`,
    };
    // Like a node of another process, this one is unknown to join().
    await using first = await runNode(checkNodeOptions("join", options) as JoinSettings);
    await first.kv.put("k", 1);
    await expect(join({ ...options, directoryWaitMs: 50 })).rejects.toMatchObject({
      code: "IN_USE",
    });
    await expect(join({ ...options, signal: AbortSignal.timeout(20) })).rejects.toMatchObject({
      code: "ABORTED",
    });
    await using second = await join({
      ...options,
      logger: { ...silentLogger, warn: () => void first.close() },
    });
    expect((await second.kv.get("k"))?.value).toBe(1);
  });

  it("retries its own name and its peer's until they resolve", async () => {
    const { lookup } = dns;
    const missing = new Set(["a.test", "b.test"]);
    let failures = 0;
    const fake = (name: string, ...rest: unknown[]): void => {
      if (!missing.has(name)) Reflect.apply(lookup, dns, ["127.0.0.1", ...rest]);
      else {
        if (name === "b.test") failures += 1;
        else missing.delete(name);
        setImmediate(
          rest.at(-1) as (error: Error) => void,
          Object.assign(new Error(name), { code: "ENOTFOUND" }),
        );
      }
    };
    const spy = vi.spyOn(dns, "lookup").mockImplementation(fake);
    onTestFinished(() => spy.mockRestore());
    const port = await freePortBlock(2);
    const peers = { a: `ws://a.test:${port}`, b: `ws://b.test:${port + 1}` };
    const options = { peers, memory: true, insecure: true, isolation: "inline" } as const;
    await using a = await join({ id: "a", ...options });
    await until("a has tried to resolve b", () => failures >= 2);
    missing.clear();
    await using b = await join({ id: "b", ...options });
    await a.kv.put("k", 1, { timeoutMs: 60_000 });
    expect((await b.kv.get("k"))?.value).toBe(1);
  });
});

it("warns while copies of old data accumulate in the data directory", async () => {
  const dataDir = temporaryDirectory();
  for (const n of [1, 2, 3]) mkdirSync(`${dataDir}/before-rejoin-${n}`);
  await using cluster = await join({ id: "a", dataDir });
  const warnings = async () =>
    (await cluster.status({ timeoutMs: 30_000 })).nodes[0]?.warnings.map(toMessage).join();
  expect(await warnings()).toContain("3 copies of old data");
  rmdirSync(`${dataDir}/before-rejoin-1`);
  await expect.poll(warnings, { timeout: 30_000 }).not.toContain("copies of old data");
});

it("rejects a leave option that is not a boolean", async () => {
  await using cluster = await join({ id: "a" });
  await expect(cluster.close({ leave: "true" as never })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
});

it("rejects an empty data directory path, instead of using the working directory", async () => {
  await expect(join({ id: "a", dataDir: "" })).rejects.toThrow("dataDir must be");
  const flags = { id: "a", listen: "ws://127.0.0.1:1", "data-dir": "" };
  await expect(nodeOptions(flags, {})).rejects.toThrow("--data-dir must be");
});
