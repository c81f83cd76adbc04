import dns from "node:dns";
import { mkdirSync, rmdirSync } from "node:fs";
import { silentLogger } from "@quorate/base";
import { join } from "@quorate/node";
import { freePortBlock } from "quorate/internal/freePorts";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { nodeOptions } from "../../packages/cli/src/node/options.ts";
import { checkNodeOptions, type JoinSettings } from "../../packages/node/src/options.ts";
import { runNode } from "../../packages/node/src/runNode.ts";
import { toMessage } from "../harness/notices.ts";
import { until } from "../harness/real/waiting.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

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
