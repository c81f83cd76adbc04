/** The quota covers leases, stored responses have a total bound, and a full store can still be emptied. */

import {
  getLease,
  quotaWarning,
  restoreContent,
  type StoreState,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import { type Command, maxSessionResponseBytes, resultBytes } from "@quorate/protocol";
import fc from "fast-check";
import { beforeEach, describe, expect, it } from "vitest";
import { acquireCommand, due, expire, grantedTerm, TestSession } from "./harness/leaseFixture.ts";
import { leaseHistories } from "./harness/leaseHistories.ts";
import { createLog, type Log, put, remove, replay } from "./harness/log.ts";

const quotaBytes = 1_048_576;
let log: Log;

beforeEach(() => {
  log = createLog();
  log.run({ kind: "setLimits", limits: { quotaBytes } });
});

function acquire(name: string, dataBytes: number): Command {
  return { ...acquireCommand([name], ""), data: new Uint8Array(dataBytes) } as Command;
}

function proclaim(name: string, term: number, dataBytes: number): Command {
  return { kind: "updateLease", lease: { name, term }, data: new Uint8Array(dataBytes), format: "bytes" };
}

function snapshotOf(state: StoreState): Uint8Array {
  return Buffer.concat([...writeContent(viewOf(state))]);
}

describe("the quota", () => {
  it.each<[string, (n: number) => Command]>([
    ["data of held leases", (n) => acquire(`lease ${n}`, 65_536)],
    ["data of waiters", () => acquire("lease", 65_536)],
    [
      "lease names",
      (n) =>
        acquireCommand(
          Array.from({ length: 32 }, (_, at) => `${n}/${at}`.padEnd(512)),
          "",
        ),
    ],
  ])("counts %s", (_, command) => {
    const client = new TestSession(log);
    const results = Array.from({ length: 100 }, (_, n) => client.run(command(n)).kind);
    expect(results.at(-1)).toBe("quotaExceeded");
    expect(snapshotOf(log.state).length).toBeLessThan(2 * quotaBytes);
    expect(quotaWarning(log.state)?.message).toMatch(/uses are: \d+ bytes for leases \([^)]*\)\./);
    expect(log.run(put("key", new Uint8Array(70_000))).kind).toBe("quotaExceeded");
    expire(log, client);
    expect([log.state.leaseBytes, log.state.responseBytes]).toEqual([0, 0]);
  });

  it("counts a name until its lock delay ends", () => {
    const client = new TestSession(log);
    const term = grantedTerm(client.acquire("lease", { lockDelayMs: 1_000 }));
    expire(log, client);
    expect(log.state.leaseBytes).toBe(128 + "lease".length);
    due(log, "endDelay", "lease", term);
    expect(log.state.leaseBytes).toBe(0);
  });

  it("keeps a reserve for leases if keys fill the store", () => {
    expect(log.run(put("k", new Uint8Array(quotaBytes - 65))).kind).toBe("put");
    const client = new TestSession(log);
    const term = grantedTerm(client.acquire("lease"));
    expect(client.run(proclaim("lease", term, 100)).kind).toBe("leaseDone");
    expect(client.run(proclaim("lease", term, 65_536)).kind).toBe("quotaExceeded");
    expect(getLease(log.state, "lease").data).toHaveLength(100);
  });

  it("lets clients connect, shrink, release, claim, delete and raise the quota while it is exceeded", () => {
    const holder = new TestSession(log);
    const waiter = new TestSession(log);
    log.run(put("key", "value"));
    const term = grantedTerm(holder.run(acquire("lease", 65_536)));
    waiter.run(acquire("lease", 65_536));
    log.run({ kind: "setLimits", limits: { quotaBytes: 65_536 } });
    const operator = new TestSession(log);
    expect(operator.acquire("other").kind).toBe("quotaExceeded");
    expect(holder.run(proclaim("lease", term, 60_000)).kind).toBe("leaseDone");
    expect(holder.release("lease", term).kind).toBe("leaseDone");
    expect(waiter.claim("lease", term + 1).kind).toBe("leaseDone");
    expect(operator.run(remove("key"))).toMatchObject({ existed: true });
    operator.run({ kind: "setLimits", limits: { quotaBytes } });
    expect(operator.acquire("other").kind).toBe("leaseGranted");
  });

  it("has the same totals after any commands as after restoring a snapshot", () => {
    fc.assert(
      fc.property(leaseHistories, ({ entries }) => {
        const state = replay(entries);
        const restoration = restoreContent();
        restoration.add(snapshotOf(state));
        const restored = restoration.finish();
        expect([state.leaseBytes, state.responseBytes]).toEqual([
          restored.leaseBytes,
          restored.responseBytes,
        ]);
      }),
      { numRuns: 300 },
    );
  });
});

describe("stored responses at their total bound", () => {
  const readAndDelete: Command = {
    kind: "transaction",
    compares: [],
    onSuccess: [
      { kind: "get", key: "large" },
      { kind: "delete", key: "small" },
    ],
    onFailure: [],
  };
  let readers: TestSession[];

  beforeEach(() => {
    log.run(put("large", new Uint8Array(1_000_000)));
    readers = Array.from({ length: 20 }, () => new TestSession(log));
    for (const reader of readers) reader.run(readAndDelete);
    log.run(put("small", "value"));
  });

  it("defer a large transaction without any effect until space is free", () => {
    const stored = [...log.state.sessions.values()].flatMap(({ responses }) => [...responses.values()]);
    expect(stored.reduce((sum, answer) => sum + resultBytes(answer), 0)).toBeLessThan(
      maxSessionResponseBytes + quotaBytes,
    );
    const client = new TestSession(log);
    expect(client.run(readAndDelete, 1).kind).toBe("responsesFull");
    expect(log.state.pairs.get("small")).toBeDefined();
    expire(log, ...readers);
    expect(client.run(readAndDelete, 1).kind).toBe("transacted");
  });

  it("leave each session a few small commands, and always its oldest one", () => {
    const client = new TestSession(log);
    const results = Array.from({ length: 20 }, (_, n) => client.run(remove("small"), n + 2).kind);
    expect(results.indexOf("responsesFull")).toBe(8);
    expect(log.runIn({ session: client.id, sequence: 10, ackedBelow: 10 }, remove("large"))).toMatchObject({
      existed: true,
    });
  });
});
