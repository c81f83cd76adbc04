/** No user can turn a failure detector against another user, or against the node. */
import { silentLogger } from "@quorate/base";
import { defaultServerLimits } from "@quorate/kv";
import { viewOf, writeContent } from "@quorate/kv/machine";
import { asPrincipal, type CommandOf, warningOf } from "@quorate/protocol";
import { clientHello } from "@quorate/transport/links";
import { beforeEach, describe, expect, it } from "vitest";
import { Witness } from "../../../packages/kv/src/server/tasks/witness.ts";
import { settle } from "../../transport/harness.ts";
import { ClientWire } from "../harness/clientWire.ts";
import { Gate } from "../harness/fakeRaftNode.ts";
import { execute, Fixture } from "./fixture.ts";

let fixture: Fixture;
beforeEach(() => {
  fixture = new Fixture();
});

function openSession(user: string, ids: Partial<CommandOf<"openSession">>): number {
  const { proposal } = execute({ kind: "openSession", ttlMs: 600_000, ...ids });
  return fixture.node.commit(asPrincipal(proposal, { user, via: "token", id: fixture.ids.get(user) ?? 0 }))
    .index;
}

/** Returns a connection whose `hangUp` counts as a break. */
function connect(user: string, clientId: string): ClientWire {
  const wire = new ClientWire();
  const answer = fixture.server.accept({ ...clientHello(), "client-id": clientId }, fixture.caller(user));
  if (answer.kind === "refuse") throw new Error(answer.reason);
  answer.opened(wire);
  return wire;
}

async function areOpenLater(...sessions: number[]): Promise<boolean[]> {
  await fixture.clock.pass(1_000);
  await settle();
  return sessions.map((session) => fixture.host.store.sessions.has(session));
}

describe("a connection with the client id of another user", () => {
  it("ends only the sessions of its own user when it breaks", async () => {
    const sessions = ["writer", "backup"].map((user) => openSession(user, { clientId: "ab" }));
    connect("backup", "ab").hangUp("BROKEN");
    expect(await areOpenLater(...sessions)).toEqual([true, false]);
  });

  it("does not stand in for that user's connection", async () => {
    const session = openSession("writer", { clientId: "ab" });
    connect("backup", "ab");
    connect("writer", "ab").hangUp("BROKEN");
    expect(await areOpenLater(session)).toEqual([false]);
  });

  it("does not hide the return of that user", async () => {
    const session = openSession("writer", { clientId: "ab" });
    openSession("backup", { clientId: "ab" });
    for (const wire of [connect("writer", "ab"), connect("backup", "ab")]) wire.hangUp("BROKEN");
    connect("writer", "ab");
    expect(await areOpenLater(session)).toEqual([true]);
  });
});

it("many broken connections cause only a few entries at a time, and a few log records", async () => {
  const gate = new Gate();
  fixture.node.onPropose = () => gate.promise;
  for (let at = 0; at < 30; at += 1) {
    openSession("reader", { clientId: String(at) });
    connect("reader", String(at)).hangUp("BROKEN");
  }
  await areOpenLater();
  expect(fixture.node.proposed).toHaveLength(defaultServerLimits.maxBatchesInFlight);
  gate.open();
  await expect.poll(() => fixture.host.store.sessions.keysArray()).toEqual([fixture.session]);
  expect(fixture.messages.filter((message) => message.includes("connection broke"))).toHaveLength(20);
});

it("a backup has no id of a failure detector, although a snapshot has", async () => {
  const ids = { lifeline: "1-feedface", clientId: "decafbad" };
  openSession("writer", ids);
  const [taken] = await fixture.send("backup", { kind: "takeSnapshot" });
  if (taken?.kind !== "snapshotTaken") throw new Error("No backup was taken.");
  const parts: Uint8Array[] = [];
  while (parts.at(-1)?.length !== 0) {
    const [part] = await fixture.send("backup", {
      kind: "snapshotPart",
      snapshot: taken.snapshot,
      part: parts.length,
    });
    if (part?.kind !== "snapshotPart") throw new Error("A part is missing.");
    parts.push(part.bytes);
  }
  const found = (content: Uint8Array[]) =>
    Object.values(ids).filter((id) => Buffer.concat(content).includes(id));
  expect(found(parts)).toEqual([]);
  expect(found([...writeContent(viewOf(fixture.host.store))])).toHaveLength(2);
});

it("a witness watches only a share of its processes for one user, and says so", async () => {
  const { node, host, clock } = fixture;
  const watched = new Set<string>();
  const witness = new Witness({
    node,
    clock,
    store: host.store,
    limits: defaultServerLimits,
    logger: silentLogger,
    submit: (proposal) => node.propose(proposal),
    lifelines: {
      capacity: 8,
      wasReached: () => true,
      connect(lifeline) {
        watched.add(lifeline);
        return () => void watched.delete(lifeline);
      },
    },
  });
  const start = (user: string, lifeline: string): number => {
    const session = openSession(user, { lifeline });
    witness.sessions.update(session);
    return session;
  };
  const [first = 0] = [..."012345678"].map((lifeline) => start("reader", lifeline));
  for (const lifeline of "abc") start("admin", lifeline);
  start("writer", "f");
  await settle();
  expect([...watched].sort().join("")).toBe("01abcf");
  expect(witness.warnings()).toEqual([warningOf({ code: "WITNESS_FULL", user: "reader", limit: 2 })]);
  fixture.commit({ kind: "closeSession", session: first });
  witness.sessions.update(first);
  await settle();
  expect([...watched].sort().join("")).toBe("12abcf");
});
