import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { clusterOptions, nodeSpecs } from "../../packages/cli/src/cluster/options.ts";
import { connectionOptions, localEndpoints } from "../../packages/cli/src/commands/connection.ts";
import { writeCondition } from "../../packages/cli/src/commands/kv.ts";
import { durationOption, integerOption } from "../../packages/cli/src/optionValues.ts";

describe("durations", () => {
  it.each([
    ["500ms", 500],
    ["5s", 5_000],
    ["1.5s", 1_500],
    ["1m", 60_000],
  ])("%s is %d ms", (timeout, ms) => {
    expect(durationOption({ timeout }, "timeout")).toBe(ms);
  });

  it.each(["5", "5h", "0ms", "-1s", "1e3ms", "61m", ""])("%j is refused", (timeout) => {
    expect(() => durationOption({ timeout }, "timeout")).toThrow(/--timeout must be a time .*5s/);
  });
});

describe("integers", () => {
  it.each(["0", "11", "1.5", "-1", "x", "1e1", "99999999999999999999"])(
    "%j is refused with the bounds",
    (limit) => {
      expect(() => integerOption({ limit }, "limit", { from: 1, to: 10 })).toThrow(
        `--limit must be an integer from 1 to 10, but is "${limit}"`,
      );
    },
  );

  it("have inclusive bounds", () => {
    expect(integerOption({ limit: "1" }, "limit", { from: 1, to: 10 })).toBe(1);
    expect(integerOption({ limit: "10" }, "limit", { from: 1, to: 10 })).toBe(10);
    expect(integerOption({}, "limit", { from: 1, to: 10 })).toBeUndefined();
  });
});

describe("connection options", () => {
  let dir: string;
  beforeAll(() => {
    dir = mkdtempSync(join(tmpdir(), "quorate-test-"));
  });
  afterAll(() => rmSync(dir, { recursive: true }));

  it("use --endpoints, then QUORATE_ENDPOINTS, then the local cluster", () => {
    const variable = { QUORATE_ENDPOINTS: "ws://v:1" };
    expect(connectionOptions({ endpoints: "ws://o:1" }, variable).endpoints).toEqual(["ws://o:1"]);
    expect(connectionOptions({}, variable).endpoints).toEqual(["ws://v:1"]);
    expect(connectionOptions({}, {}).endpoints).toEqual(localEndpoints);
    expect(() => connectionOptions({}, { QUORATE_ENDPOINTS: "nonsense" })).toThrow(
      "QUORATE_ENDPOINTS[0] must be an address",
    );
  });

  it("prefer a credential on the command line, then a token, then the secret", () => {
    const file = join(dir, "secret");
    writeFileSync(file, "correct horse battery\n");
    const variable = { QUORATE_SECRET: "from the environment" };
    const both = { ...variable, QUORATE_TOKEN: "t" };
    expect(connectionOptions({ "secret-file": file }, both).credentials).toEqual({ secretFile: file });
    expect(connectionOptions({ "token-file": file }, both).credentials).toEqual({ tokenFile: file });
    expect(connectionOptions({}, both).credentials).toEqual({ token: "t" });
    expect(connectionOptions({}, variable).credentials).toEqual({ secret: "from the environment" });
    expect(connectionOptions({}, { QUORATE_TLS_CA: file }).credentials).toEqual({ tls: { caFile: file } });
    expect(connectionOptions({}, {}).credentials).toEqual({});
    expect(() => connectionOptions({ "secret-file": join(dir, "none") }, {})).toThrow("Cannot read");
  });
});

describe("a write condition", () => {
  it("is a revision or absence, never both", () => {
    expect(writeCondition({})).toEqual({});
    expect(writeCondition({ "if-absent": true })).toEqual({ ifAbsent: true });
    expect(writeCondition({ "if-revision": "7" })).toEqual({ ifRevision: 7 });
    expect(() => writeCondition({ "if-absent": true, "if-revision": "7" })).toThrow(
      "cannot be used with --if-revision",
    );
    expect(() => writeCondition({ "if-revision": "0" })).toThrow("--if-revision must be an integer from 1");
  });
});

describe("a local cluster's options", () => {
  it("have defaults", () => {
    expect(clusterOptions({ "data-dir": "/d" })).toEqual({
      nodes: undefined,
      basePort: 7101,
      dataDir: "/d",
      json: false,
      logLevel: "warn",
    });
  });

  it.each(["0", "2", "4", "7", "x"])("refuse %s nodes", (nodes) => {
    expect(() => clusterOptions({ nodes })).toThrow(`--nodes must be one of 1, 3, 5, but is "${nodes}"`);
  });

  it("reject conflicting and out-of-range values", () => {
    expect(() => clusterOptions({ ephemeral: true, "data-dir": "d" })).toThrow(
      "cannot be used with --data-dir",
    );
    expect(() => clusterOptions({ "base-port": "65535" })).toThrow(
      "--base-port must be an integer from 1 to 65531",
    );
  });

  it("produce the command line of each node", () => {
    const [a, b] = nodeSpecs({ count: 3, members: [] }, 7101, "/data", "warn");
    expect(a?.endpoint).toBe("ws://127.0.0.1:7101");
    expect(b?.args.join(" ")).toBe(
      "node --id b --listen ws://127.0.0.1:7102 " +
        "--peers a=ws://127.0.0.1:7101,b=ws://127.0.0.1:7102,c=ws://127.0.0.1:7103 " +
        "--data-dir /data/b --no-autopilot --log-level warn",
    );
    const [joining] = nodeSpecs({ count: 3, members: ["b"] }, 7101, "/data", "warn");
    expect(joining?.args.join(" ")).toContain("--listen ws://127.0.0.1:7101 --seeds ws://127.0.0.1:7102 ");
  });
});
