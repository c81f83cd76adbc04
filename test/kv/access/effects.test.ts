/** Tries every route to each effect that a command does not name, and every way to fill a log without an effect. */
import { asPrincipal, type Command, type Origin, type RequestBody } from "@quorate/protocol";
import { beforeEach, describe, expect, it } from "vitest";
import { hashState } from "../../../packages/kv/src/machine/index.ts";
import { settle } from "../../transport/harness.ts";
import { execute, Fixture, inSession, put } from "./fixture.ts";

let fixture: Fixture;
let sequence: number;
beforeEach(() => {
  fixture = new Fixture();
  sequence = 0;
});

const next = (): Origin => inSession(fixture.session, ++sequence);
const transaction = { kind: "transaction", compares: [], onSuccess: [], onFailure: [] } as const;
const data = { format: "bytes", data: Uint8Array.of() } as const;
const acquire = (...names: string[]) =>
  ({
    kind: "acquireLease",
    names,
    wait: true,
    priority: 0,
    requestHandover: false,
    holder: "",
    lockDelayMs: 0,
    ...data,
  }) as const;
const leaseOf = (name: string) => ({ name, term: fixture.host.store.leases.get(name)?.term ?? 0 });

async function flood(user: string, count: number, body: () => RequestBody): Promise<void> {
  const wire = fixture.connect(user);
  for (let at = 0; at < count; at += 1) {
    wire.request(body());
    await settle();
  }
}

describe("a user who lost the permission for app2/", () => {
  const revoke = () => fixture.commit({ kind: "revokeRole", name: "writer", role: "wrongPrefix" });
  const grant = () => fixture.commit({ kind: "grantRole", name: "writer", role: "wrongPrefix" });
  beforeEach(() => void grant());

  /** Both the server and the state machine must deny the request, and only because of that permission. */
  async function expectDenied(body: RequestBody): Promise<void> {
    revoke();
    const before = hashState(fixture.host.store);
    expect(await fixture.isDenied("writer", body)).toBe(true);
    if (body.kind === "execute") {
      const principal = { user: "writer", via: "token", id: fixture.ids.get("writer") ?? 0 } as const;
      expect(fixture.node.commit(asPrincipal(body.proposal, principal)).result).toEqual({ kind: "denied" });
    }
    expect(hashState(fixture.host.store)).toBe(before);
    grant();
    expect(await fixture.isDenied("writer", body)).toBe(false);
  }

  const sessionRoutes: Record<string, (session: number) => RequestBody> = {
    "closing its session from outside": (session) => execute({ kind: "closeSession", session }),
    keepAlive: (session) => ({ kind: "keepAlive", session }),
    renew: (session) => ({ kind: "renew", session, version: 0 }),
    renewAll: (session) => ({ kind: "renewAll", sessions: [session], versions: [0] }),
  };
  const ownRoutes = {
    ...sessionRoutes,
    "closing its session": (session: number) => execute({ kind: "closeSession", session }, next()),
  };

  it.each(Object.entries(ownRoutes))("cannot delete or keep an attached key by %s", (_, route) => {
    fixture.commit({ ...put("app2/k"), attached: true }, next());
    return expectDenied(route(fixture.session));
  });

  it.each(
    Object.entries<(session: number) => RequestBody>({
      ...sessionRoutes,
      revoking: () => execute({ kind: "closeAliasedSession", alias: 7n }),
    }),
  )("cannot delete or keep the key of an etcd lease by %s", async (_, route) => {
    await fixture.send("writer", execute({ kind: "openAliasedSession", alias: 7n, ttlMs: 60_000 }));
    fixture.commit({ ...transaction, onSuccess: [{ ...put("app2/k"), alias: 7n }] });
    await expectDenied(route(fixture.host.store.aliases.get(7n) ?? 0));
  });

  const onGrant = (command: (lease: { name: string; term: number }) => Command) => () =>
    execute(command(leaseOf("app/a")), next());
  it.each(
    Object.entries({
      ...ownRoutes,
      cancelling: onGrant(() => ({ kind: "cancelAcquire", sequence: 1 })),
      "releasing its other name": onGrant((lease) => ({ kind: "releaseLease", lease })),
      "losing its other name": onGrant((lease) => ({ kind: "loseLease", lease })),
      "claiming its other name": onGrant((lease) => ({ kind: "claimLease", lease })),
      "updating its other name": onGrant((lease) => ({ kind: "updateLease", lease, ...data })),
      "downgrading its other name": onGrant(({ name, term }) => ({
        ...acquire(name),
        capacity: 2,
        downgrades: term,
      })),
    }),
  )("cannot end, change or keep a grant by %s", (_, route) => {
    fixture.commit(acquire("app/a", "app2/a"), next());
    return expectDenied(route(fixture.session));
  });

  it("cannot claim a grant by releasing one of its names", async () => {
    fixture.commit(acquire("app/a"), next());
    fixture.commit(acquire("app/a", "app2/a"), next());
    revoke();
    await fixture.send("writer", execute({ kind: "releaseLease", lease: leaseOf("app/a") }, next()));
    expect(fixture.host.store.leases.get("app2/a")?.grants).toMatchObject([{ claimed: false }]);
  });

  it.each(["cancelAcquire", "closeSession"] as const)("can stop waiting with %s", async (kind) => {
    const other = fixture.commit({ kind: "openSession", ttlMs: 60_000 }).index;
    fixture.commit(acquire("app2/a"), inSession(other));
    fixture.commit(acquire("app2/a"), next());
    revoke();
    await fixture.send("writer", execute({ kind, sequence: 1, session: fixture.session }, next()));
    expect(fixture.host.store.leases.get("app2/a")?.queue).toEqual([]);
  });
});

describe("the audit log", () => {
  it.each<[string, RequestBody]>([
    ["reader", execute({ kind: "closeSession", session: 1 })],
    ["admin", execute({ kind: "closeSession", session: 1 })],
    ["peer", execute({ kind: "removeUser", name: "nobody" })],
    ["admin", execute({ kind: "breakLease", name: "free", force: false, afterMs: 0 })],
    ["admin", execute({ kind: "compact", revision: 99 })],
    ["admin", execute({ kind: "skipGracePeriod" })],
    ["admin", execute({ kind: "setLimits", limits: {} })],
  ])("limits the records of actions without an effect (%s, %#)", async (user, body) => {
    await flood(user, 30, () => body);
    await fixture.clock.pass(10_000);
    expect(fixture.audit.slice(19)).toMatchObject([{ audit: "action" }, { audit: "omitted", count: 10 }]);
  });

  it("limits the records of a user who closes its own sessions, but not an administrator's", async () => {
    for (const user of ["writer", "admin"]) {
      await flood(user, 30, () => {
        const session = fixture.commitAsWriter({ kind: "openSession", ttlMs: 60_000 }).index;
        return execute({ kind: "closeSession", session });
      });
      expect(fixture.audit.splice(0)).toHaveLength(user === "admin" ? 30 : 20);
    }
  });

  it("records a user's first denial and first backup, whatever came before", async () => {
    const { audit } = fixture.server.access;
    for (let at = 0; at < 1_000; at += 1) audit.denied({ via: "token", user: `u${at % 50}` }, "get", "No.");
    await flood("backup", 30, () => execute({ kind: "closeSession", session: 1 }));
    await flood("backup", 2, () => ({ kind: "takeSnapshot" }));
    await flood("backup", 2, () => ({ kind: "listAccess" }));
    expect(fixture.audit.slice(500)).toMatchObject([
      { action: "closeSession" },
      { action: "takeSnapshot" },
      { audit: "denied" },
    ]);
  });
});

it("warns of only some of the leases that a user makes flap", async () => {
  await fixture.clock.pass(1_000);
  for (let at = 0; at < 5 * 30; at += 1) {
    const name = `app/${at % 30}`;
    fixture.commit(acquire(name), next());
    fixture.commit({ kind: "loseLease", lease: leaseOf(name) }, next());
  }
  expect(fixture.server.warnings().filter(({ code }) => code === "LEASE_FLAPPING")).toHaveLength(8);
});

it("an exhausted disk gets only a bounded number of commands that finish nothing", async () => {
  const { node, session } = fixture;
  fixture.commit(acquire("app/a"), next());
  node.lowDisks = () => [{ member: node.member, level: "exhausted" }];
  const lease = { name: "app/a", term: 99 };
  for (const command of [
    { kind: "releaseLease", lease },
    { kind: "loseLease", lease },
    { kind: "claimLease", lease },
    { kind: "cancelAcquire", sequence: 99 },
    { kind: "closeSession", session: 1 },
    { kind: "closeAliasedSession", alias: 7n },
  ] as const) {
    expect(await fixture.send("writer", execute(command, next()))).toMatchObject([
      { failure: { code: "QUOTA_EXCEEDED" } },
    ]);
  }
  await flood("writer", 30, () => execute({ kind: "claimLease", lease: leaseOf("app/a") }, next()));
  expect(node.proposed).toHaveLength(8);
  await fixture.send("writer", execute({ kind: "closeSession", session }, next()));
  expect(fixture.host.store.sessions.size).toBe(0);
});
