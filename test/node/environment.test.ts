import { createRequire } from "node:module";
import { isAbsolute } from "node:path";
import { join } from "@quorate/node";
import { describe, expect, it } from "vitest";
import { connectionOptions } from "../../packages/cli/src/commands/connection.ts";
import { nodeOptions } from "../../packages/cli/src/node/options.ts";
import { optionsFromEnvironment } from "../../packages/node/src/environment.ts";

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
      env: { QUORATE_ID: "x", QUORATE_DATA_DIR: "/dev/null", QUORATE_SINGLE_NODE: "true" },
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
    ["QUORATE_ALLOWED_HOSTS", "a,,b"],
    ["QUORATE_PEER", "a=ws://a:1"],
    ["QUORATE_PORT", "7101"],
    ["QUORATE_INSECURE", "never"],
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
