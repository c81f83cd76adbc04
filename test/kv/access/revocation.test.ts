/** Credentials, prefixes, sessions, revocation and the audit log, at the frame level. */

import type { Caller } from "@quorate/base";
import type { Guard } from "@quorate/kv";
import {
  asPrincipal,
  type Command,
  encodeProposal,
  formatToken,
  maxPermissionsPerRole,
  maxRemovals,
  maxRoles,
  maxRolesPerUser,
  maxTokensPerUser,
  maxUsers,
  prefixRange,
  type RequestBody,
  type ResponseBody,
} from "@quorate/protocol";
import type { LocalStatus } from "@quorate/raft";
import { clientHello, hashSecret } from "@quorate/transport/links";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { hashState } from "../../../packages/kv/src/machine/index.ts";
import { settle } from "../../transport/harness.ts";
import { WatchWire } from "../harness/clientWire.ts";
import { Gate } from "../harness/fakeRaftNode.ts";
import { execute, Fixture, inSession, put, secret } from "./fixture.ts";

let fixture: Fixture;
beforeEach(() => {
  fixture = new Fixture();
});

const get = (key: string): RequestBody => ({ kind: "get", key, consistency: "linearizable" });
const revokeWriter: Command = { kind: "revokeRole", name: "writer", role: "writer" };

const certificateOf = (name: string, issuedMs = 1): Caller => ({ kind: "certificate", name, issuedMs });

function handshake(caller: Caller): string {
  const result = fixture.server.accept(clientHello(), caller);
  return result.kind === "refuse" ? result.code : "accepted";
}

function install(source: Fixture): void {
  const restoration = fixture.host.machine.restore();
  for (const chunk of source.host.machine.view().chunks()) restoration.add(chunk);
  restoration.finish();
}

describe("a credential", () => {
  it("must match the user, the id and the secret", () => {
    const id = fixture.ids.get("reader") ?? 0;
    expect(handshake({ kind: "token", token: formatToken("reader", id, secret) })).toBe("accepted");
    for (const token of [
      formatToken("reader", id, "6".repeat(64)),
      formatToken("admin", id, secret),
      formatToken("reader", 999, secret),
      "",
    ]) {
      expect(handshake({ kind: "token", token })).toBe("UNAUTHENTICATED");
    }
    expect(handshake(certificateOf("reader"))).toBe("accepted");
    expect(handshake(certificateOf("nobody"))).toBe("UNAUTHENTICATED");
    expect(JSON.stringify(fixture.audit)).not.toContain(secret);
  });

  it("is refused only temporarily by a follower that may be behind", () => {
    fixture.node.startTerm(2, false);
    expect(handshake({ kind: "token", token: formatToken("new", 999, secret) })).toBe("STARTING");
    expect(handshake(certificateOf("new"))).toBe("STARTING");
  });

  it("cannot be exchanged for another in the hello or in a proposal", async () => {
    const wire = new WatchWire();
    const result = fixture.server.accept(
      { ...clientHello(), "on-behalf-of": "certificate:admin" },
      fixture.caller("writer"),
    );
    if (result.kind === "accept") result.opened(wire);
    const principal = { user: "admin", via: "token", id: fixture.ids.get("admin") ?? 0 } as const;
    for (const key of ["app/a", "other"]) {
      wire.request({ kind: "execute", proposal: asPrincipal(execute(put(key)).proposal, principal) });
    }
    wire.request(get("other"));
    await settle();
    expect(wire.codes()).toEqual(["INVALID_ARGUMENT", "INVALID_ARGUMENT", "PERMISSION_DENIED"]);
  });
});

it.each([
  ["app/", "app/", "app0", true],
  ["app/", "app/", "app0\0", false],
  ["app/", "app/", "", false],
  ["app/", "app", "app0", false],
  ["", "", "", true],
  ["app/", "quorate/queue/app/", "quorate/queue/app0", true],
  ["app/", "quorate/checkpoint/quorate/once/app/a", "quorate/checkpoint/quorate/once/app/b", true],
  ["app/", "quorate/group/app/", "quorate/queue/app0", false],
  ["app/", "quorate/queue/app/", "quorate/queue0", false],
  ["app/", "quorate/queue/other/app/", "quorate/queue/other/app0", false],
  ["q", "qa", "qb", true],
  ["q", "q", "r", false],
  ["q", "quorate/queue/a", "quorate/queue/b", false],
  ["q", "quorate/checkpoint/quorate/once/a", "quorate/checkpoint/quorate/once/b", false],
  ["quorate/queue/", "quorate/queue/a", "quorate/queue/b", true],
])("the prefix %j covers the range from %j to %j: %s", async (prefix, from, to, isAllowed) => {
  fixture.addRoleAndUser("user", "read", prefix);
  const body = { kind: "listLeases", range: { from, to }, limit: 1, consistency: "local" } as const;
  expect(await fixture.isDenied("user", body)).toBe(!isAllowed);
});

it("every user sees that the store is full, but not what fills it", async () => {
  fixture.host.store.bytes = fixture.host.store.limits.quotaBytes;
  expect(await fixture.send("writer", { kind: "status" })).toMatchObject([
    { status: { warnings: [{ code: "WRITES_REFUSED" }] } },
  ]);
});

it("only a monitor sees status warnings, and no one sees token hashes", async () => {
  fixture.host.store.graceMs = 1_000;
  expect(await fixture.send("writer", { kind: "status" })).toMatchObject([{ status: { warnings: [] } }]);
  expect(await fixture.send("monitor", { kind: "status" })).toMatchObject([
    { status: { warnings: [{ message: expect.any(String) }] } },
  ]);
  const [body] = await fixture.send("admin", { kind: "listAccess" });
  expect(body?.kind === "access" && body.listing.users[0]?.tokens).toEqual([{ id: 2, hash: "" }]);
});

describe("a session", () => {
  it("does not give its stored responses to another user", async () => {
    await fixture.send("writer", execute(put("app/a"), inSession(fixture.session)));
    expect(await fixture.isDenied("wrongPrefix", execute(put("app2/a"), inSession(fixture.session)))).toBe(
      true,
    );
  });

  it("cannot be used by a request that arrived before it was opened", async () => {
    const gate = new Gate();
    fixture.node.onRead = fixture.node.onPropose = () => gate.promise;
    const wire = fixture.connect("writer");
    const session = fixture.session + 1;
    wire.request({ kind: "renew", session, version: 0 }, execute(put("app/a"), inSession(session)));
    await settle();
    fixture.commit({ kind: "openSession", ttlMs: 60_000 });
    gate.open();
    await settle();
    expect(wire.codes().sort()).toEqual(["PERMISSION_DENIED", "UNAVAILABLE"]);
  });

  it("does not pass to a new user of the same name, and neither does a token", async () => {
    const old = fixture.caller("writer");
    await fixture.send("writer", execute({ ...put("app/a"), attached: true }, inSession(fixture.session)));
    fixture.commit({ kind: "removeUser", name: "writer" });
    fixture.addUser("writer");
    expect(handshake(old)).toBe("UNAUTHENTICATED");
    expect(await fixture.isDenied("writer", { kind: "keepAlive", session: fixture.session })).toBe(true);
  });

  it("is not renewed while it holds something that its user may no longer write", async () => {
    const keepAlive = { kind: "keepAlive", session: fixture.session } as const;
    await fixture.send("writer", execute({ ...put("app/a"), attached: true }, inSession(fixture.session)));
    expect(await fixture.isDenied("writer", keepAlive)).toBe(false);
    fixture.commit(revokeWriter);
    expect(await fixture.isDenied("writer", keepAlive)).toBe(true);
  });
});

describe.each<Command>([
  revokeWriter,
  { kind: "removeUser", name: "writer" },
  { kind: "removeRole", name: "writer" },
  { kind: "revokeTokens", name: "writer", ids: [4] },
  { kind: "revokePermission", name: "writer", prefix: "app/" },
])("$kind", (revocation) => {
  it("stops a write that is already proposed", async () => {
    fixture.node.onPropose = () => void fixture.commit(revocation);
    expect(await fixture.send("writer", execute(put("app/a")))).toMatchObject([
      { failure: { outcome: "none" } },
    ]);
    expect(fixture.host.store.revision).toBe(0);
  });

  it.each(["entry", "snapshot"])("ends watches and pending reads if it arrives as %s", async (way) => {
    const gate = new Gate();
    fixture.node.onRead = () => gate.promise;
    const wires = [fixture.connect("writer"), fixture.connect("reader")];
    for (const wire of wires) {
      wire.watch({ range: prefixRange("app/") });
      wire.request(get("app/a"));
    }
    await settle();
    const source = way === "entry" ? fixture : new Fixture();
    source.commit(revocation);
    source.commit(put("app/a"));
    if (source !== fixture) install(source);
    gate.open();
    await settle();
    await fixture.clock.pass(100);
    expect(wires.map((wire) => wire.codes().sort())).toEqual([
      ["UNAVAILABLE", "watching"],
      ["changed", "got", "watching"],
    ]);
    expect(wires.map(({ closeReason }) => closeReason !== undefined)).toEqual([true, false]);
  });
});

describe("a node that is behind", () => {
  it("does not deny a request that a new permission allows", async () => {
    fixture.node.onRead = () => void fixture.commit({ kind: "grantRole", name: "monitor", role: "reader" });
    expect(await fixture.send("monitor", get("app/a"))).toMatchObject([{ failure: { retryable: true } }]);
  });

  it("does not obey a removed administrator", async () => {
    fixture.node.onRead = () => void fixture.commit({ kind: "removeUser", name: "admin" });
    await fixture.send("admin", { kind: "transfer", target: "b" });
    expect(fixture.node.status().role).toBe("leader");
  });
});

describe("the certificate of a removed user", () => {
  const add = (name: string): unknown => fixture.commit({ kind: "addUser", name, roles: [], hashes: [] });
  const remove = (name: string, timeMs: number): unknown =>
    fixture.node.commit(
      encodeProposal({ origin: { kind: "anonymous" }, command: { kind: "removeUser", name }, timeMs }),
    );
  const accepts = (name: string, ...issuedMs: number[]): boolean[] =>
    issuedMs.map((each) => handshake(certificateOf(name, each)) === "accepted");
  const upgrade = (): unknown =>
    fixture.commit({ kind: "raiseVersion", leaderTerm: 1, version: 2, release: "1.0.0" });

  it("stays invalid after a snapshot, and after a removal by a leader whose clock is behind", () => {
    upgrade();
    remove("reader", 5_000);
    for (const _ of ["before the user is added", "after that"]) {
      const source = fixture;
      fixture = new Fixture();
      install(source);
      add("reader");
      expect(accepts("reader", 5_000, 5_001)).toEqual([false, true]);
    }
    remove("reader", 3_000);
    for (const name of ["reader", "new"]) add(name);
    expect([...accepts("reader", 5_000), ...accepts("new", 1)]).toEqual([false, true]);
  });

  it("stays invalid when the list of removals is full", () => {
    upgrade();
    remove("reader", 5_000);
    for (let count = 0; count <= maxRemovals; count += 1) {
      add(`u${count}`);
      remove(`u${count}`, count === 0 ? 4_000 : 6_000);
    }
    add("reader");
    expect([...accepts("reader", 5_000, 5_001), ...accepts("writer", 1)]).toEqual([false, true, true]);
    expect(fixture.host.store.access.removals.size).toBe(maxRemovals + 1);
  });

  it("is not remembered at cluster version 1, whose state older releases share", () => {
    remove("reader", 5_000);
    add("reader");
    expect([accepts("reader", 1), fixture.host.store.access.removals.size]).toEqual([[true], 0]);
  });
});

it("an administrator who removes itself gets the result", async () => {
  expect(await fixture.send("admin", execute({ kind: "removeUser", name: "admin" }))).toMatchObject([
    { result: { kind: "accessChanged" } },
  ]);
});

it("a snapshot restores users, roles and session owners", async () => {
  const source = new Fixture();
  source.addRoleAndUser("new", "read", "\u00ff");
  install(source);
  expect(fixture.host.store.access).toEqual(source.host.store.access);
  expect(hashState(fixture.host.store)).toBe(hashState(source.host.store));
  expect(await fixture.isDenied("writer", { kind: "keepAlive", session: fixture.session })).toBe(false);
});

it("users, roles, tokens and permissions are limited", () => {
  const fill = (room: number, command: (name: string) => Command): void => {
    const results = Array.from(
      { length: room + 1 },
      (_, at) => fixture.commit(command(`n${at}`)).result.kind,
    );
    expect(results.slice(-2)).toEqual(["accessChanged", "tooLarge"]);
  };
  fill(maxRoles - 3, (name) => ({ kind: "addRole", name, permissions: [] }));
  fill(maxUsers - 6, (name) => ({ kind: "addUser", name, roles: [], hashes: [] }));
  fill(maxRolesPerUser, (role) => ({ kind: "grantRole", name: "n0", role }));
  fill(maxTokensPerUser, (name) => ({ kind: "addToken", name: "n0", hash: hashSecret(name) }));
  fill(maxPermissionsPerRole, (prefix) => ({
    kind: "grantPermissions",
    name: "n0",
    permissions: [{ prefix, access: "read" }],
  }));
});

describe("the audit log", () => {
  it("records an action without its hash, even if the client has left", async () => {
    await fixture.send("admin", execute(put("a")));
    const gate = new Gate();
    fixture.node.onPropose = () => gate.promise;
    await fixture.send("admin", execute({ kind: "addToken", name: "reader", hash: hashSecret("x") }));
    gate.open();
    await settle();
    expect(fixture.audit).toEqual([
      {
        audit: "action",
        actor: { user: "admin", via: "token", id: fixture.ids.get("admin") },
        action: "addToken",
        details: { kind: "addToken", name: "reader" },
        result: "accessChanged",
        message: expect.any(String),
      },
    ]);
  });

  it.each([
    ["has no leader", { notReadyReason: "noLeader" }, true, 0],
    ["has not caught up since its start", {}, false, 0],
    ["has not applied its whole log", { lastIndex: 999 }, true, 0],
    ["is up to date", {}, true, 1],
  ])(
    "records an unknown token only if it should be known: a follower that %s",
    (_, changes, hasCaughtUp, count) => {
      const status = { ...fixture.node.status(), role: "follower", ...changes } as LocalStatus;
      vi.spyOn(fixture.node, "status").mockReturnValue(status);
      fixture.node.hasCaughtUp = hasCaughtUp;
      expect(handshake({ kind: "token", token: formatToken("new", 999, secret) })).toBe("STARTING");
      expect([fixture.audit.length, fixture.server.access.audit.denials]).toEqual([count, count]);
    },
  );

  it("of a node that is behind records a wrong secret, but not an unknown certificate", () => {
    fixture.node.startTerm(2, false);
    handshake(certificateOf("new"));
    handshake({
      kind: "token",
      token: formatToken("reader", fixture.ids.get("reader") ?? 0, "6".repeat(64)),
    });
    expect(fixture.audit).toMatchObject([{ audit: "denied", actor: { via: "token" } }]);
  });

  it("omits the requests that a stopping node repeats until it may hand over its vote", () => {
    const changes = [{ kind: "handOver", member: fixture.node.member }] as const;
    const failure = {
      code: "MEMBERSHIP_CHANGE_REJECTED",
      message: "",
      retryable: false,
      outcome: "none",
    } as const;
    for (const name of ["peer", "admin"]) {
      const guard = fixture.server.access.authenticate(fixture.caller(name)) as Guard;
      guard.recorderFor({ kind: "changeMembers", changes, ifIndex: -1 })?.({
        kind: "failed",
        failure,
      } as ResponseBody);
    }
    expect(fixture.audit).toMatchObject([{ actor: { user: "admin" } }]);
  });

  it("counts a flood of denials, and still records other users", async () => {
    for (let count = 0; count < 100; count += 1) handshake({ kind: "token", token: "guess" });
    await fixture.send("reader", get("other"));
    await fixture.clock.pass(10_000);
    expect(fixture.audit.slice(20)).toMatchObject([
      { actor: { user: "reader" } },
      { audit: "omitted", count: 80 },
    ]);
  });
});
