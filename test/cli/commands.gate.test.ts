/** Tests the output and exit codes of one-shot commands against a real node. */
import { execFile, spawn } from "node:child_process";
import { open, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { connect } from "@quorate/client";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type NodeProcess, quorateCommand } from "../harness/real/nodeProcess.ts";
import { RealCluster } from "../harness/real/realCluster.ts";
import { authority, certificate, key } from "../transport/certificates.ts";

interface Result {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

let realCluster: RealCluster;
let directory: string;
let endpoint: string;
let node: NodeProcess;

beforeAll(async () => {
  realCluster = await RealCluster.start({ size: 1, moreArguments: ["--small-revisions"] });
  directory = realCluster.directory;
  node = realCluster.node("a");
  endpoint = node.spec.listen;
});

afterAll(() => realCluster.dispose());

interface RunOptions {
  readonly input?: Uint8Array | string;
  readonly environment?: Readonly<Record<string, string>>;
}

/** Runs the command until it exits. The test timeout catches a hang. */
function run(args: readonly string[], { input, environment }: RunOptions = {}): Promise<Result> {
  return new Promise((resolve) => {
    const env = { ...process.env, ...environment };
    const done = (error: unknown, stdout: Buffer, stderr: Buffer): void => {
      const code = error === null ? 0 : Number((error as { code: number }).code);
      resolve({ code, stdout: stdout.toString("latin1"), stderr: stderr.toString() });
    };
    const child = execFile(process.execPath, [quorateCommand, ...args], { env, encoding: "buffer" }, done);
    child.stdin?.end(input);
  });
}

/** Runs the command with the node's endpoint in the environment. */
function quorate(...args: readonly string[]): Promise<Result> {
  return run(args, { environment: { QUORATE_ENDPOINTS: endpoint } });
}

describe("the basic commands", () => {
  it("put, get, list and delete keys, with the right exit codes", async () => {
    const put = await quorate("put", "greeting", "hello", "--timeout", "20s");
    expect(put).toEqual({ code: 0, stdout: "1\n", stderr: "" });
    expect(await quorate("get", "greeting")).toEqual({ code: 0, stdout: "hello", stderr: "" });
    expect((await quorate("put", "greeting", "x", "--if-absent")).code).toBe(4);
    expect((await quorate("put", "greeting", "x", "--if-revision", "7")).code).toBe(4);
    const again = await quorate("put", "greeting", "again", "--if-revision", "1", "--json");
    expect(JSON.parse(again.stdout)).toEqual({ revision: 2 });
    expect((await quorate("list", "gre")).stdout).toBe('greeting\t"again"\n');
    const list = await quorate("list", "--json");
    const entry = {
      key: "greeting",
      value: "again",
      format: "text",
      createRevision: 1,
      modRevision: 2,
      version: 2,
    };
    expect(JSON.parse(list.stdout)).toEqual({ entries: [entry], cursor: null, revision: 2 });
    expect((await quorate("delete", "greeting", "--if-revision", "1")).code).toBe(4);
    expect((await quorate("delete", "greeting")).code).toBe(0);
    const gone = await quorate("get", "greeting");
    expect(gone).toEqual({ code: 5, stdout: "", stderr: 'quorate: Key "greeting" not found.\n' });
    expect((await quorate("delete", "jobs/")).stderr).toContain("use --prefix PREFIX");
    expect((await quorate("delete", "greeting")).code).toBe(5);
  });

  it("round-trip binary data from stdin to stdout", async () => {
    const bytes = Buffer.from(Array.from({ length: 256 }, (_, value) => value));
    const args = ["put", "raw", "-", "--endpoints", endpoint];
    expect((await run(args, { input: bytes })).code).toBe(0);
    const { stdout } = await quorate("get", "raw");
    expect(Buffer.from(stdout, "latin1").equals(bytes)).toBe(true);
    const tooLong = await run(args, { input: Buffer.alloc(1536 * 1024 + 1) });
    expect(tooLong).toMatchObject({ code: 2, stderr: expect.stringContaining("1.5 MiB") });
  });

  it("delete a prefix of thousands of keys", async () => {
    await using cluster = connect({ endpoints: [endpoint], requestTimeoutMs: 60_000 });
    for (let batch = 0; batch < 20; batch += 1) {
      await Promise.all(Array.from({ length: 128 }, (_, n) => cluster.kv.put(`many/${batch}/${n}`, "v")));
    }
    await cluster.kv.put("many", "v");
    for (const deleted of [2_560, 0]) {
      const { code, stdout } = await quorate("delete", "--prefix", "many/", "--json");
      expect([code, JSON.parse(stdout).deleted]).toEqual([0, deleted]);
    }
  });

  it("paginate lists", async () => {
    for (const key of ["p/1", "p/2", "p/3"]) await quorate("put", key, "v");
    const first = await quorate("list", "p/", "--limit", "2", "--keys-only");
    expect(first.stdout).toBe("p/1\np/2\n");
    const cursor = /--cursor (\S+)/.exec(first.stderr)?.[1] ?? "";
    expect((await quorate("list", "p/", "--limit", "2", "--keys-only", "--cursor", cursor)).stdout).toBe(
      "p/3\n",
    );
  });

  it("show the status as the documented object", async () => {
    const { code, stdout } = await quorate("status", "--json");
    expect(code).toBe(0);
    const status = JSON.parse(stdout) as Record<string, unknown>;
    expect(Object.keys(status)).toEqual([
      "clusterId",
      "leader",
      "raftTerm",
      "revision",
      "version",
      "nodes",
      "alarms",
    ]);
    expect(status.nodes).toEqual([
      {
        id: "a",
        pid: node.pid,
        role: "leader",
        raftTerm: status.raftTerm,
        commitIndex: expect.any(Number),
        appliedIndex: expect.any(Number),
        endpoint,
        ready: true,
        clusterId: status.clusterId,
        warnings: [],
        release: expect.stringMatching(/^\d+\.\d+\.\d+/),
        supportedVersion: expect.any(Number),
        machines: [],
        standing: "voter",
      },
    ]);
  });

  it("report an error if their output cannot be written", async () => {
    const readOnly = await open(process.execPath, "r");
    try {
      const child = spawn(process.execPath, [quorateCommand, "--version"], {
        stdio: ["ignore", readOnly.fd, "pipe"],
      });
      let output = "";
      child.stderr?.setEncoding("utf8").on("data", (text: string) => {
        output += text;
      });
      const code = await new Promise((resolve) => child.once("close", resolve));
      expect(code).toBe(1);
      expect(output).toMatch(
        /^quorate: Cannot write the output \(.*\)\. The command may have taken effect\.\n$/,
      );
    } finally {
      await readOnly.close();
    }
  });

  it("inspect a directory that is in use without modifying it", async () => {
    const before = await readFile(join(directory, "a", "identity.json"));
    const { code, stdout } = await quorate("doctor", directory);
    expect(stdout).toContain("as a member");
    expect(code).toBe(0);
    expect(await readFile(join(directory, "a", "identity.json"))).toEqual(before);
    expect((await quorate("doctor", join(directory, "none"))).code).toBe(2);
  });
});

it("health fails for a node that is not ready, although the cluster answers through it", async () => {
  // The running node does not list this node, and therefore never admits it.
  const outsider = await realCluster.extraNode("x");
  const { listen } = outsider.spec;
  outsider.start({ peers: { a: endpoint, x: listen } });
  try {
    expect((await run(["member", "list", "--endpoints", listen, "--timeout", "1m"])).code).toBe(0);
    expect((await run(["health", "--endpoints", listen, "--timeout", "1s"])).code).toBe(3);
    expect((await quorate("health")).code).toBe(0);
  } finally {
    await outsider.kill();
  }
});

describe("an unreachable node", () => {
  it("makes put, get, status and health time out with exit code 3", async () => {
    node.signal("SIGSTOP");
    try {
      for (const args of [["put", "k", "v"], ["get", "k"], ["status"], ["health"]]) {
        const result = await quorate(...args, "--timeout", "500ms");
        expect(result.code).toBe(3);
        expect(result.stderr).toContain(endpoint);
      }
    } finally {
      node.signal("SIGCONT");
    }
  });

  it("is named in the error, with a remedy", async () => {
    const nowhere = `ws://127.0.0.1:${await freePortBlock(1)}`;
    const result = await run(["status", "--endpoints", nowhere, "--timeout", "300ms"]);
    expect(result.code).toBe(3);
    expect(result.stderr).toContain(`Cannot reach any node at ${nowhere}. Check that the cluster is running`);
    const put = await run(["put", "k", "v", "--endpoints", nowhere, "--timeout", "300ms", "--json"]);
    expect(put.code).toBe(3);
    expect(JSON.parse(put.stderr)).toMatchObject({ error: { code: "TIMED_OUT", outcome: "none" } });
    const { message } = (JSON.parse(put.stderr) as { error: { message: string } }).error;
    expect(message).toContain(`Endpoints: ${nowhere}: could not be reached: connect ECONNREFUSED`);
    const secured = endpoint.replace("ws:", "wss:");
    const mistaken = await run(["get", "k", "--endpoints", secured, "--timeout", "300ms"]);
    expect(mistaken.stderr.trimEnd().split("\n")).toEqual([
      expect.stringMatching(/^quorate: Timed out .*EPROTO/),
    ]);
    const status = await run(["--json", "status", "--endpoints", nowhere, "--timeout", "300ms"]);
    expect(status.code).toBe(3);
    expect(JSON.parse(status.stderr)).toMatchObject({
      error: { message: expect.stringMatching(/^Cannot reach any node/) },
    });
  });
});

describe("node security", () => {
  it("requires TLS or a long secret on a non-loopback address", async () => {
    const port = await freePortBlock(1);
    const args = [
      "node",
      "--id",
      "z",
      "--listen",
      `ws://0.0.0.0:${port}`,
      "--peers",
      `z=ws://127.0.0.1:${port}`,
    ];
    const open = await run([...args, "--data-dir", join(directory, "z")]);
    expect(open).toMatchObject({ code: 2, stderr: expect.stringMatching(/TLS|secret/) });
    const options = { environment: { QUORATE_SECRET: "short" } };
    expect((await run([...args, "--data-dir", join(directory, "z")], options)).code).toBe(2);
  });

  it("admits only clients that have both the CA and the secret", async () => {
    const file = async (name: string, content: string): Promise<string> => {
      await writeFile(join(directory, name), content);
      return join(directory, name);
    };
    const ca = await file("ca.pem", authority);
    const secret = await file("secret", "correct horse battery staple\n");
    const tls = ["--tls-cert", await file("node.pem", certificate), "--tls-key", await file("node.key", key)];
    const moreArguments = [...tls, "--tls-ca", ca, "--secret-file", secret];
    const secure = await realCluster.extraNode("s", { moreArguments });
    const listen = secure.spec.listen.replace("ws:", "wss:");
    secure.start({ listen, peers: { s: listen } });
    try {
      const args = ["put", "k", "v", "--endpoints", listen];
      const known = await run([...args, "--timeout", "20s", "--tls-ca", ca, "--secret-file", secret]);
      expect(known).toEqual({ code: 0, stdout: expect.stringMatching(/^\d{11,12}01\n$/), stderr: "" });
      const noSecret = await run([...args, "--timeout", "1s", "--tls-ca", ca]);
      expect(noSecret.code).not.toBe(0);
      const noAuthority = await run([...args, "--timeout", "1s", "--secret-file", secret]);
      expect(noAuthority.code).not.toBe(0);
    } finally {
      await secure.kill();
    }
  });
});

describe("another user's text", () => {
  const text = "a\u001b]0;title\u0007\u009b\u202e\n\tb";
  const shown = "a\\u001b]0;title\\u0007\\u009b\\u202e";

  it("is escaped on a terminal and in errors, and exact in a pipe", async () => {
    await quorate("put", "untrusted", text);
    const NODE_OPTIONS = "--import=data:text/javascript,process.stdout.isTTY=true";
    const environment = { QUORATE_ENDPOINTS: endpoint, NODE_OPTIONS };
    expect((await run(["get", "untrusted"], { environment })).stdout).toBe(`${shown}\n\tb\n`);
    const { stdout } = await run(["get", "untrusted", "--json"], { environment });
    expect(stdout).toContain(shown);
    expect(JSON.parse(stdout).value).toBe(text);
    expect((await quorate("get", "untrusted")).stdout).toBe(Buffer.from(text).toString("latin1"));
    await quorate("put", "marked\u200f", "1");
    const { stdout: key } = await quorate("list", "marked", "--keys-only");
    expect(Buffer.from(key, "latin1").toString()).toBe("marked\u200f\n");
    expect((await quorate("get", text, "--json")).stderr).toMatch(/^[ -~]+\n$/);
  });

  it("is quoted in the commands that restore and rebuild suggest", async () => {
    const file = join(directory, "quoted.backup");
    const dataDir = join(directory, "my $data");
    await quorate("snapshot", "save", file);
    const listen = "ws://[::1]:7101";
    const restored = await run([
      "snapshot",
      "restore",
      file,
      "--data-dir",
      dataDir,
      "--id",
      "a",
      "--listen",
      listen,
    ]);
    expect(restored.stdout).toContain(`--listen '${listen}' --data-dir '${dataDir}'\n`);
    expect((await run(["rebuild", dataDir])).stderr).toContain(`quorate rebuild '${dataDir}' --confirm a`);
  });
});
