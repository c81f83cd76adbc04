/** Writes that share a log entry behave like writes with their own entries. */
import { QuorateError } from "@quorate/base";
import { defaultThresholds } from "@quorate/kv/machine";
import {
  type Command,
  decodeBatch,
  decodeProposal,
  encodeBatch,
  encodeProposal,
  maxBatchBytes,
  maxBatchCommands,
  type RequestBody,
  type Transaction,
} from "@quorate/protocol";
import { beforeEach, expect, it } from "vitest";
import { settle } from "../../transport/harness.ts";
import { execute, Fixture, put } from "../access/fixture.ts";
import type { ClientWire } from "../harness/clientWire.ts";
import { acquireCommand } from "../machine/harness/leaseFixture.ts";

let fixture: Fixture;
beforeEach(() => {
  fixture = new Fixture();
});

const puts = (...keys: string[]) => keys.map((key) => execute(put(key)));
const entrySizes = () => fixture.node.proposed.map((data) => decodeBatch(data)?.length ?? 1);
const resultsOf = ({ responses }: ClientWire) =>
  responses.map(({ body }) => (body.kind === "executed" ? body.result : body));

it("gives each write its own revision, result, deduplication and quota check", async () => {
  fixture.commit({ kind: "setLimits", limits: { quotaBytes: 1_048_576 } });
  fixture.commit({ ...put("filler"), value: new Uint8Array(1_040_000) });
  const send = (sequence: number, command: Command) =>
    execute(command, { kind: "session", session: fixture.session, sequence, ackedBelow: 1 });
  const wire = fixture.connect("writer");
  wire.request(
    send(1, put("app/a")),
    send(2, put("app/b")),
    send(2, put("app/b")),
    send(3, { ...put("app/b"), condition: { kind: "absent" } }),
    send(4, { ...put("app/c"), value: new Uint8Array(10_000) }),
    send(5, { kind: "delete", key: "app/b", condition: { kind: "none" } }),
  );
  await settle();
  expect(entrySizes()).toEqual([6]);
  expect(resultsOf(wire)).toMatchObject([
    { kind: "put", revision: 2 },
    { kind: "put", revision: 3 },
    { kind: "put", revision: 3 },
    { kind: "conflict", modRevision: 3 },
    { kind: "quotaExceeded" },
    { kind: "deleted", revision: 4 },
  ]);
});

it("authorizes each write as its own user when it is applied", async () => {
  fixture.connect("admin").request(...puts("first", "second"));
  fixture.connect("writer").request(...puts("app/a"));
  fixture.commit({ kind: "revokeRole", name: "writer", role: "writer" });
  await settle();
  expect(entrySizes()).toEqual([3]);
  expect([...fixture.host.store.pairs.records()].map(({ key }) => key)).toEqual(["first", "second"]);
});

it("combines the writes that different connections send in one turn", async () => {
  const wires = ["a", "b", "c"].map((key) => ({ key, wire: fixture.connect("admin") }));
  // Like the callbacks of sockets, each of these is followed by all microtasks.
  for (const { key, wire } of wires) setImmediate(() => wire.request(...puts(key)));
  await settle();
  expect(entrySizes()).toEqual([3]);
});

/** Sends each key in its own turn, while commits take until the test ends them. Returns the functions that end them. */
async function putDuringCommits(...keys: string[]): Promise<(() => void)[]> {
  const commits: (() => void)[] = [];
  fixture.node.onPropose = () => new Promise((resolve) => commits.push(resolve));
  for (const key of keys) {
    fixture.connect("admin").request(...puts(key));
    await settle();
  }
  return commits;
}

it("collects writes while two entries are being committed, until one has its result", async () => {
  const commits = await putDuringCommits("a", "b", "c", "d", "e");
  expect(entrySizes()).toEqual([1, 1]);
  commits[0]?.();
  await settle();
  expect(entrySizes()).toEqual([1, 1, 3]);
});

it("lets a write wait only for the timer of its batch, however slow the commits are", async () => {
  await putDuringCommits("a", "b", "c", "d");
  await fixture.clock.pass(1);
  expect(entrySizes()).toEqual([1, 1, 2]);
  await putDuringCommits("e");
  await fixture.clock.pass(1);
  expect(entrySizes()).toEqual([1, 1, 2, 1]);
});

it("does not let the rest of a large request wait for its full entries", async () => {
  fixture.node.onPropose = () => new Promise(() => {});
  const request = execute({ ...put("a"), value: new Uint8Array(50_000) });
  fixture.connect("admin").request(...Array(7).fill(request));
  await settle();
  expect(entrySizes()).toEqual([2, 2, 2, 1]);
});

it("does not let a single caller wait, also after failed entries", async () => {
  const wire = fixture.connect("admin");
  for (const isRefused of [true, true, true, false, false, false]) {
    fixture.node.onPropose = () =>
      isRefused ? Promise.reject(new QuorateError("OVERLOADED", "")) : undefined;
    wire.request(...puts("a"));
    await settle();
  }
  expect(entrySizes()).toEqual([1, 1, 1, 1, 1, 1]);
});

it("keeps other commands in order and in their own entries", async () => {
  const open = execute({ kind: "openSession", ttlMs: 60_000 });
  fixture.connect("admin").request(...puts("a", "b", "c"), open, open, ...puts("d", "e", "f"));
  await settle();
  expect(entrySizes()).toEqual([3, 1, 1, 3]);
});

it("limits the work of an entry", async () => {
  const request = execute({ ...put("a"), value: new Uint8Array(50_000) });
  fixture.connect("admin").request(...Array(5).fill(request));
  await settle();
  expect(entrySizes()).toEqual([2, 2, 1]);
});

it.each<[string, Command, number[]]>([
  ["an acquire", acquireCommand(["x"], ""), [9]],
  ["a release", { kind: "releaseLease", lease: { name: "held", term: 1 } }, [9]],
  ["a release of an unknown grant", { kind: "releaseLease", lease: { name: "held", term: 2 } }, [7, 2]],
  ["a cancellation", { kind: "cancelAcquire", sequence: 1 }, [7, 2]],
  ["a preemption", acquireCommand(["x"], "", { preempt: true }), Array(9).fill(1)],
])("limits the work of an entry of lease commands: %s", async (_, command, sizes) => {
  const origin = { kind: "session", session: fixture.session, sequence: 1, ackedBelow: 1 } as const;
  fixture.node.commit(execute(acquireCommand(["held"], ""), origin).proposal);
  fixture.connect("peer").request(...Array(9).fill(execute(command, origin)));
  await settle();
  expect(entrySizes()).toEqual(sizes);
});

const write = { kind: "put", key: "a", value: new Uint8Array(), format: "bytes" } as const;
const exists = { kind: "version", key: "a", operator: ">", number: 0 } as const;
const range = { from: "a", to: "b" };
const empty: Transaction = { kind: "transaction", compares: [], onSuccess: [], onFailure: [] };

it.each<[string, Partial<Transaction>, number[]]>([
  ["a conditional put", { compares: [exists], onSuccess: [write] }, [2]],
  ["a range compare", { compares: [{ ...exists, to: "b" }] }, [1, 1]],
  ["a range delete", { onSuccess: [{ kind: "deleteRange", range }] }, [1, 1]],
  ["a put that keeps the value", { onSuccess: [{ ...write, keepValue: true }] }, [1, 1]],
  ["a put that returns the value", { onSuccess: [{ ...write, previous: true }] }, [1, 1]],
  ["a nested get", { onFailure: [{ ...empty, onSuccess: [{ kind: "get", key: "a" }] }] }, [1, 1]],
])(
  "batches transactions only if writes in flight cannot multiply their cost: %s",
  async (_, parts, sizes) => {
    const request = execute({ ...empty, ...parts });
    fixture.connect("admin").request(request, request);
    await settle();
    expect(entrySizes()).toEqual(sizes);
  },
);

it("delivers every revision to watches, even if the history is shorter than the batch", async () => {
  fixture.commit({ kind: "setLimits", limits: { historyRevisions: 1 } });
  const wire = fixture.connect("admin");
  const watch = wire.watch();
  await settle();
  wire.request(...puts("a", "a", "a", "a"));
  await settle();
  expect(wire.received(watch)).toEqual([1, 2, 3, 4]);
});

it("proposes one corruption check for a batch", async () => {
  while (fixture.commit(put("a")).index < defaultThresholds.checkIntervalEntries - 1);
  fixture.node.commit(encodeBatch(puts("a", "b").map(({ proposal }) => proposal)));
  await settle();
  expect(entrySizes()).toEqual([1]);
  expect(await fixture.send("admin", { kind: "status" })).toMatchObject([{ status: { warnings: [] } }]);
});

const batchOf = (...requests: { proposal: Uint8Array }[]) =>
  ({ kind: "execute", proposal: encodeBatch(requests.map(({ proposal }) => proposal)) }) as const;

async function outcomesOf(user: string, request: RequestBody): Promise<string[]> {
  const [response] = await fixture.send(user, request);
  if (response?.kind === "failed") return [`all: ${response.failure.code} ${response.failure.outcome}`];
  if (response?.kind !== "executedAll") throw new Error(`unexpected response ${response?.kind}`);
  return response.responses.map((each) => (each.kind === "failed" ? each.failure.code : each.result.kind));
}

it("fails every write of a refused entry, and a refused batch as a whole", async () => {
  fixture.node.startTerm(2, false);
  const wire = fixture.connect("peer");
  wire.request(...puts("a", "b", "c"));
  await settle();
  expect(wire.codes()).toEqual(["NOT_LEADER", "NOT_LEADER", "NOT_LEADER"]);
  expect(await outcomesOf("peer", batchOf(...puts("a", "b")))).toEqual(["all: NOT_LEADER none"]);
});

it("fails a denied or malformed command of a batch alone, before it enters the log", async () => {
  const truncated = { proposal: execute(put("app/c")).proposal.subarray(0, 8) };
  const nested = batchOf(...puts("app/d"));
  const batch = batchOf(...puts("app/a", "other"), truncated, nested, ...puts("app/b"));
  expect(await outcomesOf("writer", batch)).toEqual([
    "put",
    "PERMISSION_DENIED",
    "INVALID_ARGUMENT",
    "INVALID_ARGUMENT",
    "put",
  ]);
  expect(entrySizes()).toEqual([2]);
  expect(fixture.audit).toMatchObject([{ audit: "denied", action: "put" }]);
});

it("returns the stored results if a batch is sent again, even without one of its commands", async () => {
  const requests = [1, 2, 3].map((sequence) =>
    execute(put("app/a"), { kind: "session", session: fixture.session, sequence, ackedBelow: 1 }),
  );
  const results = (...revisions: number[]) => [
    { responses: revisions.map((revision) => ({ result: { revision } })) },
  ];
  expect(await fixture.send("writer", batchOf(...requests))).toMatchObject(results(1, 2, 3));
  expect(await fixture.send("writer", batchOf(...requests.slice(1)))).toMatchObject(results(2, 3));
  expect(fixture.host.store.revision).toBe(3);
});

it("reports an unknown outcome if a batch must be sent again after a part of it has run", async () => {
  const wire = fixture.connect("writer");
  const propose = fixture.node.propose.bind(fixture.node);
  fixture.node.propose = (data) =>
    fixture.node.proposed.length === 0
      ? propose(data)
      : Promise.reject(new QuorateError("NOT_LEADER", "", { retryable: true }));
  wire.request(batchOf(...puts(...Array.from({ length: maxBatchCommands }, (_, n) => `app/${n}`))));
  await settle();
  expect(resultsOf(wire)).toMatchObject([{ failure: { code: "NOT_LEADER", outcome: "unknown" } }]);
});

it("keeps administrative commands out of batches, because the audit log would miss them", async () => {
  const batch = batchOf(...puts("a"), execute({ kind: "removeUser", name: "reader" }));
  expect(await outcomesOf("admin", batch)).toEqual(["put", "INVALID_ARGUMENT"]);
});

it.each([
  ["is empty", []],
  ["has too many commands", puts(...Array<string>(maxBatchCommands + 1).fill("a"))],
  ["is too large", Array(2).fill(execute({ ...put("a"), value: new Uint8Array(maxBatchBytes / 2) }))],
])("rejects a batch that %s", async (_, requests) => {
  expect(await outcomesOf("admin", batchOf(...requests))).toEqual(["all: INVALID_ARGUMENT none"]);
  expect(entrySizes()).toEqual([]);
});

it("replaces the time that a client has set", async () => {
  const command = { kind: "openSession", ttlMs: 60_000 } as const;
  const proposal = encodeProposal({ origin: { kind: "anonymous" }, command, timeMs: 1 });
  await fixture.send("admin", { kind: "execute", proposal });
  expect(fixture.node.proposed.map(decodeProposal)).toMatchObject([
    { proposal: { timeMs: fixture.clock.wallMs() } },
  ]);
});
