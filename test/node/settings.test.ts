import { readdirSync, writeFileSync } from "node:fs";
import { memoryNetwork } from "@quorate/transport/links";
import { connect, join } from "quorate";
import { startNode } from "quorate/raft";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { connectionOptions } from "../../packages/cli/src/commands/connection.ts";
import { nodeOptions } from "../../packages/cli/src/node/options.ts";
import { parseInvocation } from "../../packages/cli/src/program.ts";
import { dateTimeFormat } from "../../packages/cli/src/times.ts";
import { resolveClientOptions } from "../../packages/client/src/options.ts";
import { optionsFromEnvironment } from "../../packages/node/src/environment.ts";
import { withPorts } from "../harness/internals.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

const listen = "ws://127.0.0.1:0";
const refusal = (text: string) => ({ code: "INVALID_ARGUMENT", message: expect.stringContaining(text) });

describe("an ordinary spelling", () => {
  const clean = {
    id: "a",
    peers: { a: "ws://127.0.0.1:1", b: "ws://[::1]:2" },
    dataDir: "/data/a",
    ui: false,
    logLevel: "warn",
    autopilot: { deadAfterMs: 90_000 },
    snapshots: { everyBytes: 67_108_864 },
    electionTimeoutMs: { min: 500, max: 1_000 },
  };

  it("gives the clean result in variables", async () => {
    const env = {
      "\ufeffQUORATE_PEERS": "a = 127.0.0.1:1, b=WS://[::1]:2/,\r",
      QUORATE_ID: "a\r",
      QUORATE_DATA_DIR: "/data/{id}\r",
      QUORATE_UI: "No\r",
      QUORATE_LOG_LEVEL: "WARN\r",
      QUORATE_AUTOPILOT_DEAD_AFTER_MS: "1m30s",
      QUORATE_SNAPSHOTS_EVERY_BYTES: "64MiB",
      QUORATE_ELECTION_TIMEOUT_MS: "500ms - 1s",
    };
    expect(await nodeOptions({}, env)).toMatchObject(clean);
  });

  it("gives the clean result in the config file", async () => {
    const config = `${temporaryDirectory()}/node.json`;
    const fields = {
      ...clean,
      peers: { a: "127.0.0.1:1", b: "WS://[::1]:2/" },
      dataDir: " /data/a",
      ui: "false",
      logLevel: "WARN",
      autopilot: { deadAfterMs: "1m30s" },
      snapshots: { everyBytes: "64MiB" },
    };
    writeFileSync(config, `\ufeff${JSON.stringify(fields, null, 2).replaceAll("\n", "\r\n")}`);
    expect(await nodeOptions({ config }, {})).toMatchObject(clean);
  });

  it("gives the clean result in flags", async () => {
    const flags = { id: "a", peers: "a=127.0.0.1:1,b=[::1]:2,", "data-dir": "/d", "log-level": "Warn" };
    expect(await nodeOptions(flags, {})).toMatchObject({ peers: clean.peers, logLevel: "warn" });
    expect(connectionOptions({ endpoints: "a:1, WSS://b:2/," }, {}).endpoints).toEqual([
      "ws://a:1",
      "wss://b:2",
    ]);
  });

  it("gives the clean result in options", async () => {
    await using node = await join({
      id: "a",
      memory: true,
      listen: "LOCALHOST:0",
      etcd: { listen: "127.0.0.1:0" },
    });
    await using client = connect({ endpoints: [node.node.address.replace("ws://", "")] });
    await client.kv.put("key", 1);
    expect(node.node.etcdUrl).toMatch(/^http:\/\/127\.0\.0\.1:\d+$/);
    expect(resolveClientOptions({ endpoints: ["a:1"], tls: {} }).endpoints).toEqual(["wss://a:1"]);
  });
});

describe("an ambiguous setting", () => {
  it.each(["ws://a", "ws://a:undefined", "ws://a:71010", "a:0", "http://a:1", "ws://a:1/x", "10.0.0.256:1"])(
    "is refused as the endpoint %s",
    (endpoint) => expect(() => connect({ endpoints: [endpoint] })).toThrow("endpoints[0] must be an address"),
  );

  it.each([
    ["QUORATE_DATA_DIR", "~/data", "only a shell expands"],
    ["QUORATE_SECRET_FILE", '"secret"', "without quotes"],
    ["QUORATE_LISTEN", "7101", "an address"],
    ["QUORATE_SEEDS", "a:1,,b:1", "one comma"],
    ["QUORATE_ELECTION_TIMEOUT_MS", "1-2s", "a range"],
  ])("is refused under the name %s", (name, value, cause) => {
    expect(() => optionsFromEnvironment({ [name]: value }, {})).toThrow(
      new RegExp(`^${name} must be .*${cause}`),
    );
  });

  it.each([
    [["cluster", "--data-dir=~/data"], "--data-dir"],
    [["cert", "ca", "--certs-dir=~/certs"], "--certs-dir"],
    [["snapshot", "save", "~/backup"], "FILE"],
  ])("is refused as a path in %j", (args, name) => {
    expect(() => parseInvocation(args)).toThrow(`${name} must be a path that does not start with ~`);
  });

  it.each([
    ["2030-01-31T03:00Z", "2030-01-31T03:00:00.000Z"],
    ["2030-01-31 03:00:01.5 utc", "2030-01-31T03:00:01.500Z"],
    ["2030-01-31t03:00-0130", "2030-01-31T04:30:00.000Z"],
    ["2030-07-01T03:00", "2030-07-01T01:00:00.000Z"],
    ["2030-03-31T03:00", "2030-03-31T01:00:00.000Z"],
    ["2030-02-30T03:00Z", null],
    ["2030-01-31T03:00 (CET)", null],
    ["2030-01-31T03:00+25:00", null],
    ["2030-03-31T02:30", null],
    ["2030-10-27T02:30", null],
  ])("reads the time %s as %s in Berlin", (text, expected) => {
    vi.stubEnv("TZ", "Europe/Berlin");
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(new Date(dateTimeFormat.parse(text) ?? Number.NaN).toJSON()).toBe(expected);
  });
});

describe("a missing setting", () => {
  it.each([
    [{ listen }, "no data directory"],
    [{ peers: { a: "ws://127.0.0.1:1" } }, "no data directory"],
    [{ etcd: { listen: "http://127.0.0.1:0" } }, "no data directory"],
    [{ memory: true, peers: undefined }, "peers is undefined"],
    [{ memory: true, seeds: undefined, isolation: "worker" }, "seeds is undefined"],
    [{ memory: true, env: {} }, "QUORATE_SINGLE_NODE=true"],
    [{ secret: undefined }, "secret is undefined"],
    [{ secretFile: undefined }, "secretFile is undefined"],
    [{ memory: true, singleNode: true, env: { QUORATE_PEERS: "a=127.0.0.1:1,b=127.0.0.1:2" } }, "singleNode"],
  ])("refuses %j: %s", async (options, text) => {
    await expect(join({ id: "a", ...options } as never)).rejects.toMatchObject(refusal(text));
  });

  it("refuses an undefined secret in quorate/raft", async () => {
    const options = {
      id: "a",
      peers: { a: listen },
      memory: true,
      machine: { apply() {} },
      secret: undefined,
    };
    await expect(startNode(options)).rejects.toMatchObject(refusal("secret is undefined"));
  });

  it("leaves a new directory empty, but continues the cluster in its directory", async () => {
    const env = { QUORATE_ID: "a", QUORATE_DATA_DIR: temporaryDirectory() };
    await expect(join({ env })).rejects.toMatchObject(refusal("QUORATE_PEERS"));
    expect(readdirSync(env.QUORATE_DATA_DIR)).toEqual([]);
    const declared = await join({ env: { ...env, QUORATE_SINGLE_NODE: "true" } });
    await declared.kv.put("key", 1);
    await declared.close();
    await using again = await join({ env });
    expect((await again.kv.get("key"))?.value).toBe(1);
  });

  it.each([
    "quorate_peers",
    "QUORATE-PEERS",
    "QUORATE_PEERS ",
    "export QUORATE_PEERS",
    "QOURATE_PEERS",
    "quoratePeers",
    "QUORAT_PEERS",
  ])("refuses the variable %j", (name) =>
    expect(() => optionsFromEnvironment({ [name]: "a=a:1" }, {})).toThrow("rename it to QUORATE_PEERS"),
  );

  it("refuses a member without an address, and a node whose cluster never formed", async () => {
    const directory = temporaryDirectory();
    const ports = withPorts({ network: memoryNetwork() });
    const peers = { a: "127.0.0.1:1", b: "127.0.0.1:2" };
    const start = (id: string, more: object) =>
      join({ id, dataDir: `${directory}/${id}`, ...ports, ...more });
    const whole = { peers, autopilot: { bootstrapDelayMs: 0 } };
    await (await start("a", whole)).close();
    await expect(start("a", { env: {} })).rejects.toMatchObject(refusal("QUORATE_SINGLE_NODE"));
    const nodes = await Promise.all(["a", "b"].map((id) => start(id, whole)));
    await nodes[0]!.kv.put("key", 1, { timeoutMs: 30_000 });
    await Promise.all(nodes.map((node) => node.close({ timeoutMs: 0 })));
    await expect(start("a", { env: {} })).rejects.toMatchObject(refusal("the voters b of its cluster"));
  });

  it("reads the variable that follows a byte order mark and a comment", () => {
    const env = { "\ufeff# production\n\nQUORATE_SECRET": "0123456789abcdef" };
    expect(optionsFromEnvironment(env, {})).toEqual({ secret: "0123456789abcdef" });
  });

  it("leaves the variables of other programs alone", () => {
    const env = {
      QUOTE_ID: "1",
      QUORUM_PEERS: "1",
      npm_package_quorate_id: "1",
      quorate_id: "b",
      QUORATE_ID: "a",
    };
    expect(optionsFromEnvironment(env, {})).toEqual({ id: "a" });
  });
});
