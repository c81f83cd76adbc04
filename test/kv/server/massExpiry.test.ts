import type { MachineHost } from "@quorate/kv";
import { isAlive } from "@quorate/kv/machine";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { Leadership } from "../../../packages/kv/src/server/tasks/leadership.ts";
import type { VirtualClock } from "../../harness/virtualClock.ts";
import { settle } from "../../transport/harness.ts";
import type { FakeRaftNode } from "../harness/fakeRaftNode.ts";
import { batchSize, heartbeatMs, SessionFixture, ttlMs } from "../harness/sessionFixture.ts";

let fixture: SessionFixture;
let clock: VirtualClock;
let host: MachineHost;
let node: FakeRaftNode;
let leadership: Leadership;

beforeEach(async () => {
  fixture = new SessionFixture();
  ({ clock, host, node } = fixture);
  leadership = fixture.start();
  await settle();
});

afterEach(() => {
  leadership.stop();
  expect(clock.timers).toBe(0);
});

function slowExpiries(durationMs: number): void {
  fixture.onExpiry(() => new Promise((resolve) => clock.after(durationMs, resolve)));
}

async function keepAlive(session: number): Promise<string> {
  return new Promise((resolve) => {
    const decide = leadership.current!.sessionExpirer.keepAlive(session, resolve);
    void node.readIndex().then(decide);
  });
}

describe("a mass expiry", () => {
  it("expires all sessions in batches", async () => {
    for (let n = 0; n < 100; n += 1) fixture.open();
    await clock.pass(ttlMs + 2 * heartbeatMs);
    expect(host.store.sessions.size).toBe(0);
    expect(fixture.expiries()).toHaveLength(100);
    const largest = Math.max(...node.proposed.map((data) => data.length));
    expect(largest).toBeLessThan(6 + batchSize * 6);
    expect(leadership.current!.sessionExpirer.tracked).toBe(0);
  });

  it("uses smaller batches for sessions with many attached keys", async () => {
    const sessions = Array.from({ length: 6 }, () => fixture.open());
    for (const session of sessions) {
      for (let n = 1; n <= 250; n += 1) fixture.attach(session, n, `${session}/${n}`);
    }
    const most = { keys: 0 };
    let before = host.store.pairs.size;
    host.observe({
      applied() {
        most.keys = Math.max(most.keys, before - host.store.pairs.size);
        before = host.store.pairs.size;
      },
    });
    await clock.pass(ttlMs + 2 * heartbeatMs);
    expect([host.store.sessions.size, host.store.pairs.size]).toEqual([0, 0]);
    expect(most.keys).toBe(500);
  });

  it("completes in one sweep even if each batch takes longer than an election timeout", async () => {
    for (let n = 0; n < 80; n += 1) fixture.open();
    await clock.pass(ttlMs - 100);
    slowExpiries(200);
    const { reads } = node;
    await clock.pass(100 + heartbeatMs + 5 * (200 + heartbeatMs) + 10);
    expect(host.store.sessions.size).toBe(0);
    expect(fixture.expiries()).toHaveLength(80);
    expect(node.reads - reads).toBe(1);
  });

  it("reads pending keep-alives after a process pause between batches", async () => {
    const sessions = Array.from({ length: 40 }, () => fixture.open());
    await clock.pass(ttlMs - 100);
    slowExpiries(20);
    await clock.pass(100 + heartbeatMs + 10);
    const proposed = new Set(fixture.expiries());
    expect(proposed.size).toBe(16);
    clock.stall(60_000);
    // The keep-alives that waited in the sockets are read in the next poll phase.
    const alive = sessions.filter((session) => !proposed.has(session));
    for (const session of alive) expect(await keepAlive(session)).toBe("alive");
    await clock.pass(1_000);
    expect(alive.filter((session) => !isAlive(host.store, session))).toEqual([]);
    expect(fixture.expiries()).toHaveLength(16);
  });
});
