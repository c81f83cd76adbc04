/** The checkers of each workload accept legal histories and report each kind of violation. */
import { checkLinearizable } from "@quorate/jepsen-lite/checkers/linearizable";
import { operationsOf } from "@quorate/jepsen-lite/checkers/operations";
import type { HistoryEvent } from "@quorate/jepsen-lite/history";
import { workloads } from "@quorate/jepsen-lite/workloads/index";
import { sessionCounterModel } from "@quorate/sim-cluster/linearizability";
import { describe, expect, it } from "vitest";
import { fault, historyOf, observe, op } from "./histories.ts";

type Events = (HistoryEvent | HistoryEvent[])[];
/** A title, a part of the expected message (null for a legal history), and the history. */
type Case = [title: string, message: string | null, ...events: Events];

const unknown = { type: "info" } as const;
const failed = { type: "fail" } as const;
const restore: HistoryEvent = { kind: "restore", backupTime: 100, time: 200 };

function cases(workload: string, shared: Events, rows: Case[]): void {
  for (const [title, message, ...events] of rows) {
    it(`${message === null ? "accepts" : "rejects"} ${title}`, () => {
      const results = workloads[workload]!.check(historyOf(...shared, ...events));
      const problems = results.filter(({ valid }) => valid !== true).map(({ summary }) => summary);
      expect(problems).toEqual(message === null ? [] : [expect.stringContaining(message)]);
    });
  }
}

describe("queue", () => {
  const receive = (time: number, attempt: number) =>
    op(time, "receive", { body: 1, term: time, attempt, untilMs: time + 100 });
  const end = (time: number, f: string, outcome = {}) => op(time, f, { body: 1, term: 10 }, outcome);
  const stored = (...bodies: number[]) => op(900, "final-read", bodies);
  const count = (recorded: number) => observe(210, "count", { body: 1, term: 200, recorded });
  cases(
    "queue",
    [op(0, "send", { body: 1 }), receive(10, 1)],
    [
      ["a redelivery after a nack", null, end(20, "nack"), receive(30, 2), stored(1)],
      ["a rejected stale ack", null, receive(200, 2), end(210, "ack", failed), stored(1)],
      ["an unknown ack that took effect", null, end(20, "ack", unknown), stored()],
      ["a lost message", "was lost", stored()],
      ["a message that nobody sent", "never sent", stored(1, 2)],
      ["an ack without effect", "still stored", end(20, "ack"), stored(1)],
      ["a successful stale ack", "later delivery", receive(200, 2), end(210, "ack"), stored()],
      ["an early redelivery", "two receivers", receive(50, 2), stored(1)],
      ["a repeated attempt after a nack", "same attempt", end(20, "nack"), receive(200, 1), stored(1)],
      ["a repeated attempt after a timeout", null, receive(200, 1), count(2), stored(1)],
      ["a forgotten delivery", "2 deliveries, but 1", receive(200, 1), count(1), stored(1)],
      ["a lost dead letter", "was lost", end(20, "dead-letter"), stored()],
      [
        "new counts after a redrive",
        null,
        end(20, "dead-letter"),
        observe(30, "redrive", { body: 1 }),
        receive(200, 1),
        count(1),
        stored(1),
      ],
      ["a repeated attempt after a release", null, end(20, "release"), receive(30, 1), stored(1)],
      ["a message that a handler may have acked", null, observe(20, "ack", { body: 1, term: 10 }), stored()],
      [
        "a redelivery during an extension",
        "two receivers",
        observe(90, "extend", { body: 1, term: 10, untilMs: 300 }),
        receive(200, 2),
        stored(1),
      ],
    ],
  );
  const second = (time: number) =>
    op(time, "receive-many", [{ body: 2, term: time, attempt: 1, untilMs: time + 5 }]);
  cases(
    "queue",
    [op(0, "send", { body: 1, key: "k" }), op(7, "send", { body: 2, key: "k" }), receive(10, 1)],
    [
      ["the next message of a key after an ack", null, end(20, "ack"), second(30), stored(2)],
      ["a message that passes a dead letter", "overtook", end(20, "dead-letter"), second(200), stored(1, 2)],
      ["two messages of a key at once", "overtook", second(30), stored(1, 2)],
      [
        "a message that passes a retry",
        "overtook",
        end(20, "nack"),
        second(30),
        receive(50, 2),
        stored(1, 2),
      ],
    ],
  );
});

describe("batch", () => {
  const call = (kind: string, id: number, result: object) => op(10, "calls", [{ kind, id, ...result }]);
  const ok = (revision: number) => ({ outcome: "ok", revision });
  const none = { outcome: "none" };
  const stored = (...keys: number[][]) => op(900, "final-read", keys);
  const first = [1, 5, 1];
  cases(
    "batch",
    [call("put", 1, ok(5))],
    [
      [
        "an unknown put that took effect",
        null,
        call("put", 2, { outcome: "unknown" }),
        stored(first, [2, 6, 1]),
      ],
      ["an unknown delete that took effect", null, call("delete", 1, { outcome: "unknown" }), stored()],
      ["a failed put that took effect", "although it failed", call("put", 2, none), stored(first, [2, 6, 1])],
      ["a failed delete that took effect", "is missing", call("delete", 1, none), stored()],
      ["a delete without effect", "survived", call("delete", 1, ok(6)), stored(first)],
      ["a repeated delete", "did not find", call("delete", 1, { error: "NOT_DELETED" }), stored()],
      ["a repeated put", "more than once", stored([1, 5, 2])],
      ["the revision of another call", "at revision 6", stored([1, 6, 1])],
      ["a shared revision", "shares", call("acquire", 2, ok(5)), stored(first)],
      ["the conflict of another call", "refused", call("create", 2, { error: "CONFLICT" }), stored(first)],
      ["the success of another call", "condition was false", call("conflict", 2, ok(6)), stored(first)],
    ],
  );
});

describe("semaphore", () => {
  const hold = (from: number, token: number) =>
    observe(from, "lease-valid", { token, from, until: from + 100 }, token);
  const write = (token: number, revision: number) => op(50, "write", { token, revision });
  cases(
    "semaphore",
    [hold(0, 1), hold(10, 2), op(20, "acquire", { token: 5 }), write(1, 6)],
    [
      ["a third holder after the first", null, hold(100, 5), write(2, 4)],
      ["three holders", "3 clients held", hold(99, 5)],
      ["three current tokens", "2 older tokens", write(2, 7)],
    ],
  );
});

describe("shards", () => {
  const hold = (key: string, token: number) =>
    observe(token, "lease-valid", { key, token, from: token, until: 100 }, token);
  const checkpoint = (time: number, token: number, read: number) =>
    op(time, "checkpoint", { key: "a", token, read });
  cases(
    "shards",
    [hold("a", 5), checkpoint(10, 5, 0)],
    [
      ["owners of different shards", null, hold("b", 6), checkpoint(200, 7, 5)],
      ["two owners", "both held", hold("a", 6)],
      ["a lost checkpoint", "went back", checkpoint(200, 7, 0)],
      ["a stale checkpoint", "went back", checkpoint(200, 4, 5)],
    ],
  );
});

describe("register", () => {
  const write = (time: number, value: number, end = {}) => op(time, "write", [0, value], end);
  const read = (time: number, value: number | null) => op(time, "read", [0, value]);
  cases(
    "register",
    [write(0, 1)],
    [
      ["an unknown write that takes effect late", null, write(10, 2, unknown), read(20, 1), read(30, 2)],
      ["a write without a completion", null, write(10, 2).slice(0, 1), read(30, 2)],
      ["a stale read", "is stale", write(10, 2), read(20, 1)],
      ["a lost write", "is stale", read(20, null)],
      ["a read of a failed write", "fits no order", write(10, 2, failed), read(20, 2)],
      ["a wrong mismatch", "replace 1 with 2", op(10, "cas", [0, [1, 2]], { ...failed, error: "mismatch" })],
    ],
  );

  it("reduces a long history to the steps of the violation", () => {
    const legal = Array.from({ length: 100 }, (_, i) => [...write(i * 30, i), ...read(i * 30 + 10, i)]);
    const [result] = workloads.register!.check(
      historyOf(...legal, write(1_400, 777, unknown), read(1_520, 49)),
    );
    expect(result?.counterexample).toMatchObject([
      { text: "write 49", illegal: false },
      { text: "write 50", illegal: false },
      { text: "read → 49", illegal: true },
    ]);
  });

  it("keeps the read that proves that an unknown write took effect", () => {
    const history = historyOf(write(0, 1), write(10, 2, unknown), read(20, 2), read(30, 1));
    const texts = workloads.register!.check(history)[0]?.counterexample?.map(({ text }) => text);
    expect(texts).toEqual(["write 1", "write 2 (outcome unknown)", "read → 2", "read → 1"]);
  });
});

describe("counter", () => {
  const increment = (time: number, count: number | null, end = {}) => op(time, "increment", [0, count], end);
  cases(
    "counter",
    [increment(0, 1)],
    [
      ["an unknown increment that applied once", null, increment(10, null, unknown), increment(20, 3)],
      ["a duplicated increment", "increment → 3", increment(10, 3)],
      ["a lost increment", "is stale", op(10, "read", [0, 0])],
    ],
  );

  it("is unknown if the search exceeds its limit", () => {
    const call = {
      object: "counter",
      input: { kind: "increment" },
      output: { kind: "done" },
      text: "",
    } as const;
    const specification = { model: sessionCounterModel(), describe: String, translate: () => call };
    const operations = operationsOf(historyOf(increment(0, 1), increment(10, 2)));
    expect(checkLinearizable(specification, operations, { maxSteps: 1 }).valid).toBe("unknown");
  });
});

describe("machine", () => {
  const increment = (time: number, count: number, version: number, applied = version) =>
    op(time, "increment", [0, count, version, applied]);
  cases(
    "machine",
    [increment(0, 1, 1), observe(100, "majority", 2)],
    [
      ["an upgrade with a concurrent old command", null, increment(110, 3, 2), increment(112, 2, 1)],
      ["a command that only a canary can run", "before a majority", increment(50, 2, 2)],
      ["a command that old code applied", "by the code of version 1", increment(110, 2, 2, 1)],
      ["an outdated command", "after one of version 2", increment(110, 2, 2), increment(120, 3, 1)],
      ["a lost command", "is stale", increment(110, 1, 2)],
    ],
  );
});

describe("append", () => {
  const add = (key: number, value: number) => ["append", key, value];
  const read = (key: number, ...values: number[]) => ["r", key, values];
  const both = op(0, "txn", [add(0, 1), add(1, 2)], unknown);
  const neverRead = Array.from({ length: 30 }, (_, i) => op(0, "txn", [add(0, 10 + i)], unknown));
  cases("append", neverRead, [
    ["an unknown transaction that committed", null, both, op(10, "txn", [read(0, 1), read(1, 2)])],
    ["half of a transaction", "fits no order", both, op(10, "txn", [read(0, 1), read(1)])],
    ["a duplicated element", "fits no order", both, op(10, "txn", [read(0, 1, 1)])],
    ["write skew", "fits no order", op(0, "txn", [read(0), add(1, 1)]), op(1, "txn", [read(1), add(0, 2)])],
  ]);
});

describe("schedule", () => {
  const idOf = (second: number) => `schedule@${new Date(second * 1_000).toISOString()}`;
  const at = (f: string, second: number, term: number, step: number) =>
    observe(term, f, { id: idOf(second), term, step, cluster: "x" });
  const read = (seconds: number[], changes = {}) =>
    op(
      50,
      "final-read",
      seconds.map((second) => ({ id: idOf(second), status: "completed", term: 5, crashes: 0, ...changes })),
    );
  cases(
    "schedule",
    [1, 2, 3].flatMap((second) => [at("run-started", second, 5, 1), at("step-saved", second, 5, 2)]),
    [
      ["a resumed run", null, at("step-saved", 1, 4, 1), read([1, 2, 3])],
      ["a gap", "is missing", read([1, 3])],
      ["a missing first run", "is missing", read([2, 3])],
      ["a duplicate", "recorded twice", read([1, 2, 2])],
      ["a missed run", "status missed", read([1], { status: "missed" })],
      ["a result without a run", "did not finish", read([1, 2, 3, 4])],
      ["a repeated run", "started again", at("run-started", 1, 6, 0), read([1])],
      ["a lost checkpoint", "did not resume", at("step-saved", 1, 4, 2), read([1])],
    ],
  );
});

describe("bank", () => {
  const read = (...balances: number[]) => op(0, "read", Object.fromEntries(balances.entries()));
  cases(
    "bank",
    [],
    [
      ["the initial total", null, read(0, 40, 20, 20, 20)],
      ["a wrong total", "total of 95", read(15, 20, 20, 20, 20)],
      ["a negative balance", "-1", read(-1, 41, 20, 20, 20)],
      ["a missing account", "[40, 20, 20, 20]", read(40, 20, 20, 20)],
    ],
  );
});

describe("set", () => {
  const add = (time: number, element: number, end = {}) =>
    op(time, "add", { element, revision: element }, end);
  const read = (elements: number[], duplicates: number[] = []) =>
    op(900, "final-read", { elements, duplicates });
  const late = { time: 300 };
  cases(
    "set",
    [add(0, 1), add(400, 9_001)],
    [
      ["unknown adds with either outcome", null, add(9, 2, unknown), add(9, 3, unknown), read([1, 2, 9_001])],
      ["a lost element", "Element 1 was acknowledged", read([9_001])],
      ["a duplicate", "more than once", read([1, 9_001], [1])],
      ["a failed add that took effect", "its add failed", add(10, 2, failed), read([1, 2, 9_001])],
      ["a history without a final read", "No final read"],
      [
        "losses between a backup and its restore",
        null,
        restore,
        add(150, 2),
        add(190, 3, late),
        read([1, 9_001]),
      ],
      ["a loss from before the backup", "Element 1 ", restore, read([9_001])],
      ["a loss from after the restore", "Element 9001 ", restore, read([1])],
      [
        "a lost retry that the new cluster acknowledged",
        "9000",
        restore,
        add(190, 9_000, late),
        read([1, 9_001]),
      ],
    ],
  );
});

describe("watch", () => {
  const write = (time: number, value: number) => op(time, "write", { value, revision: value });
  const event = (revision: number, value = revision) => observe(500, "event", { watch: 1, revision, value });
  const progress = (revision: number) => observe(500, "progress", { watch: 1, revision, delivered: 2 });
  const final = op(900, "final-read", { watch: 1, revision: 4 });
  const ended = (error: string) => [observe(600, "watch-ended", { error }), ...op(900, "final-read", null)];
  const start = op(0, "watch", { watch: 1, revision: 0 });
  cases(
    "watch",
    [start, write(10, 1), write(150, 2), write(300, 4), event(1)],
    [
      ["all events in order", null, event(2), event(4), final],
      ["a gap", "did not deliver revision 2", event(4), final],
      ["progress past a revision without an event", null, event(2), progress(3), event(4), final],
      ["progress ahead of an event", "ahead of revision 4", event(2), progress(4), event(4), final],
      ["a repeated event", "revision 1 after revision 1", event(1), final],
      ["a stalled watch", "did not deliver revision 4", event(2), final],
      ["a value that nobody wrote", "never invoked", event(3), final],
      ["a write that applied twice", "two different revisions", event(2), event(3, 2), final],
      ["a stale start", "stale revision 1", op(400, "watch", { watch: 2, revision: 1 }), ended("CLOSED")],
      ["a watch that fails after a restore", null, restore, ended("CLUSTER_CHANGED")],
      ["a watch that ignores a restore", "across a restore", restore, event(2), event(4), final],
      ["a watch that ends silently", "no error", ended("no error")],
    ],
  );
});

describe("session", () => {
  const key = { key: 1, session: 7 };
  const read = (before: number[], keys: (typeof key)[], after: number[]) =>
    op(300, "read", { before, keys, after });
  cases(
    "session",
    [op(0, "attach", key), op(900, "final-read", [])],
    [
      ["a session that ends during a read", null, read([7], [key], []), read([7], [], [])],
      ["a key that disappears early", "missing from the open session", read([7], [], [7])],
      ["a key that outlives its session", "without an open session", read([], [key], [])],
      ["a key that nobody wrote", "never invoked", read([7], [key, { key: 2, session: 7 }], [7])],
      ["a session that never ends", "still exists", op(900, "final-read", [key])],
      ["a session id that a restored cluster uses again", null, restore, read([7], [], [7])],
      ["a key that survives a restore", "survived a restore", restore, read([7], [key], [7])],
    ],
  );
});

describe("lock and election", () => {
  const acquire = (time: number, token: number) => op(time, "acquire", { token });
  const hold = (from: number, token: number) =>
    observe(from, "lease-valid", { token, from, until: from + 1_900 }, token);
  const external = (time: number, token: number, end = {}) => op(time, "write-external", { token }, end);
  const overlap = [hold(5_000, 1), hold(6_000, 5)];
  const killed = (killTime: number) =>
    ({
      kind: "exit",
      time: 7_000,
      name: "c1",
      code: null,
      signal: "SIGKILL",
      expected: true,
      killTime,
    }) as const;
  const fastClock = (end: number) => ({ ...fault(0, end), exceedsClockBound: true });
  cases(
    "lock",
    [acquire(0, 1), acquire(100, 5), external(110, 5)],
    [
      ["a holder after an expiry", null, hold(10, 1), hold(2_000, 5)],
      ["a holder after a release", null, overlap, observe(5_500, "lease-ended", { token: 1 })],
      ["two holders", "both held the lease for 0.900 s", overlap, fault(0, 9_000), restore],
      ["a holder after a kill", null, overlap, killed(5_900)],
      ["a holder before a kill", "both held", overlap, killed(6_100)],
      ["two holders while a clock is too fast", null, overlap, fastClock(5_500)],
      ["two holders long after a clock fault", "both held", overlap, fastClock(3_900)],
      ["a lower token after a restore", "Token 3 was granted after token 5", restore, acquire(300, 3)],
      ["a repeated token", "granted twice", acquire(300, 5)],
      ["a write just before the next grant", null, op(99, "write", { token: 1, revision: 4 })],
      [
        "a stale write to the store",
        "accepted a write with token 1",
        op(99, "write", { token: 1, revision: 6 }),
      ],
      ["a rejected stale write", null, external(120, 1, failed)],
      ["a stale write to the external resource", "external resource is stale", external(120, 1)],
    ],
  );
});
