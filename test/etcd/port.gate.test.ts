/** Credentials, limits and malformed input on a real etcd port. */

import { once } from "node:events";
import { type ClientHttp2Session, type ClientHttp2Stream, connect as connectHttp2 } from "node:http2";
import { request } from "node:https";
import { connect, Socket } from "node:net";
import { buffer, text as textOf } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import { credentials } from "@grpc/grpc-js";
import { silentLogger } from "@quorate/base";
import { connect as connectNative } from "@quorate/client";
import type { ServerLimits } from "@quorate/kv";
import { type JoinOptions, join } from "@quorate/node";
import type { AssembledNode } from "@quorate/node/internal";
import { notReadyText } from "@quorate/protocol";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import {
  issueAuthority,
  issueCertificate,
  type Subject,
} from "../../packages/cli/src/commands/cert/issue.ts";
import { PacedSocket, Pacer } from "../../packages/etcd/src/server/pacing.ts";
import { joinInline } from "../harness/internals.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { base64, RawClient, type Reply } from "./client.ts";

const etcd = { listen: "http://127.0.0.1:0" };
const key = base64("app/k");
const eventually = (check: () => unknown): Promise<unknown> =>
  vi.waitFor(check, { interval: 5, timeout: 30_000 });

async function start(options: Partial<JoinOptions> = {}, limits: Partial<ServerLimits> = {}) {
  const node = await joinInline({ id: "a", etcd, requestTimeoutMs: 30_000, ...options });
  Object.defineProperties(node.server.limits, Object.getOwnPropertyDescriptors(limits));
  const client = new RawClient(node.node.etcdUrl as string);
  onTestFinished(() => node.close().then(() => client[Symbol.dispose]()));
  await node.roles.add("app", { write: ["app/"] });
  // Until the node has published its URL, it makes reads that a test would mistake for its own.
  await eventually(() => expect(node.host.store.etcdUrls.size).toBe(1));
  return { node, client, url: client.url };
}

/** Makes every linearizable read wait for `released`. */
function delayReads({ raft }: AssembledNode, released: Promise<unknown>) {
  const readIndex = raft.readIndex.bind(raft);
  return vi.spyOn(raft, "readIndex").mockImplementation(() => released.then(() => readIndex()));
}

/** Fills the node's shared limits up to `room`. */
function leaveRoom(
  { server }: AssembledNode,
  room: { etcdCalls: number; etcdBytes?: number; watches?: number },
): void {
  const { maxEtcdCalls, maxEtcdBytes, maxWatches } = server.limits;
  const account = server.access.accounts.node;
  account.add("etcdCalls", maxEtcdCalls - room.etcdCalls);
  account.add("etcdBytes", maxEtcdBytes - (room.etcdBytes ?? maxEtcdBytes));
  account.add("watches", maxWatches - (room.watches ?? maxWatches));
}

function sessionOf(url: string): ClientHttp2Session {
  const session = connectHttp2(url).on("error", () => {});
  onTestFinished(() => session.destroy());
  return session;
}

/** Opens a gRPC call whose responses are not read. */
function rawCall(to: string | ClientHttp2Session, method: string, headers: object = {}): ClientHttp2Stream {
  return (typeof to === "string" ? sessionOf(to) : to)
    .request({
      ":method": "POST",
      ":path": `/etcdserverpb.${method}`,
      "content-type": "application/grpc",
      ...headers,
    })
    .on("error", () => {});
}

/** Resolves with the gRPC status once the stream has closed. */
async function statusOf(call: ClientHttp2Stream): Promise<number> {
  const headers: Record<string, string> = {};
  for (const event of ["response", "trailers"]) call.on(event, (each) => Object.assign(headers, each));
  await once(call.resume(), "close");
  return Number(headers["grpc-status"]);
}

const hex = (text: string): Buffer => Buffer.from(text, "hex");
/** One gRPC message with the request { key: "k" }. */
const keyRequest = hex("00000000030a016b");

describe.each(["grpc", "json"] as const)("over %s", (protocol) => {
  it("a token gives the permissions of its user until it is revoked", async () => {
    const { node, client } = await start({ secret: "sixteen characters" });
    const password = await node.users.add("ann", { roles: ["app"] });
    const call = (method: string, body: object = {}) => client.call(method, body, protocol);
    for (const method of ["Range", "Put", "Status", "LeaseGrant", "AuthStatus"]) {
      expect((await call(method, { key })).message).toBe("etcdserver: user name is empty");
    }
    expect((await call("MemberList")).members).toEqual([{ clientURLs: [client.url] }]);
    expect((await call("Authenticate", { name: "bob", password })).message).toContain(
      "authentication failed",
    );
    expect((await call("Authenticate", { name: "ann", password: "x".repeat(9_000) })).message).toContain(
      "too large",
    );
    client.token = "sixteen characters";
    await call("LeaseGrant", { ID: 1, TTL: 600 });
    client.token = (await call("Authenticate", { name: "ann", password })).token as string;
    expect(await call("AuthStatus")).toMatchObject({ enabled: true, authRevision: "1" });
    const other = { key: base64("other") };
    const denied = Object.entries({
      Range: [other, { key, range_end: base64("\0"), serializable: true }],
      Put: [other, { key, lease: 1 }],
      DeleteRange: [other],
      Txn: [{ compare: [other] }, { failure: [{ request_txn: { success: [{ request_range: other }] } }] }],
      Compact: [{ revision: 1 }, {}],
      LeaseRevoke: [{ ID: 1 }],
      LeaseTimeToLive: [{ ID: 1, keys: true }],
      LeaseLeases: [{}],
      MoveLeader: [{}],
      Defragment: [{}],
    });
    for (const [method, bodies] of denied) {
      for (const body of bodies) {
        expect(await call(method, body), method).toMatchObject({
          code: 7,
          message: "etcdserver: permission denied",
        });
      }
    }
    const seen: Reply[] = [];
    const watch = client.stream("Watch", (reply) => seen.push(reply), protocol);
    watch.send({ create_request: other });
    await eventually(() => expect(seen).toMatchObject([{ canceled: true }]));
    watch.send({ create_request: { key, start_revision: 1 } });
    await call("Put", { key, lease: (await call("LeaseGrant", { TTL: 600 })).ID });
    await eventually(() => expect(seen.at(-1)?.events).toHaveLength(1));
    await node.users.revokeToken("ann", "all");
    await node.kv.put("app/k", "hidden");
    await eventually(() => expect(seen[3]?.code).toBe(14));
    expect(await call("Range", { key })).toMatchObject({
      code: 16,
      message: "etcdserver: invalid auth token",
    });
  });

  it("a node without credentials reports that authentication is enabled once it has a user", async () => {
    const { node, client } = await start();
    expect(await client.call("AuthStatus", {}, protocol)).not.toHaveProperty("enabled");
    await node.users.add("ann", { roles: ["app"] });
    expect(await client.call("AuthStatus", {}, protocol)).toMatchObject({ enabled: true });
  });

  it("malformed, oversized and unknown requests get an error", async () => {
    const { client } = await start();
    const code = async (method: string, body: object) => (await client.call(method, body, protocol)).code;
    for (const text of ['{"key":1234}', '{"key":"a!=="}', '{"key":', "[]", '{"lease":1.5}']) {
      expect(await code("Put", Buffer.from(text)), text).toBe(protocol === "grpc" ? 13 : 3);
    }
    const many = protocol === "grpc" ? "\x12\0".repeat(500_000) : `{"success":[${"{},".repeat(500_000)}{}]}`;
    expect(await code("Txn", Buffer.from(many))).toBe(3);
    expect(await code("Put", { key, value: "A".repeat(3_200_000) })).toBe(protocol === "grpc" ? 8 : 3);
    expect(await code("Put", { key: "A".repeat(8_000) })).toBe(3);
    expect(await code("UserList", {})).toBe(12);
    expect((await client.call("UserList", {}, "grpc")).message).toContain("quorate user");
    expect(await code("Put", { key })).toBeUndefined();
  });
});

it("a client certificate identifies its user, and a plaintext port does not bypass mutual TLS", async () => {
  const authority = await issueAuthority(1);
  const foreign = await issueAuthority(1);
  const tls = {
    ca: authority.cert,
    ...(await issueCertificate(authority, { kind: "node", name: "a", hosts: ["localhost"] }, 1)),
  };
  const { node, url } = await start({ tls, etcd: { listen: "https://localhost:0" } });
  await node.users.add("ann", { roles: ["app"] });
  for (const [issuer, name, codes, status] of [
    [authority, "ann", [undefined, 7], 200],
    [authority, "bob", [7, 7], 403],
    [foreign, "ann", [3, 3], 400],
  ] as const) {
    const pair = await issueCertificate(issuer, { kind: "client", name }, 1);
    using client = new RawClient(
      url,
      credentials.createSsl(Buffer.from(tls.ca), Buffer.from(pair.key), Buffer.from(pair.cert)),
    );
    expect([
      (await client.call("Put", { key })).code,
      (await client.call("Put", { key: "AA==" })).code,
    ]).toEqual(codes);
    const both = { ca: tls.ca, ...pair, ALPNProtocols: ["http/1.1", "h2"] };
    const socket = connectTls({ ...both, host: "localhost", port: Number(new URL(url).port) });
    await once(socket, "secureConnect");
    expect(socket.alpnProtocol).toBe("h2");
    socket.destroy();
    const options = { ...both, method: "POST", ALPNProtocols: ["http/1.1"] };
    const [response] = await once(
      request(`${url}/v3/kv/range`, options).end(JSON.stringify({ key })),
      "response",
    );
    expect(response.resume().statusCode).toBe(status);
  }
  expect((await (await start({ tls })).client.call("Put", { key })).code).toBe(3);
});

it("a user who is added again needs a new certificate on both ports, which works at once", async () => {
  const authority = await issueAuthority(1);
  const issue = async (subject: Subject) => ({
    ca: authority.cert,
    ...(await issueCertificate(authority, subject, 1)),
  });
  const { node, url } = await start({
    tls: await issue({ kind: "node", name: "a", hosts: ["localhost"] }),
    listen: "wss://localhost:0",
    memory: true,
    etcd: { listen: "https://localhost:0" },
  });
  const write = async (tls: Awaited<ReturnType<typeof issue>>): Promise<unknown[]> => {
    using client = new RawClient(
      url,
      credentials.createSsl(Buffer.from(tls.ca), Buffer.from(tls.key), Buffer.from(tls.cert)),
    );
    await using native = connectNative({ endpoints: [node.node.address], tls });
    const result = await native.kv.put("app/k", 1).then(() => "written", String);
    return [result, (await client.call("Put", { key })).code];
  };
  const old = await issue({ kind: "client", name: "ann" });
  await node.users.add("ann", { roles: ["app"] });
  expect(await write(old)).toEqual(["written", undefined]);
  await node.users.remove("ann");
  await node.users.add("ann", { roles: ["app"] });
  expect(await write(await issue({ kind: "client", name: "ann" }))).toEqual(["written", undefined]);
  expect(await write(old)).toEqual([expect.stringContaining("a user who was removed at"), 7]);
});

it("a full store refuses writes and lists an alarm, and an oversized range fails instead of being cut", async () => {
  const { node, client } = await start({}, { maxUnsentBytes: 1_500_000 });
  await node.setLimits({ quotaBytes: 2_100_000 });
  for (const name of ["a", "b"]) await node.kv.put(name, new Uint8Array(1_000_000));
  expect(await client.call("Put", { key, value: "A".repeat(400_000) })).toEqual({
    code: 8,
    message: "etcdserver: mvcc: database space exceeded",
  });
  expect((await client.call("Alarm", {}, "json")).alarms).toMatchObject([{ alarm: "NOSPACE" }]);
  expect((await client.call("Range", { key: "AA==", range_end: "AA==" })).code).toBe(8);
});

it("a watch that is not read holds little memory, and catches up later", async () => {
  const { node, url } = await start();
  // One frame with the request { create_request: { key: "k" } }.
  const call = rawCall(url, "Watch/Watch").end(Buffer.from("00000000050a030a016b", "hex"));
  await once(call, "response");
  for (let count = 0; count < 40; count += 1) await node.kv.put("k", new Uint8Array(100_000));
  expect(node.server.unsent.bytes).toBeGreaterThan(0);
  expect(node.server.unsent.bytes).toBeLessThan(500_000);
  let bytes = 0;
  call.on("data", (chunk) => {
    bytes += chunk.length;
  });
  await eventually(() => expect([bytes > 4_000_000, node.server.unsent.bytes]).toEqual([true, 0]));
});

it("incomplete requests count against the memory limit, and ended calls release their share", async () => {
  const { node, client, url } = await start();
  leaveRoom(node, { etcdBytes: 100_000, etcdCalls: 1, watches: 1 });
  const call = rawCall(url, "KV/Put");
  call.write(Buffer.concat([Buffer.from("0000100000", "hex"), Buffer.alloc(200_000)]));
  expect(await statusOf(call)).toBe(8);
  for (const protocol of ["grpc", "json", "grpc"] as const) {
    const seen: Reply[] = [];
    const watch = client.stream("Watch", (reply) => seen.push(reply), protocol);
    watch.send({ create_request: { key } });
    await eventually(() => expect([seen[0]?.created, seen[0]?.canceled]).toEqual([true, undefined]));
    expect((await client.call("Range", { key })).message).toBe("etcdserver: too many requests");
    watch.close();
    await eventually(async () =>
      expect((await client.call("Put", { key, value: "A".repeat(80_000) }, protocol)).code).toBeUndefined(),
    );
  }
});

it("garbage costs only its connection, and web pages are refused", async () => {
  const { client, url } = await start();
  const prefixes = [
    "",
    "P",
    "PRI",
    "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
    "POST /v3/watch HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n\r\n1\r\n{\r\n",
  ];
  for (const text of prefixes.flatMap((prefix) => [prefix, prefix + "\xff\0".repeat(50)])) {
    const socket = connect(Number(new URL(url).port), "127.0.0.1").on("error", () => {});
    await new Promise((resolve) => socket.on("close", resolve).resume().end(text));
  }
  expect((await client.call("Put", { key })).code).toBeUndefined();
  expect(await (await fetch(`${url}/health`)).json()).toEqual({ health: "true" });
  expect(
    (await fetch(`${url}/v3/kv/put`, { method: "POST", headers: { origin: "http://example.com" } })).status,
  ).toBe(403);
});

it("checks the framing and the headers of gRPC, and closes a stream that the client leaves open", async () => {
  const session = sessionOf((await start()).url);
  const printed = vi.spyOn(console, "error");
  onTestFinished(() => printed.mockRestore());
  for (const [body, headers, status] of [
    [keyRequest, { "grpc-timeout": "720H", "x!": "\xe9" }, 0],
    [keyRequest, { "grpc-encoding": "gzip" }, 12],
    [hex("00"), { "grpc-timeout": "1m" }, 4],
    [hex("01000000030a016b"), {}, 13],
    [hex("00ffffffff"), {}, 8],
  ] as const) {
    const call = rawCall(session, "KV/Put", headers);
    call.write(body);
    expect(await statusOf(call)).toBe(status);
  }
  expect(await statusOf(rawCall(session, "KV/Put").end(keyRequest.subarray(0, 6)))).toBe(2);
  expect(printed).not.toHaveBeenCalled();
});

it("answers health checks without a credential, and is live without a leader", async () => {
  const { node, url } = await start({ secret: "sixteen characters" });
  const check = () => rawCall(url, "", { ":path": "/grpc.health.v1.Health/Check" }).end(Buffer.alloc(5));
  expect(await buffer(check())).toEqual(hex("00000000020801"));
  const paths = ["health", "readyz", "health?serializable=true", "livez"];
  const statuses = () => Promise.all(paths.map(async (path) => (await fetch(`${url}/${path}`)).status));
  expect(await statuses()).toEqual([200, 200, 200, 200]);
  const leaderless = { ...node.raft.status(), notReadyReason: "noLeader" as const };
  using _ = vi.spyOn(node.raft, "status").mockReturnValue(leaderless);
  expect(await statuses()).toEqual([503, 503, 200, 200]);
  expect(await (await fetch(`${url}/health`)).json()).toEqual({
    health: "false",
    reason: notReadyText("noLeader"),
  });
  expect(await buffer(check())).toEqual(hex("00000000020802"));
});

it("spreads a burst of calls over many turns of the event loop", async () => {
  const { node, url } = await start();
  const session = sessionOf(url);
  await statusOf(rawCall(session, "KV/Range").end(keyRequest));
  const authenticate = node.server.access.authenticate.bind(node.server.access);
  const calls = { inTurn: 0, most: 0 };
  node.server.access.authenticate = (caller) => {
    if (calls.inTurn === 0) setImmediate(() => Object.assign(calls, { inTurn: 0 }));
    calls.most = Math.max(calls.most, ++calls.inTurn);
    // Gives each call a minimum cost, so that the result does not depend on the machine.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 0.1);
    return authenticate(caller);
  };
  await Promise.all(Array.from({ length: 400 }, () => statusOf(rawCall(session, "KV/Range").end())));
  expect(calls.most).toBeLessThan(250);
});

it("closes an idle connection only if its parser has stopped reading", async () => {
  const socket = new Socket();
  const paced = new PacedSocket(socket, new Pacer(), () => {});
  socket.emit("timeout");
  expect([socket.timeout, socket.destroyed]).toEqual([10_000, false]);
  socket.push("input");
  await eventually(() => expect(paced.readableLength).toBe(5));
  socket.emit("timeout");
  expect(socket.destroyed).toBe(true);
});

it("bounds pipelined requests and the size of a watch request", async () => {
  const { client, url } = await start();
  const socket = connect(Number(new URL(url).port), "127.0.0.1").on("error", () => {});
  socket.write("POST /v3/watch HTTP/1.1\r\nhost: localhost\r\n\r\n".repeat(40));
  await new Promise((resolve) => socket.on("close", resolve).resume());
  const create_request = { key: "A".repeat(40_000) };
  expect(
    await new Promise((resolve) => client.stream("Watch", resolve).send({ create_request })),
  ).toMatchObject({ code: 3 });
});

describe("anonymous callers", () => {
  const secret = "sixteen characters";

  it("lose their connection if their calls hold too much memory, unlike authenticated callers", async () => {
    const { url } = await start({ secret });
    const owned = sessionOf(url);
    const anonymous = sessionOf(url);
    const range = () => statusOf(rawCall(owned, "KV/Range", { token: secret }).end(keyRequest));
    await range();
    for (const session of [owned, anonymous]) {
      for (let count = 0; count < 400; count += 1) {
        rawCall(session, "Auth/Authenticate", { padding: "x".repeat(12_000) });
      }
    }
    await eventually(() => expect(anonymous.destroyed).toBe(true));
    expect(await range()).toBe(0);
  });

  it("can connect in a burst, and stay idle before their first call", async () => {
    const { url } = await start({ secret });
    const sessions = Array.from({ length: 300 }, () => sessionOf(url));
    await Promise.all(sessions.map((session) => once(session, "remoteSettings")));
    const ranges = sessions.map((each) =>
      statusOf(rawCall(each, "KV/Range", { token: secret }).end(keyRequest)),
    );
    expect(new Set(await Promise.all(ranges))).toEqual(new Set([0]));
  });

  it("do not count towards the bound on unsent responses, and can leave only a few unread", async () => {
    const { node, url } = await start({ secret });
    const session = sessionOf(url);
    await eventually(() => expect(node.server.unsent.bytes).toBe(0)); // The responses of the setup.
    await new Promise((resolve) => session.settings({ initialWindowSize: 0 }, resolve));
    await once(rawCall(session, "Cluster/MemberList").end(Buffer.alloc(5)), "response");
    expect(node.server.unsent.bytes).toBe(0);
    const versions = Array.from({ length: 40 }, () => session.request({ ":path": "/version" }));
    const results = await Promise.allSettled(versions.map((each) => once(each, "response")));
    expect(results.filter(({ status }) => status === "fulfilled")).toHaveLength(33);
    for (const each of versions) each.on("error", () => {});
  });

  it("cannot leave any number of calls waiting for the leader by sending unknown tokens", async () => {
    const { node, client, url } = await start({ secret });
    client.token = secret;
    await client.call("Range", { key });
    using _ = vi.spyOn(node.raft, "readIndex").mockReturnValue(new Promise(() => {}));
    node.server.access.authenticate = () => ({ kind: "refuse", code: "STARTING", reason: "" });
    const session = sessionOf(url);
    for (let count = 0; count < 256; count += 1) rawCall(session, "KV/Range", { token: "x" }).end();
    const [headers] = await once(rawCall(session, "KV/Range", { token: "x" }).end(), "response");
    expect(decodeURI(headers["grpc-message"])).toBe("etcdserver: no leader");
  });
});

describe("the account of a user", () => {
  async function startWithUser() {
    const { node, url, client } = await start({ secret: "sixteen characters" });
    const token = await node.users.add("ann", { roles: ["app"] });
    client.token = token;
    const guard = node.server.access.authenticate({ kind: "token", token });
    if ("code" in guard) throw new Error(guard.reason);
    const { account } = guard;
    const unread = sessionOf(url);
    await new Promise((resolve) => unread.settings({ initialWindowSize: 0 }, resolve));
    return { node, url, client, token, account, held: account.held, unread };
  }
  const ask = (session: ClientHttp2Session, headers: object, body?: string): Promise<ClientHttp2Stream> =>
    new Promise((resolve) => {
      const stream = session.request({ ...headers }).end(body);
      for (const event of ["error", "response"]) stream.on(event, () => resolve(stream));
    });
  const status = { ":method": "POST", ":path": "/v3/maintenance/status" };

  it.each(["grpc", "json"] as const)(
    "pays for the decoded form of a waiting %s request",
    async (protocol) => {
      const { node, client, held } = await startWithUser();
      await client.call("Range", { key });
      const released = new AbortController();
      using reads = delayReads(node, once(released.signal, "abort"));
      const reply = client.call("Txn", { success: Array(128).fill({ request_txn: {} }) }, protocol);
      await eventually(() => expect(held.etcdBytes).toBeGreaterThan(128 * 300));
      await eventually(() => expect(reads).toHaveBeenCalled());
      reads.mockRestore();
      released.abort();
      expect((await reply).code).toBeUndefined();
      await eventually(() => expect([held.etcdBytes, held.etcdCalls]).toEqual([0, 0]));
    },
  );

  it("pays for the last request of an idle stream", async () => {
    const { client, held } = await startWithUser();
    const create_request = { key: base64("app/".padEnd(4_000)) };
    await new Promise((resolve) => client.stream("Watch", resolve).send({ create_request }));
    expect(Math.floor(held.etcdBytes / 100)).toBe(40);
  });

  it("does not exceed its share with unread refusals, and only a few of them stay in memory", async () => {
    const { url, token, account, held, unread } = await startWithUser();
    account.add("etcdCalls", 4_090);
    const streams: ClientHttp2Stream[] = [];
    while (streams.length < 200) streams.push(await ask(unread, { ...status, authorization: token }, "{}"));
    expect(held.etcdCalls).toBe(4_096);
    await eventually(() => expect(streams.filter(({ closed }) => !closed)).toHaveLength(6 + 128));
    expect((await fetch(`${url}/livez`)).status).toBe(200);
    unread.destroy();
    await eventually(() => expect(held.etcdCalls).toBe(4_090));
  });

  it("pays for unread requests and their headers, even if they arrived before the first call", async () => {
    const { token, held, unread } = await startWithUser();
    await ask(unread, { ":path": "/version" });
    await ask(unread, { ...status, authorization: token }, "{}");
    await ask(unread, { ":path": "/version", padding: "x".repeat(9_000) });
    expect(held.etcdCalls).toBe(1 + 1 + 5);
    unread.destroy();
    await eventually(() => expect(held.etcdCalls).toBe(0));
  });

  it("pays for pipelined requests, and a refusal cannot wait behind them", async () => {
    const { url, token, held } = await startWithUser();
    const socket = connect(Number(new URL(url).port), "127.0.0.1").on("error", () => {});
    const watch = JSON.stringify({ create_request: { key } });
    const head = "HTTP/1.1\r\nhost: localhost\r\n";
    socket.resume().write(`POST /v3/watch ${head}authorization: ${token}\r\n`);
    socket.write(`content-length: ${watch.length}\r\n\r\n${watch}${`GET /version ${head}\r\n`.repeat(5)}`);
    await eventually(() => expect(held.etcdCalls).toBe(6));
    socket.write(`GET /version ${head}expect: more\r\n\r\n`);
    await eventually(() => expect([socket.destroyed, held.etcdCalls]).toEqual([true, 0]));
  });

  it.each([
    ["grpc", 50],
    ["json", 20],
  ] as const)("makes concurrent %s uploads wait instead of refusing them", async (protocol, count) => {
    const { node, client, held } = await startWithUser();
    // The calls stay unauthenticated until the node has caught up, which takes longer than their upload would.
    const caughtUp = new Promise((resolve) => setTimeout(resolve, 1_500));
    using _isBehind = vi.spyOn(node.raft, "hasCaughtUp", "get").mockReturnValue(false);
    using _reads = delayReads(node, caughtUp);
    const put = { key, value: base64("x".repeat(1_048_576)) };
    const replies = await Promise.all(Array.from({ length: count }, () => client.call("Put", put, protocol)));
    expect(replies.map(({ code }) => code)).toEqual(Array(count).fill(undefined));
    expect(held.etcdBytes).toBe(0);
  });

  it("gets the bytes of a refused upload back before the refusal is read", async () => {
    const { token, account, held, unread } = await startWithUser();
    const before = 16 * 1_048_576 - 10_000;
    account.add("etcdBytes", before);
    await ask(unread, { ...status, authorization: token }, " ".repeat(20_000));
    expect([held.etcdBytes, held.etcdCalls]).toEqual([before, 1]);
  });
});

it("closes the idle connections of a removed user, unless another user has authenticated on them", async () => {
  const { node, url } = await start({ secret: "sixteen characters" });
  const ann = await node.users.add("ann");
  const bob = await node.users.add("bob");
  const status = (session: ClientHttp2Session, token: string) =>
    statusOf(rawCall(session, "Maintenance/Status", { token }).end(Buffer.alloc(5)));
  const reused = sessionOf(url);
  const idle = sessionOf(url);
  expect([await status(reused, ann), await status(idle, ann)]).toEqual([0, 0]);
  await node.users.remove("ann");
  await status(reused, bob);
  await eventually(() => expect(idle.destroyed).toBe(true));
  expect(await status(reused, bob)).toBe(0);
});

it("serves the gateway and /metrics over HTTP/2 and HTTP/1.1", async () => {
  const { node, url } = await start({ secret: "sixteen characters" });
  const app = await node.users.add("ann", { roles: ["app"] });
  const monitor = await node.users.add("bob", { roles: ["monitor"] });
  const session = sessionOf(url);
  const overHttp2 = async (path: string, headers: object = {}, body?: string) => {
    const stream = session.request({ ":path": path, ":method": body ? "POST" : "GET", ...headers }).end(body);
    return `${(await once(stream, "response"))[0][":status"]} ${await textOf(stream)}`;
  };
  const overHttp1 = async (path: string, headers = {}, body: string | null = null) => {
    const response = await fetch(url + path, { method: body ? "POST" : "GET", headers, body });
    return `${response.status} ${await response.text()}`;
  };
  for (const ask of [overHttp2, overHttp1]) {
    expect(await ask("/health")).toBe('200 {"health":"true"}');
    expect(await ask("/version")).toMatch(/^200 .*etcdserver/);
    const put = JSON.stringify({ key, value: "A".repeat(200_000) });
    expect(await ask("/v3/kv/put", { authorization: app }, put)).toMatch(/^200 .*revision/);
    expect(await ask("/metrics")).toMatch(/^401 /);
    expect(await ask("/metrics", { authorization: `Bearer ${app}` })).toMatch(/^403 /);
    expect(await ask("/metrics", { authorization: `Bearer ${monitor}` })).toMatch(/^200 # HELP quorate_/);
  }
  const watch = session.request({ ":path": "/v3/watch", ":method": "POST", authorization: app });
  watch.on("error", () => {}).write(JSON.stringify({ create_request: { key } }));
  expect(String((await once(watch, "data"))[0])).toContain('"created":true');
  const foreign = sessionOf((await start()).url).request({
    ":path": "/version",
    origin: "https://example.com",
  });
  expect((await once(foreign.resume(), "response"))[0][":status"]).toBe(403);
});

it("a cancelled call counts against the limits until its work has ended", async () => {
  const { node, client, url } = await start();
  leaveRoom(node, { etcdCalls: 1 });
  await client.call("Range", { key });
  const released = new AbortController();
  using reads = delayReads(node, once(released.signal, "abort"));
  const session = sessionOf(url);
  const call = rawCall(session, "KV/Range").end(keyRequest);
  await eventually(() => expect(reads).toHaveBeenCalled());
  call.close(8);
  await statusOf(rawCall(session, "KV/Unknown").end());
  expect((await client.call("Status")).code).toBe(8);
  reads.mockRestore();
  released.abort();
  await eventually(async () => expect((await client.call("Status")).code).toBeUndefined());
});

it("large ranges wait for room instead of disconnecting each other", async () => {
  const { node, url } = await start({}, { maxUnsentBytes: 1_000_000 });
  for (const name of "abcd") await node.kv.put(name, new Uint8Array(100_000));
  const allKeys = hex("00000000060a0100120100");
  const calls = Array.from({ length: 8 }, () => statusOf(rawCall(url, "KV/Range").end(allKeys)));
  expect(await Promise.all(calls)).toEqual(Array(8).fill(0));
});

it("join() rejects an unsafe, malformed or occupied URL", async () => {
  for (const listen of ["http://0.0.0.0:0", "https://127.0.0.1:0", "ws://127.0.0.1:0", "2379"]) {
    await expect(join({ id: "a", memory: true, etcd: { listen } })).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
    });
  }
  const env = { QUORATE_ID: "a", QUORATE_ETCD_LISTEN: (await start()).url };
  await expect(join({ env, memory: true, singleNode: true })).rejects.toMatchObject({ code: "IN_USE" });
});

it("revoking a lease needs write permission for its keys, and a denial does not name them", async () => {
  const { node, client } = await start({ secret: "sixteen characters" });
  const token = await node.users.add("ann", { roles: ["app"] });
  client.token = token;
  await client.call("LeaseGrant", { ID: 1, TTL: 600 });
  client.token = "sixteen characters";
  await client.call("Put", { key: base64("hidden"), lease: 1 });
  client.token = token;
  expect((await client.call("LeaseRevoke", { ID: 1 })).code).toBe(7);
  const guard = node.server.access.authenticate({ kind: "token", token });
  const session = (await node.kv.get("hidden"))?.session as number;
  expect("lacksFor" in guard && guard.lacksFor({ kind: "keepAlive", session })).toBe(
    "write permission for every key that is attached to the session",
  );
  await node.kv.delete("hidden");
  expect((await client.call("LeaseRevoke", { ID: 1 })).code).toBeUndefined();
});

it("audits failed logins, foreign origins and the revocation of another user's lease", async () => {
  const records: object[] = [];
  const log = (fields: object): void => void ("audit" in fields && records.push(fields));
  const logger = { ...silentLogger, info: log, warn: log };
  const { node, client, url } = await start({ logger });
  const password = await node.users.add("ann", { roles: ["app"] });
  records.length = 0;
  await client.call("Authenticate", { name: "ann", password: "guess" });
  await client.call("Authenticate", { name: "bob", password });
  await (await fetch(`${url}/version`, { headers: { origin: "http://other.example" } })).text();
  client.token = password;
  for (const ID of [1, 255]) await client.call("LeaseGrant", { ID, TTL: 600 });
  await client.call("LeaseRevoke", { ID: 1 });
  client.token = undefined;
  await client.call("LeaseRevoke", { ID: 255 });
  const refusal = { audit: "denied", action: "authenticate", actor: { address: "127.0.0.1" } };
  const revocation = { audit: "action", action: "closeAliasedSession", details: { alias: "ff" } };
  expect(records).toMatchObject([refusal, refusal, refusal, revocation]);
});

it("a range delete returns more previous values than a transaction may read", async () => {
  const { node, client } = await start();
  for (const name of ["k1", "k2", "k3", "k4"]) await node.kv.put(name, new Uint8Array(1_000_000));
  const reply = await client.call("DeleteRange", { key: base64("k"), range_end: base64("l"), prev_kv: true });
  expect(reply.message).toBeUndefined();
  expect(reply.prev_kvs).toHaveLength(4);
});

it("counts local reads in the request metrics", async () => {
  const { node, client } = await start();
  for (const request_range of [{ key }, { key, revision: String(2 ** 52) }]) {
    await client.call("Range", request_range);
    await client.call("Txn", { success: [{ request_range }] });
  }
  expect(node.server.requestCounts.read().read).toMatchObject({ completed: 2, failed: 2 });
  expect(node.server.requestCounts.failures).toMatchObject({ FUTURE_REVISION: 2 });
});

it("a node that restarts without the port removes its URL from the member list", async () => {
  const dataDir = temporaryDirectory();
  const { node, url } = await start({ dataDir });
  await eventually(() => expect(node.host.store.etcdUrls.get("a")).toBe(url));
  await node.close();
  await using restarted = await joinInline({ id: "a", dataDir, requestTimeoutMs: 30_000 });
  await restarted.kv.get("caught up");
  await eventually(() => expect(restarted.host.store.etcdUrls.size).toBe(0));
});
