/** The server under more load than one turn or its memory can take. Work is counted, never timed. */
import { setImmediate as turn } from "node:timers/promises";
import { type ChannelHandlers, Scheduler } from "@quorate/base";
import { type ClientServer, createMachineHost, type ServerLimits } from "@quorate/kv";
import {
  type Command,
  encodeProposal,
  type RequestBody,
  requestsToWire,
  type Transaction,
} from "@quorate/protocol";
import { pack } from "@quorate/transport/links";
import { afterEach, describe, expect, it, vi } from "vitest";
import { type VirtualClock, virtualClock } from "../../harness/virtualClock.ts";
import { settle } from "../../transport/harness.ts";
import { ClientWire, connect, serverOf } from "../harness/clientWire.ts";
import { FakeRaftNode, Gate } from "../harness/fakeRaftNode.ts";

let clock: VirtualClock;
let node: FakeRaftNode;
let server: ClientServer;
const stepsPerTurn = 50;

function serve(limits: Partial<ServerLimits> = {}): void {
  const host = createMachineHost();
  let steps = 0;
  clock = virtualClock();
  node = new FakeRaftNode(host.machine);
  node.scheduler = new Scheduler(
    { nowMs: () => steps++, defer: clock.defer },
    (error) => expect.fail(String(error)),
    stepsPerTurn,
  );
  server = serverOf(node, host, clock, limits);
}

afterEach(() => server.close("the test is over"));

const times = <T>(count: number, item: T): T[] => new Array<T>(count).fill(item);
const encode = (command: Command): Uint8Array => encodeProposal({ origin: { kind: "anonymous" }, command });
const put = (key: string, bytes = 1) =>
  ({ kind: "put", key, value: new Uint8Array(bytes), format: "bytes", condition: { kind: "none" } }) as const;
const execute = (command: Command): RequestBody => ({ kind: "execute", proposal: encode(command) });
const connected = (): ClientWire => connect(server, new ClientWire());
const range = { from: "", to: "" };
const get: RequestBody = { kind: "get", key: "k", consistency: "linearizable" };
const watch: RequestBody = { kind: "watch", range, from: 1, filter: "all", previous: false };
const manyGets: Transaction = {
  kind: "transaction",
  compares: [],
  onSuccess: times(128, { kind: "get", key: "k" }),
  onFailure: [],
};

/** Waits until `wire` has `count` responses. Returns the most that arrived in one turn. */
async function mostPerTurn(wire: ClientWire, count: number): Promise<number> {
  let most = 0;
  for (let turns = 0; wire.responses.length < count && turns < 5_000; turns += 1) {
    const before = wire.responses.length;
    await turn();
    most = Math.max(most, wire.responses.length - before);
  }
  expect(wire.responses.length).toBe(count);
  return most;
}

describe("the time budget", () => {
  it("spreads a large frame over many turns and serves another connection meanwhile", async () => {
    serve();
    const busy = connected();
    const other = connected();
    const frame = pack(
      requestsToWire(times(5_000, 0).map((_, id) => ({ id, timeoutMs: 1, body: { kind: "status" } }))),
    );
    busy.raw(frame);
    frame.fill(0xc1);
    other.request(get);
    await mostPerTurn(other, 1);
    expect(busy.responses.length).toBeLessThan(500);
    expect(await mostPerTurn(busy, 5_000)).toBeLessThanOrEqual(2 * stepsPerTurn);
  });

  it.each([
    ["truncated", -1],
    ["followed by garbage", 1],
  ])("closes a connection whose large frame is %s", async (_, extra) => {
    serve();
    const wire = connected();
    const frame = pack(requestsToWire([{ id: 1, timeoutMs: 1, body: execute(put("k", 50_000)) }]));
    wire.raw(Buffer.concat([frame], frame.length + extra));
    await settle();
    expect(wire.closeReason).toContain("malformed");
  });

  it("spreads reads that are confirmed together", async () => {
    serve();
    const gate = new Gate();
    node.onRead = () => gate.promise;
    const wire = connected();
    wire.request(...times(400, get));
    await settle();
    gate.open();
    expect(await mostPerTurn(wire, 400)).toBeLessThanOrEqual(2 * stepsPerTurn);
  });

  it.each([
    [3, 1],
    [1_100, 100_000],
  ])(
    "delivers %i revisions to many watches in order with a history of %i",
    async (count, historyRevisions) => {
      serve();
      node.commit(encode({ kind: "setLimits", limits: { historyRevisions } }));
      const wire = connected();
      wire.request(...times(70, watch));
      await mostPerTurn(wire, 70);
      wire.responses.length = 0;
      for (let n = 0; n < count; n += 1) node.commit(encode(put("k")));
      expect(await mostPerTurn(wire, 70 * count)).toBeLessThanOrEqual(2 * stepsPerTurn);
      const seen = times(71, 0);
      for (const { id, body } of wire.responses) {
        if (body.kind === "changed" && seen[id] === body.revision - 1) seen[id] = body.revision;
      }
      expect(seen.slice(1)).toEqual(times(70, count));
    },
  );

  it("keeps a past read consistent while the store changes between its steps", async () => {
    serve();
    for (let n = 0; n < 20_000; n += 1) node.commit(encode(put(`k${n % 100}`)));
    const wire = connected();
    wire.request({
      kind: "list",
      range,
      limit: 2,
      reverse: false,
      keysOnly: true,
      consistency: "local",
      revision: 50,
      count: true,
    });
    await turn();
    expect(wire.responses).toEqual([]);
    node.commit(encode(put("a")));
    node.commit(encode({ kind: "setLimits", limits: { historyRevisions: 1 } }));
    await mostPerTurn(wire, 1);
    expect(wire.responses[0]?.body).toMatchObject({
      count: 50,
      more: true,
      pairs: [{ modRevision: 1 }, { modRevision: 2 }],
    });
  });
});

describe("expensive writes", () => {
  it("copy no value if they are refused", () => {
    serve();
    node.commit(encode(put("k", 2 ** 20)));
    const proposal = encode(manyGets);
    const slice = vi.spyOn(Uint8Array.prototype, "slice");
    const { result } = node.commit(proposal);
    const copies = slice.mock.calls.length;
    slice.mockRestore();
    expect([result.kind, copies]).toEqual(["tooLarge", 0]);
  });

  it("wait outside the log, and block neither keep-alives nor other connections", async () => {
    serve({ maxRequestsPerConnection: 10 });
    node.commit(encode(put("k", 2 ** 20)));
    await settle();
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    node.proposed.length = 0;
    const busy = connected();
    const gone = connected();
    const other = connected();
    busy.request(...times(11, execute(manyGets)), { kind: "keepAlive", session: 1 });
    gone.request(execute(manyGets));
    other.request(execute(put("other")));
    await settle();
    expect(busy.codes()).toEqual(["OVERLOADED", "keptAlive"]);
    expect(node.proposed).toHaveLength(1);
    gone.hangUp();
    gate.open();
    await mostPerTurn(busy, 12);
    expect(node.proposed).toHaveLength(11);
    expect(node.proposed.slice(0, 3)).toContainEqual(encode(put("other")));
  });

  it("cannot delete more long keys than one entry can remove", () => {
    serve();
    for (let n = 0; n < 7_711; n += 1) node.commit(encode(put(String(n).padEnd(4_096, "k"))));
    const { result } = node.commit(encode({ ...manyGets, onSuccess: [{ kind: "deleteRange", range }] }));
    expect(result.kind).toBe("tooLarge");
  });

  it("cannot attach more to a session than one entry can remove", () => {
    serve();
    const session = node.commit(encode({ kind: "openSession", ttlMs: 10_000 })).index;
    node.commit(
      encode({
        kind: "raiseVersion",
        leaderTerm: 1,
        version: createMachineHost().machine.versions.known,
        release: "1.2.3",
      }),
    );
    let sequence = 0;
    const run = (command: Command): string =>
      node.commit(
        encodeProposal({
          origin: { kind: "session", session, sequence: ++sequence, ackedBelow: sequence },
          command,
        }),
      ).result.kind;
    const keyOf = (n: number): string => String(n).padEnd(4_096, "k");
    const attach = (n: number): string => run({ ...put(keyOf(n)), attached: true });
    expect(times(964, 0).map((_, n) => attach(n))).toEqual([...times(963, "put"), "refused"]);
    expect([attach(0), run(put(keyOf(0))), attach(964)]).toEqual(["put", "put", "put"]);
    const acquire = (n: number): string =>
      run({
        kind: "acquireLease",
        names: times(25, 0).map((_, m) => `${n}/${10 + m}`),
        wait: true,
        priority: 0,
        requestHandover: false,
        holder: "h",
        data: new Uint8Array(),
        format: "bytes",
        lockDelayMs: 0,
      });
    expect(times(82, 0).map((_, n) => acquire(n))).toEqual([...times(81, "leaseGranted"), "refused"]);
    run({ kind: "cancelAcquire", sequence: sequence - 1 });
    expect(acquire(82)).toBe("leaseGranted");
  });
});

describe("the memory bounds", () => {
  class SlowWire extends ClientWire {
    override send(frame: Uint8Array): void {
      this.bufferedBytes += frame.length;
    }
    abort(): void {
      this.bufferedBytes = 0;
    }
  }

  it.each([
    ["reads", get],
    ["watches", watch],
  ])("disconnect slow readers of %s and serve a healthy client", async (_, request) => {
    serve({ maxUnsentBytes: 4_000_000 });
    node.commit(encode(put("k", 100_000)));
    const slow = times(40, 0).map(() => connect(server, new SlowWire()));
    for (const wire of slow) wire.request(...times(5, request));
    await clock.pass(100);
    const healthy = connected();
    healthy.request(execute(put("small")), get);
    await clock.pass(20);
    expect(healthy.codes()).toEqual(["executed"]);
    for (let n = 0; n < 50; n += 1) {
      expect(slow.reduce((sum, wire) => sum + wire.bufferedBytes, 0)).toBeLessThan(2_200_000);
      await clock.pass(100);
    }
    expect([healthy.closeReason, healthy.codes()]).toEqual([undefined, ["executed", "got"]]);
    for (const wire of slow) wire.hangUp();
    expect(server.unsent.bytes).toBe(0);
  });

  it("reject the request bytes of the connection that exceeds its share", async () => {
    serve({ maxPendingBytes: 400_000 });
    node.onPropose = () => new Gate().promise;
    const busy = connected();
    const other = connected();
    busy.request(...times(5, execute(put("k", 100_000))));
    await settle();
    other.request(execute(put("k", 100_000)));
    await settle();
    expect([busy.codes(), other.codes()]).toEqual([times(3, "OVERLOADED"), []]);
  });

  it("count a closing connection until its channel has closed", async () => {
    class DeafWire extends ClientWire {
      events: ChannelHandlers | undefined;
      override open(handlers: ChannelHandlers): void {
        this.events = handlers;
      }
    }
    serve({});
    const { events } = connect(server, new DeafWire());
    events?.readable?.(() => 5_000_000);
    await settle();
    expect(server.connections).toBe(1);
    events?.closed("local", "closed", "CLOSING");
    expect(server.connections).toBe(0);
  });

  it("stop reading a large frame until an earlier one arrives or times out", async () => {
    class PartialWire extends ClientWire {
      chunks = 0;
      arrive: () => void = () => {};
      override open(handlers: ChannelHandlers): void {
        this.arrive = () => handlers.readable?.(() => 100_000 * ++this.chunks);
      }
    }
    serve({ maxLargeFrames: 1 });
    const first = connect(server, new PartialWire());
    const second = connect(server, new PartialWire());
    for (const wire of [first, second, first, second]) wire.arrive();
    await settle();
    expect([first.chunks, second.chunks]).toEqual([2, 1]);
    await clock.pass(10_000);
    expect([first.closeReason, second.closeReason, second.chunks]).toEqual([
      "a large frame made too little progress in 3000 ms",
      undefined,
      2,
    ]);
  });
});
