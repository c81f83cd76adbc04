import type { ClusterStatus, KeyValue } from "@quorate/client";
import { join } from "@quorate/node";
import { describe, expect, it, vi } from "vitest";
import { nodeTable } from "../../packages/cli/src/cluster/reporters.ts";
import { pageAsJson, pairAsJson, pairAsLine, parseDescription } from "../../packages/cli/src/commands/kv.ts";
import { statusAsJson, statusLines } from "../../packages/cli/src/commands/status.ts";
import { textTable } from "../../packages/cli/src/textTable.ts";
import { commandGroup } from "../harness/cliCommands.ts";

const runQueue = commandGroup("queue");

function pairOf(key: string, value: unknown, format: KeyValue["format"], bytes: Uint8Array): KeyValue {
  const keyBytes = Buffer.from(key);
  return {
    key,
    keyBytes,
    value,
    format,
    bytes,
    createRevision: 3,
    modRevision: 7,
    version: 2,
    session: null,
  };
}

it("adds the exact bytes of a key that is not valid UTF-8", () => {
  const pair = { ...pairOf("\ufffd", "", "text", Buffer.of()), keyBytes: Buffer.of(0xff) };
  expect(pairAsJson(pair)).toMatchObject({ keyBase64: "/w==" });
});

it("rejects an integer in a transaction that JSON.parse would round", () => {
  const parse = (value: string) => () => parseDescription(`{"then":[{"put":"k","value":${value}}]}`);
  expect(parse("-9007199254740993")).toThrow("would read as 9007199254740992");
  expect(parse('["\\"9007199254740993", 0.10, 1e3, 9007199254740991]')).not.toThrow();
});

const text = pairOf("greeting", "hello", "text", Buffer.from("hello"));
const json = pairOf("job", { state: "new" }, "json", Buffer.from('{"state":"new"}'));
const raw = pairOf("raw", Buffer.from([0xff, 0]), "bytes", Buffer.from([0xff, 0]));

describe("key-value output", () => {
  it("includes revisions in JSON and encodes bytes as base64", () => {
    const details = { createRevision: 3, modRevision: 7, version: 2 };
    expect(pairAsJson(text)).toEqual({ key: "greeting", value: "hello", format: "text", ...details });
    expect(pairAsJson(json)).toEqual({ key: "job", value: { state: "new" }, format: "json", ...details });
    expect(pairAsJson(raw)).toEqual({ key: "raw", value: "/wA=", format: "bytes", ...details });
  });

  it("escapes control characters to stay on one line", () => {
    expect(pairAsLine(text, false)).toBe('greeting\t"hello"');
    expect(pairAsLine(json, false)).toBe('job\t{"state":"new"}');
    expect(pairAsLine(raw, false)).toBe('raw\tb"\\xff\\x00"');
    expect(pairAsLine(text, true)).toBe("greeting");
    const lines = pairOf("a\tb", "1\n2\u009b", "text", Buffer.from("1\n2\u009b"));
    expect(pairAsLine(lines, false)).toBe('a\\tb\t"1\\n2\\u009b"');
  });

  it("includes a page's cursor and revision, and omits values with --keys-only", () => {
    expect(pageAsJson({ entries: [text], cursor: undefined, more: false, revision: 9 }, true)).toEqual({
      entries: [{ key: "greeting", createRevision: 3, modRevision: 7, version: 2 }],
      cursor: null,
      revision: 9,
    });
  });
});

const status: ClusterStatus = {
  clusterId: "c1",
  leader: "a",
  raftTerm: 4,
  revision: 12,
  version: 1,
  nodes: [
    {
      id: "a",
      pid: 10,
      clusterId: "c1",
      standing: "voter",
      role: "leader",
      raftTerm: 4,
      commitIndex: 15,
      appliedIndex: 15,
      release: "1.2.3",
      supportedVersion: 2,
      endpoint: "ws://127.0.0.1:7101",
      notReadyReason: null,
      machines: [],
      warnings: [],
    },
    {
      id: "b",
      pid: null,
      clusterId: null,
      standing: null,
      role: "unreachable",
      raftTerm: null,
      commitIndex: null,
      appliedIndex: null,
      release: null,
      supportedVersion: null,
      endpoint: "ws://127.0.0.1:7102",
      notReadyReason: "This node does not respond.",
      machines: [],
      warnings: [{ code: "NODE_UNREACHABLE", message: "It does not answer." }],
    },
  ],
};

describe("status", () => {
  it("is exactly the documented object", () => {
    const [a, b] = status.nodes.map(({ notReadyReason, ...fields }) => ({
      ...fields,
      ready: notReadyReason === null,
    }));
    expect(statusAsJson(status)).toEqual({
      clusterId: "c1",
      leader: "a",
      raftTerm: 4,
      revision: 12,
      version: 1,
      nodes: [a, b],
    });
    const keys = [
      "id",
      "pid",
      "role",
      "raftTerm",
      "commitIndex",
      "appliedIndex",
      "endpoint",
      "ready",
      "clusterId",
      "warnings",
      "release",
      "supportedVersion",
      "machines",
      "standing",
    ];
    expect(Object.keys((statusAsJson(status) as ClusterStatus).nodes[0] ?? {})).toEqual(keys);
  });

  it("prints a table followed by warnings", () => {
    expect(statusLines(status)).toEqual([
      "cluster c1, leader a, Raft term 4, revision 12, version 1",
      "",
      "NODE  ROLE         STANDING  READY  TERM  COMMIT  APPLIED  PID  RELEASE  SUPPORTS  ENDPOINT",
      "a     leader       voter     yes    4     15      15       10   1.2.3    2         ws://127.0.0.1:7101",
      "b     unreachable  -         no     -     -       -        -    -        -         ws://127.0.0.1:7102",
      "",
      "b: NODE_UNREACHABLE: It does not answer.",
    ]);
  });

  it("says why a node that responds is not ready", () => {
    const nodes = status.nodes.slice(0, 1).map((node) => ({ ...node, notReadyReason: "It has no leader." }));
    expect(statusLines({ ...status, version: 2, nodes }).at(-1)).toBe("a: NODE_NOT_READY: It has no leader.");
  });

  it("has a warning but no row for an endpoint that belongs to no member", () => {
    const nodes = status.nodes.map((node) => (node.id === "b" ? { ...node, id: null } : node));
    expect(statusLines({ ...status, version: 2, nodes }).slice(4)).toEqual([
      "",
      "ws://127.0.0.1:7102: NODE_UNREACHABLE: It does not answer.",
    ]);
  });

  it("names the command that raises the version, once every member supports a newer one", () => {
    const lastLine = (version: number | null, ...supported: (number | null)[]): string | undefined => {
      const nodes = supported.map((supportedVersion) => ({ ...status.nodes[0]!, supportedVersion }));
      return statusLines({ ...status, version, nodes }).at(-1);
    };
    expect(lastLine(1, 2, 2)).toBe(
      "All members support cluster version 2. Once you no longer need to roll back, run quorate upgrade.",
    );
    for (const line of [
      lastLine(2, 2, 2),
      lastLine(1, 2, 1),
      lastLine(1, 2, null),
      lastLine(null, 2),
      lastLine(1),
    ]) {
      expect(line).not.toContain("upgrade");
    }
  });
});

describe("a table", () => {
  it("never exceeds the maximum width", () => {
    const lines = textTable(["NAME", "VALUE"], [["a", "0123456789"]], 10);
    expect(lines).toEqual(["NAME  VALU", "a     0123"]);
    const view = {
      id: "a",
      pid: 1,
      endpoint: "ws://127.0.0.1:7101",
      role: "leader",
      raftTerm: 1,
      commitIndex: 2,
      appliedIndex: 2,
      lag: 0,
    } as const;
    for (const line of nodeTable([view], 20)) expect(line.length).toBeLessThan(20);
  });
});

it("a table escapes control characters, because other users choose lease names and holders", () => {
  expect(textTable(["NAME"], [["\u001b[2J\n\u009b"]])).toEqual(["NAME", "\\u001b[2J\\n\\u009b"]);
});

it("prints a message that is due after the last valid Date", async () => {
  await using cluster = await join({
    id: "a",
    memory: true,
    listen: "ws://127.0.0.1:0",
    isolation: "inline",
  });
  const endpoints = cluster.node.address;
  await cluster.queue("q").send(1, { atMs: 9e15 });
  using write = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  await runQueue(["send", "q", "later"], { endpoints, at: "2999-06-15T03:00Z" });
  await runQueue(["peek", "q", "delayed"], { endpoints });
  const printed = write.mock.calls.join();
  expect(printed).toMatch(/\d{16} ms/);
  expect(printed).toContain("2999-06-15T");
});
