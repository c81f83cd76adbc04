import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { parseConfig } from "../../packages/cli/src/node/configFile.ts";
import { nodeOptions } from "../../packages/cli/src/node/options.ts";

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "quorate-test-"));
});
afterEach(() => rmSync(dir, { recursive: true }));

const given = { id: "a", listen: "ws://127.0.0.1:7101", "data-dir": "/data/a" } as const;

function file(name: string, content: string | object): string {
  const path = join(dir, name);
  writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content));
  return path;
}

describe("node options", () => {
  it("require only an ID, an address and a directory for a single node", async () => {
    expect(await nodeOptions(given, {})).toEqual({
      id: "a",
      listen: "ws://127.0.0.1:7101",
      peers: { a: "ws://127.0.0.1:7101" },
      dataDir: "/data/a",
      logLevel: "info",
    });
    for (const name of ["id", "listen", "data-dir"] as const) {
      const { [name]: _, ...rest } = given;
      await expect(nodeOptions(rest, {})).rejects.toThrow(`--${name} is missing`);
    }
  });

  it("take allowed hosts from the command line or the file", async () => {
    const config = file("node.json", { allowedHosts: ["db"] });
    expect((await nodeOptions({ ...given, config }, {})).allowedHosts).toEqual(["db"]);
    expect((await nodeOptions({ ...given, config, "allowed-hosts": "x, y" }, {})).allowedHosts).toEqual([
      "x",
      "y",
    ]);
  });

  it("take autopilot settings from the file, unless autopilot is turned off", async () => {
    const config = file("node.json", { autopilot: { maxSpares: 1 } });
    expect((await nodeOptions({ ...given, config }, {})).autopilot).toEqual({ maxSpares: 1 });
    expect((await nodeOptions({ ...given, config, "no-autopilot": true }, {})).autopilot).toBe(false);
  });

  it("prefer the command line to the file", async () => {
    const config = file("node.json", {
      id: "z",
      listen: "ws://127.0.0.1:1",
      peers: { z: "ws://127.0.0.1:1", a: "ws://127.0.0.1:7101" },
      logLevel: "debug",
      electionTimeoutMs: { min: 400, max: 800 },
    });
    const options = await nodeOptions({ ...given, config }, {});
    expect(options).toMatchObject({
      id: "a",
      listen: given.listen,
      logLevel: "debug",
      electionTimeoutMs: { min: 400, max: 800 },
    });
    expect(options.peers).toHaveProperty("z");
  });

  it("resolve paths relative to the config file", async () => {
    mkdirSync(join(dir, "etc"));
    file("etc/secret", "correct horse battery\n");
    const config = file("etc/node.json", {
      id: "a",
      listen: given.listen,
      dataDir: "../data",
      secretFile: "secret",
    });
    const options = await nodeOptions({ config }, {});
    expect(options.dataDir).toBe(join(dir, "data"));
    expect(options.secretFile).toBe(join(dir, "etc/secret"));
  });

  it("must agree about TLS", async () => {
    const cert = file("cert.pem", "CERT");
    const key = file("key.pem", "KEY");
    const secure = { ...given, listen: "wss://127.0.0.1:7101", "tls-cert": cert, "tls-key": key };
    expect((await nodeOptions(secure, {})).tls).toEqual({ certFile: cert, keyFile: key });
    await expect(nodeOptions({ ...secure, listen: given.listen }, {})).rejects.toThrow(
      "every address must be wss://",
    );
    const { "tls-key": _, ...halfway } = secure;
    await expect(nodeOptions(halfway, {})).rejects.toThrow("--tls-key is missing");
    await expect(nodeOptions({ ...given, listen: "wss://127.0.0.1:7101" }, {})).rejects.toThrow("needs TLS");
    await expect(nodeOptions({ ...secure, "tls-cert": join(dir, "none") }, {})).rejects.toThrow(
      /^Cannot read the file that --tls-cert names/,
    );
  });

  it("take peers with distinct ids and valid addresses", async () => {
    const withPeers = (peers: string) => nodeOptions({ ...given, peers }, {});
    expect((await withPeers("a=ws://h:1,b=ws://h:2")).peers).toEqual({ a: "ws://h:1", b: "ws://h:2" });
    await expect(withPeers("a=ws://h:1,a=ws://h:2")).rejects.toThrow(/^--peers .* distinct ids/);
    await expect(withPeers("ws://h:1")).rejects.toThrow(/^--peers .*"ws:\/\/h:1"/);
    await expect(withPeers("a=h")).rejects.toThrow("--peers.a must be");
  });

  it("name the flag whose value is out of range", async () => {
    await expect(nodeOptions({ ...given, priority: "101" }, {})).rejects.toThrow(/^--priority /);
  });

  it("take an option from its variable only if the file omits it", async () => {
    const config = file("node.json", { heartbeatMs: 20 });
    const env = { QUORATE_HEARTBEAT_MS: "30", QUORATE_PRIORITY: "7" };
    expect(await nodeOptions({ ...given, config }, env)).toMatchObject({ heartbeatMs: 20, priority: 7 });
  });

  it("combine a flag and a variable of the etcd API", async () => {
    const env = { QUORATE_ETCD_LISTEN: "http://h:1", QUORATE_ETCD_ADVERTISE: "http://h:2" };
    const { etcd } = await nodeOptions({ ...given, "etcd-advertise": "http://h:3" }, env);
    expect(etcd).toEqual({ listen: "http://h:1", advertise: "http://h:3" });
  });

  it("reject an unknown log level", async () => {
    await expect(nodeOptions({ ...given, "log-level": "loud" }, {})).rejects.toThrow(
      '--log-level must be one of debug, info, warn, error, silent, but is "loud"',
    );
  });
});

describe("config file validation", () => {
  it.each<[string | object, string]>([
    ["{", "is not JSON"],
    ["[]", "the file must be an object"],
    ['"x"', "the file must be an object"],
    [{ id: 7 }, "id must be"],
    [{ listen: "" }, "listen must be an address"],
    [{ peers: { a: 5 } }, "peers.a must be an address"],
    [{ peers: { a: "http://h:1" } }, "peers.a must be an address"],
    [{ peers: ["ws://h:1"] }, "peers must be an object"],
    [{ tls: { cert: "c" } }, "tls.key is missing"],
    [{ tls: true }, "tls must be an object"],
    [{ lisen: "ws://h:1" }, "Unknown option lisen"],
    [{ secret: "correct horse battery" }, "Unknown option secret"],
    [{ insecure: "never" }, "insecure must be true or false"],
    [{ electionTimeoutMs: 300 }, "electionTimeoutMs must be an object"],
    [{ electionTimeoutMs: { min: 1.5, max: 2 } }, "electionTimeoutMs.min must be an integer"],
    [{ logLevel: "loud" }, "logLevel must be one of debug, info"],
  ])("rejects %j and names the field", (content, message) => {
    const text = typeof content === "string" ? content : JSON.stringify(content);
    expect(() => parseConfig(text, "node.json")).toThrow("--config: ");
    expect(() => parseConfig(text, "node.json")).toThrow(message);
  });
});
