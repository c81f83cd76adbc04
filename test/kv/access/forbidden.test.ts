/** The check of what a session holds costs what the request costs, and follows every change. */
import { denial, hashState } from "@quorate/kv/machine";
import { asPrincipal, type Command, type Permission } from "@quorate/protocol";
import { asIndex, asTerm } from "@quorate/raft";
import fc from "fast-check";
import { beforeEach, expect, it } from "vitest";
import { acquireCommand } from "../machine/harness/leaseFixture.ts";
import { createLog, remove, restoredCopy } from "../machine/harness/log.ts";
import { execute, Fixture, inSession, put } from "./fixture.ts";

let fixture: Fixture;
let sequence: number;
beforeEach(() => {
  fixture = new Fixture();
  sequence = 0;
});

const run = (command: Command) => fixture.commit(command, inSession(fixture.session, ++sequence));
const attach = (key: string) => run({ ...put(key), attached: true });
const mayRenew = async () =>
  !(await fixture.isDenied("writer", { kind: "keepAlive", session: fixture.session }));

const narrowings: Command[] = [
  { kind: "revokeRole", name: "writer", role: "writer" },
  { kind: "removeRole", name: "writer" },
  { kind: "revokePermission", name: "writer", prefix: "app/" },
  { kind: "grantPermissions", name: "writer", permissions: [{ prefix: "app/", access: "read" }] },
];

it.each([false, true])("reads no key or lease to check a renewal or a close (denied: %s)", (isDenied) => {
  const { session, server, host } = fixture;
  attach(isDenied ? "other/k" : "app/k");
  run(acquireCommand(["app/lock"], "a"));
  for (const part of ["keys", "acquisitions"]) {
    Object.defineProperty(host.store.sessions.get(session), part, { get: () => expect.unreachable(part) });
  }
  const guard = server.access.authenticate(fixture.caller("writer"));
  if ("code" in guard) throw new Error(guard.reason);
  const lacking = [
    guard.lacksFor({ kind: "renewAll", sessions: [session], versions: [0] }),
    guard.lacksToPropose({ origin: { kind: "anonymous" }, command: { kind: "closeSession", session } }),
  ];
  expect(lacking.map(Boolean)).toEqual([isDenied, isDenied]);
});

it("allows a renewal again once the last forbidden key and lease are gone", async () => {
  expect(await mayRenew()).toBe(true);
  run(acquireCommand(["other/lock"], "a"));
  attach("other/k");
  attach("other/k");
  run({ kind: "cancelAcquire", sequence: 1 });
  expect(await mayRenew()).toBe(false);
  run(remove("other/k"));
  expect(await mayRenew()).toBe(true);
});

it.each(narrowings)(
  "counts again in steps after $kind, and agrees with a restored replica",
  async (command) => {
    const { machine, store } = fixture.host;
    for (let at = 0; at < 1_000; at += 1) attach(`app/${at}`);
    const entry = {
      index: asIndex(2_000),
      term: asTerm(1),
      kind: "command",
      data: execute(command).proposal,
    } as const;
    let steps = 0;
    for (const preparation = machine.prepare?.(entry); preparation?.next().done === false; ) steps += 1;
    expect(steps).toBeGreaterThanOrEqual(3);
    expect(await mayRenew()).toBe(true);
    machine.apply(entry);
    expect(await mayRenew()).toBe(false);
    expect(hashState(restoredCopy(store))).toBe(hashState(store));
  },
);

it("lets an administrator close a session whose owner may not", () => {
  attach("other/k");
  const { proposal } = execute({ kind: "closeSession", session: fixture.session });
  const admin = { user: "admin", via: "token", id: fixture.ids.get("admin") ?? 0 } as const;
  expect(fixture.node.commit(asPrincipal(proposal, admin)).result).toEqual({
    kind: "sessionClosed",
    existed: true,
  });
});

it("lists no keys if a read permission is revoked", () => {
  fixture.commit({
    kind: "grantPermissions",
    name: "writer",
    permissions: [{ prefix: "other/", access: "read" }],
  });
  attach("app/k");
  fixture.host.store.sessions.get(fixture.session)!.keys.keysArray = () => expect.unreachable();
  const { result } = fixture.commit({ kind: "revokePermission", name: "writer", prefix: "other/" });
  expect(result.kind).toBe("accessChanged");
});

const key = fc.string({
  unit: fc.constantFrom("a", "b", "q", "quorate/", "quorate/a/", "\xff"),
  maxLength: 3,
});

it("counts the same keys by their range as a restore does one by one", () => {
  const few = fc.array(key, { maxLength: 3 });
  const property = fc.property(key, few, few, (start, ends, prefixes) => {
    const log = createLog();
    log.run({
      kind: "addRole",
      name: "r",
      permissions: prefixes.map((prefix) => ({ prefix, access: "write" })),
    });
    log.run({ kind: "addUser", name: "u", roles: ["admin", "r"], hashes: [] });
    log.append(
      asPrincipal(execute({ kind: "openSession", ttlMs: 5_000 }).proposal, {
        user: "u",
        via: "certificate",
        id: 2,
      }),
    );
    for (const [at, end] of ends.entries()) {
      log.runIn(
        { session: 3, sequence: at + 1, ackedBelow: 1 },
        { ...put(start + end || "k"), attached: true },
      );
    }
    log.run({ kind: "revokeRole", name: "u", role: "admin" });
    expect(log.state.sessions.get(3)!.forbidden).toEqual(restoredCopy(log.state).sessions.get(3)!.forbidden);
  });
  fc.assert(property, { numRuns: 1_500 });
});

it("permits a range exactly if one of the user's permissions permits it alone", () => {
  const kind = fc.constantFrom("read", "write");
  const range = fc.tuple(key, key, key).map(([start, from, to]) => ({ from: start + from, to: start + to }));
  const user = { name: "u", id: 1, roles: ["r"], tokens: [] };
  const property = fc.property(
    fc.array(fc.record({ prefix: key, access: kind })),
    fc.record({ kind, range }),
    (all, required) => {
      const permits = (permissions: Permission[]): boolean => {
        const access = {
          users: new Map(),
          removals: new Map(),
          roles: new Map([["r", { name: "r", permissions }]]),
        };
        return denial({ ...fixture.host.store, access }, user, [required]) === undefined;
      };
      expect(permits(all)).toBe(all.some((one) => permits([one])));
    },
  );
  fc.assert(property, { numRuns: 3_000 });
});
