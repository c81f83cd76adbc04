/** Tests the client server at the frame level, on a fake Raft node. */

import { QuorateError, silentLogger, systemClock } from "@quorate/base";
import { type ClientServer, createMachineHost, type MachineHost, type ServerLimits } from "@quorate/kv";
import {
  type Command,
  commandSpecs,
  encodeProposal,
  latestClusterVersion,
  type RequestBody,
  requestsToWire,
} from "@quorate/protocol";
import { nodeIdOf } from "@quorate/raft";
import { clientHello, pack, requestFrames } from "@quorate/transport/links";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { loadMachines } from "../../../packages/node/src/machineCode/runner.ts";
import { commandExamples } from "../../golden/examples.ts";
import { type VirtualClock, virtualClock } from "../../harness/virtualClock.ts";
import { settle } from "../../transport/harness.ts";
import { ClientWire, connect, serverOf } from "../harness/clientWire.ts";
import { FakeRaftNode, Gate } from "../harness/fakeRaftNode.ts";

let clock: VirtualClock;
let host: MachineHost;
let node: FakeRaftNode;
let server: ClientServer;

beforeEach(() => serve());

afterEach(() => {
  server.close("the test is over");
  expect(clock.timers).toBe(0);
  expect(server.connections).toBe(0);
  expect(server.requestsInFlight).toBe(0);
});

function serve(limits: Partial<ServerLimits> = {}): void {
  server?.close("replaced");
  clock = virtualClock();
  host = createMachineHost();
  node = new FakeRaftNode(host.machine);
  server = serverOf(node, host, clock, limits);
}

function connected(): ClientWire {
  return connect(server, new ClientWire());
}

function execute(command: Command): RequestBody {
  return { kind: "execute", proposal: encodeProposal({ origin: { kind: "anonymous" }, command }) };
}

function put(key: string, bytes = 1): RequestBody {
  const value = new Uint8Array(bytes);
  return execute({ kind: "put", key, value, format: "bytes", condition: { kind: "none" } });
}

const get: RequestBody = { kind: "get", key: "key", consistency: "linearizable" };

it.each([1, 20_000])(
  "fails an unknown or invalid request alone, next to %i bytes of other data",
  async (bytes) => {
    const wire = connected();
    const [known] = requestsToWire([{ id: 4, timeoutMs: 5_000, body: put("key", bytes) }]);
    const unknownKind = [1, 5_000, 99, 0];
    const unknownField = [2, 5_000, 1, 64, "key", 0, "new"];
    const emptyKey = [3, 5_000, 1, 0, "", 0];
    wire.raw(pack([unknownKind, unknownField, emptyKey, known]));
    await settle();
    expect(wire.codes()).toEqual(["UPGRADE_PENDING", "UPGRADE_PENDING", "INVALID_ARGUMENT", "executed"]);
    expect(wire.closeReason).toBeUndefined();
  },
);

describe("a hello", () => {
  it("with an unsupported version is rejected with both version ranges", () => {
    const answer = server.accept(clientHello({ min: 8, max: 9 }), { kind: "open" });
    expect(answer).toMatchObject({ kind: "refuse", code: "VERSION" });
    expect(answer.kind === "refuse" && answer.reason).toMatch(/8-9.*7-7/);
  });

  it("with an unknown role is rejected", () => {
    expect(server.accept({ role: "visitor" }, { kind: "open" })).toMatchObject({
      kind: "refuse",
      code: "ROLE",
    });
  });

  it("is rejected at the connection limit", () => {
    serve({ maxConnections: 2 });
    const first = connected();
    connected();
    expect(server.accept(clientHello(), { kind: "open" })).toMatchObject({ kind: "refuse", code: "BUSY" });
    first.hangUp();
    expect(server.accept(clientHello(), { kind: "open" })).toMatchObject({ kind: "accept" });
  });
});

describe("a faulty client", () => {
  it("is disconnected with a reason if it sends garbage, without affecting other clients", async () => {
    const broken = connected();
    const other = connected();
    broken.raw(Uint8Array.of(0xc1, 0xff, 0x00, 0x93));
    expect(broken.closeReason).toContain("malformed request frame");
    other.request(put("key"));
    await settle();
    expect(other.codes()).toEqual(["executed"]);
  });

  it("is disconnected if it reuses the id of a request in flight", async () => {
    node.onPropose = () => new Gate().promise;
    const wire = connected();
    const [frame] = requestFrames([{ id: 5, timeoutMs: 100, body: put("key") }]);
    wire.raw(frame as Uint8Array);
    wire.raw(frame as Uint8Array);
    expect(wire.closeReason).toContain("request id 5 is already in use");
  });

  it("has its requests dropped when it disconnects", async () => {
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    const wire = connected();
    wire.request(put("key"), get);
    expect(server.requestsInFlight).toBe(2);
    wire.hangUp();
    expect(server.requestsInFlight).toBe(0);
    gate.open();
    await settle();
    expect(wire.responses).toEqual([]);
  });
});

describe("the server", () => {
  it("sends the responses of one turn in one frame", async () => {
    const wire = connected();
    wire.request(...Array.from({ length: 50 }, (_, n) => put(`key/${n}`)));
    await settle();
    expect(wire.responses).toHaveLength(50);
    expect(wire.frames).toBe(1);
  });

  it("shares one read index between the reads of all connections in a turn", async () => {
    const wires = [connected(), connected(), connected()];
    await settle();
    const before = node.reads;
    for (const wire of wires) wire.request(get, get, { kind: "keepAlive", session: 1 });
    await settle();
    expect(wires.map((wire) => wire.responses.length)).toEqual([3, 3, 3]);
    expect(node.reads).toBe(before + 1);
  });

  it("requests a new read index for later reads, even if the first is still pending", async () => {
    const gate = new Gate();
    node.onRead = () => gate.promise;
    const before = node.reads;
    const wire = connected();
    wire.request(get, get);
    await Promise.resolve();
    wire.request(get);
    expect(node.reads).toBe(before + 2);
    gate.open();
    await settle();
    expect(wire.codes()).toEqual(["got", "got", "got"]);
  });

  it("requests a read index in the same turn as a concurrent write", async () => {
    const reads = node.reads;
    const proposed = node.proposed.length;
    connected().request(put("key"), get);
    await new Promise((resolve) => setImmediate(resolve));
    expect([node.reads - reads, node.proposed.length - proposed]).toEqual([1, 1]);
  });

  it("serves local reads without a read index", async () => {
    node.commit((put("key") as Extract<RequestBody, { kind: "execute" }>).proposal);
    await settle();
    const before = node.reads;
    node.onRead = () => Promise.reject(new QuorateError("NOT_LEADER", "No.", { retryable: true }));
    const wire = connected();
    wire.request({ kind: "get", key: "key", consistency: "local" }, get);
    await settle();
    expect(wire.codes()).toEqual(["got", "NOT_LEADER"]);
    expect(node.reads).toBe(before + 1);
  });

  it("serves nothing from the local store before the node's first catch-up", async () => {
    node.commit((put("key") as Extract<RequestBody, { kind: "execute" }>).proposal);
    await settle();
    node.hasCaughtUp = false;
    node.setCurrent(false);
    node.onRead = () => Promise.reject(new QuorateError("NOT_LEADER", "No.", { retryable: true }));
    const wire = connected();
    const range = { from: "", to: "" };
    wire.request(
      { kind: "get", key: "key", consistency: "local" },
      { kind: "listLeases", range, limit: 1, consistency: "local" },
      { kind: "awaitLease", name: "lease", changed: 0 },
      { kind: "watch", range, from: 1, filter: "all", previous: false },
    );
    await settle();
    expect(wire.codes()).toEqual(["UNAVAILABLE", "UNAVAILABLE", "UNAVAILABLE", "NOT_LEADER"]);
  });

  it("reads the state after the read index is confirmed, not when the request arrives", async () => {
    const gate = new Gate();
    node.onRead = () => gate.promise;
    const wire = connected();
    wire.request(get);
    await settle();
    node.commit((put("key") as Extract<RequestBody, { kind: "execute" }>).proposal);
    gate.open();
    await settle();
    expect(wire.responses[0]?.body).toMatchObject({ kind: "got", revision: 1, pair: { key: "key" } });
  });

  it("responds once with TIMED_OUT after the deadline", async () => {
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    const wire = connected();
    wire.requestWithin(300, put("key"));
    await clock.pass(450);
    expect(wire.responses[0]?.body).toMatchObject({
      kind: "failed",
      failure: { code: "TIMED_OUT", outcome: "unknown", retryable: true },
    });
    gate.open();
    await settle();
    expect(wire.responses).toHaveLength(1);
  });

  it("redirects to the candidate that it voted for if there is no leader", async () => {
    node.startTerm(2, false);
    node.leaderAddress = undefined;
    node.candidateAddress = "ws://10.0.0.3:7101";
    const wire = connected();
    wire.request(put("key"));
    await settle();
    expect(wire.responses[0]?.body).toMatchObject({
      kind: "failed",
      failure: { code: "NOT_LEADER", outcome: "none", leaderEndpoint: "ws://10.0.0.3:7101" },
    });
  });

  it("redirects to the leader if it is a follower", async () => {
    node.startTerm(2, false);
    node.leaderAddress = "ws://10.0.0.2:7101";
    const wire = connected();
    wire.request(put("key"), { kind: "keepAlive", session: 1 });
    await settle();
    for (const { body } of wire.responses) {
      expect(body).toMatchObject({
        kind: "failed",
        failure: {
          code: "NOT_LEADER",
          outcome: "none",
          retryable: true,
          leaderEndpoint: "ws://10.0.0.2:7101",
        },
      });
    }
    expect(wire.responses).toHaveLength(2);
  });
});

describe("commands that a client may not submit", () => {
  it.each(commandExamples)("include $kind only if it is internal", async (command) => {
    host.store.version = latestClusterVersion;
    if (command.kind === "machineCommand") {
      const { name, version } = command;
      host.store.machineCode = await loadMachines(
        [{ name, version, initial: () => [], apply() {} }],
        silentLogger,
        systemClock(),
      );
    }
    const wire = connected();
    wire.request(execute(command));
    await settle();
    const isAllowed = commandSpecs[command.kind].access !== "internal";
    expect(wire.codes()).toEqual([isAllowed ? "executed" : "INVALID_ARGUMENT"]);
    expect(node.proposed).toHaveLength(isAllowed ? 1 : 0);
  });

  it.each([
    ["a missing opcode", [1], "INVALID_ARGUMENT"],
    ["an unknown encoding", [9, 3, 0, 5], "INVALID_ARGUMENT"],
    ["an unknown opcode", [1, 255, 0], "UPGRADE_PENDING"],
  ])("include one with %s", async (_what, bytes, code) => {
    const wire = connected();
    wire.request({ kind: "execute", proposal: Uint8Array.from(bytes) });
    await settle();
    expect(wire.codes()).toEqual([code]);
    expect(node.proposed).toEqual([]);
  });

  it("are rejected before they are proposed", async () => {
    const wire = connected();
    wire.request(
      execute({ kind: "expireSession", session: 1, term: 1 }),
      execute({ kind: "openSession", ttlMs: 1_199 }),
      execute({ kind: "openSession", ttlMs: 1_200 }),
    );
    await settle();
    expect(wire.codes()).toEqual(["INVALID_ARGUMENT", "INVALID_ARGUMENT", "executed"]);
    const [, tooShort] = wire.responses;
    expect(tooShort?.body.kind === "failed" && tooShort.body.failure.message).toMatch(
      /from 1200 .*is 1199 ms/,
    );
    expect(node.proposed).toHaveLength(1);
  });
});

describe("limits", () => {
  it("reject only the requests above the in-flight limit", async () => {
    serve({ maxRequestsPerConnection: 2, maxRequests: 3 });
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    const one = connected();
    const two = connected();
    one.request(put("a"), put("b"), put("c"));
    two.request(put("d"), put("e"));
    await settle();
    expect(one.codes()).toEqual(["OVERLOADED"]);
    expect(two.codes()).toEqual(["OVERLOADED"]);
    gate.open();
    await settle();
    expect(one.codes()).toEqual(["OVERLOADED", "executed", "executed"]);
    expect(two.codes()).toEqual(["OVERLOADED", "executed"]);
  });

  it("pace many large responses to a client that keeps reading", async () => {
    serve({ busyBytes: 1_000_000, maxUnsentBytes: 4_000_000 });
    const wire = connected();
    for (let n = 0; n < 10; n += 1) wire.request(put(`k${n}`, 50_000));
    await settle();
    const before = wire.responses.length;
    const range = { from: "", to: "" };
    const span = { range, limit: 100, reverse: false, keysOnly: false } as const;
    const list: RequestBody = { kind: "list", ...span, consistency: "linearizable" };
    for (const consistency of ["linearizable", "local"] as const) {
      wire.request(...Array.from({ length: 50 }, () => ({ ...list, consistency })));
      await settle();
    }
    expect(wire.closeReason).toBeUndefined();
    const codes = wire.codes().slice(before);
    expect(codes).toHaveLength(100);
    expect(new Set(codes)).toEqual(new Set(["listed"]));
  });

  it("delay responses until the client reads again", async () => {
    serve({ busyBytes: 1_000, maxUnsentBytes: 100_000 });
    const wire = connected();
    wire.bufferedBytes = 2_000;
    wire.request(put("key"), get);
    await settle();
    expect(wire.responses).toEqual([]);
    wire.bufferedBytes = 0;
    await clock.pass(20);
    expect(wire.codes().sort()).toEqual(["executed", "got"]);
  });

  it("disconnect a client that never reads", async () => {
    serve({ busyBytes: 1_000, maxUnsentBytes: 100_000, maxStalledMs: 500 });
    const wire = connected();
    wire.bufferedBytes = 2_000;
    wire.request(put("key"));
    await clock.pass(600);
    expect(wire.closeReason).toContain("has not read its responses for 500 ms");
    const other = connected();
    other.bufferedBytes = 200_000;
    other.request(put("key"));
    await settle();
    expect(other.closeReason).toContain("were not read by the client");
  });
});

describe("a wait for a lease", () => {
  it("fails with a retryable error while the node is not current, but not for an election", async () => {
    const wire = connected();
    const wait: RequestBody = { kind: "awaitLease", name: "x", changed: 0 };
    wire.requestWithin(30_000, wait);
    node.startTerm(2, false);
    await clock.pass(10_000);
    expect(wire.codes()).toEqual([]);
    node.setCurrent(false);
    wire.requestWithin(30_000, wait);
    await settle();
    const failed = { kind: "failed", failure: { code: "UNAVAILABLE", retryable: true, outcome: "none" } };
    expect(wire.responses.map(({ body }) => body)).toMatchObject([failed, failed]);
  });

  it("no longer counts towards the limit after unwatch, and gets no response", async () => {
    serve({ maxWaitsPerConnection: 1 });
    const wire = connected();
    const wait: RequestBody = { kind: "awaitLease", name: "x", changed: 0 };
    const first = wire.requestWithin(30_000, wait);
    await clock.pass(100);
    const second = wire.requestWithin(30_000, { kind: "unwatch", watch: first }, wait) + 1;
    await clock.pass(31_000);
    expect(wire.responses).toMatchObject([{ id: second, body: { kind: "lease" } }]);
  });

  it("shares its limit with the watches of machines", async () => {
    serve({ maxWaitsPerConnection: 1 });
    const wire = connected();
    const query = { name: "m", version: 1, query: "q", data: new Uint8Array(), offset: 0 };
    wire.requestWithin(
      30_000,
      { kind: "awaitLease", name: "x", changed: 0 },
      { kind: "awaitMachine", ...query },
    );
    await clock.pass(100);
    expect(wire.codes()).toEqual(["OVERLOADED"]);
  });

  it("survives repeated short elections", async () => {
    const wire = connected();
    wire.requestWithin(30_000, { kind: "awaitLease", name: "x", changed: 0 });
    for (let term = 2; term < 10; term += 2) {
      node.startTerm(term, false);
      await clock.pass(1_500);
      node.startTerm(term + 1, true);
      await clock.pass(1_500);
    }
    expect(wire.codes()).toEqual([]);
    await clock.pass(20_000);
    expect(wire.codes()).toEqual(["lease"]);
  });
});

describe("close", () => {
  it("releases backups in progress and their timers", async () => {
    const wire = connected();
    wire.request({ kind: "takeSnapshot" });
    await settle();
    expect(wire.codes()).toEqual(["snapshotTaken"]);
    expect(clock.timers).toBeGreaterThan(0);
    server.close("this node is closing");
    expect(clock.timers).toBe(0);
  });

  it("ends all connections, rejects new ones and sends no late responses", async () => {
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    const wire = connected();
    wire.request(put("key"));
    server.close("this node is closing");
    expect(wire.closeReason).toBe("this node is closing");
    expect(server.accept(clientHello(), { kind: "open" })).toMatchObject({ kind: "refuse", code: "CLOSING" });
    gate.open();
    await settle();
    expect(wire.responses).toEqual([]);
  });
});

describe("an announcement", () => {
  it("tells every client of a new leader once, and a later client in the hello", async () => {
    const wires = [connected(), connected()];
    for (const term of [2, 2, 3]) node.startTerm(term, true);
    await settle();
    const leader = nodeIdOf(node.member);
    for (const { announcements } of wires) {
      expect(announcements).toEqual([2, 3].map((term) => ({ term, leader })));
    }
    expect(server.accept(clientHello(), { kind: "open" })).toMatchObject({ hello: { term: "3", leader } });
  });

  it("reports a term without a leader only if this node led before it", async () => {
    const wire = connected();
    for (const term of [1, 2, 3]) node.startTerm(term, false);
    await settle();
    expect(wire.announcements).toEqual([{ term: 2, leader: "" }]);
  });

  it("tells every client that the node is not current, and a later client in the hello", async () => {
    const wire = connected();
    node.setCurrent(false);
    await settle();
    expect(server.accept(clientHello(), { kind: "open" })).toMatchObject({ hello: { "not-current": "1" } });
    node.setCurrent(true);
    await settle();
    expect(wire.announcements.map(({ notCurrent }) => notCurrent)).toEqual([true, undefined]);
  });

  it("reaches a client whose handshake was in progress", async () => {
    const answer = server.accept(clientHello(), { kind: "open" });
    node.startTerm(2, true);
    const wire = new ClientWire();
    if (answer.kind === "accept") answer.opened(wire);
    await settle();
    expect(wire.announcements).toMatchObject([{ term: 2 }]);
  });

  it("is repeated only to a client that waits for a slow response", async () => {
    const idle = connected();
    const waiting = connected();
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    waiting.request(put("key"));
    await clock.pass(1_000);
    gate.open();
    await clock.pass(1_000);
    expect([idle.announcements.length, waiting.announcements.length]).toEqual([0, 3]);
    expect(waiting.codes()).toEqual(["executed"]);
  });
});
