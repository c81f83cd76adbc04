/** Tries every request, command and HTTP route as every kind of caller. */

import { join } from "@quorate/node";
import { type Command, commandSpecs, type KeyRange, type RequestBody, requestSpecs } from "@quorate/protocol";
import { clientHello } from "@quorate/transport/links";
import { describe, expect, it, onTestFinished } from "vitest";
import { hashState } from "../../../packages/kv/src/machine/index.ts";
import { httpRoutes } from "../../../packages/node/src/routes.ts";
import { commandExamples, requestExamples } from "../../golden/examples.ts";
import { execute, Fixture, inSession, put } from "./fixture.ts";

const users = ["wrongPrefix", "reader", "writer", "monitor", "backup", "admin", "peer"];
const allowed = {
  public: ["anonymous", ...users],
  user: users,
  read: ["reader", "writer", "admin", "peer"],
  write: ["writer", "admin", "peer"],
  owner: ["writer", "admin", "peer"],
  monitor: ["monitor", "admin", "peer"],
  backup: ["backup", "admin", "peer"],
  admin: ["admin", "peer"],
  peer: ["peer"],
  internal: [] as string[],
};
type Level = keyof typeof allowed;
type Example = Command | RequestBody;

/** The specification. It is deliberately not derived from the rules that it tests. */
const levels: Record<string, Level> = {
  status: "user",
  listMembers: "user",
  watchCredit: "user",
  unwatch: "user",
  openSession: "user",
  openAliasedSession: "user",
  cancelAcquire: "user",
  get: "read",
  keyTime: "read",
  usage: "read",
  list: "read",
  watch: "read",
  getLease: "read",
  leaseHistory: "read",
  awaitLease: "read",
  awaitLeases: "read",
  listLeases: "read",
  listCandidates: "read",
  queryMachine: "read",
  awaitMachine: "read",
  getQueue: "read",
  listQueues: "read",
  peekMessages: "read",
  sendMessage: "write",
  receiveMessages: "write",
  extendMessage: "write",
  settleMessage: "write",
  cancelMessage: "write",
  pauseQueue: "write",
  redriveMessages: "write",
  purgeMessages: "write",
  machineCommand: "write",
  awaitMessages: "owner",
  put: "write",
  delete: "write",
  transaction: "write",
  acquireLease: "write",
  claimLease: "write",
  releaseLease: "write",
  loseLease: "write",
  updateLease: "write",
  requestHandover: "write",
  keepAlive: "owner",
  renew: "owner",
  renewAll: "owner",
  awaitSession: "owner",
  closeSession: "owner",
  forceCloseSession: "admin",
  endDeadSessions: "admin",
  closeAliasedSession: "owner",
  sessionTime: "owner",
  sessionExpiries: "monitor",
  listSessions: "monitor",
  transfer: "admin",
  upgrade: "admin",
  changeMembers: "admin",
  takeSnapshot: "backup",
  snapshotPart: "backup",
  listAlarms: "user",
  listAccess: "admin",
  breakLease: "admin",
  skipGracePeriod: "admin",
  setLimits: "admin",
  compact: "admin",
  raiseRevision: "admin",
  addUser: "admin",
  removeUser: "admin",
  grantRole: "admin",
  revokeRole: "admin",
  addToken: "admin",
  revokeTokens: "admin",
  addRole: "admin",
  removeRole: "admin",
  grantPermissions: "admin",
  revokePermission: "admin",
  joinCluster: "peer",
  publishEtcdUrl: "peer",
  expireSession: "internal",
  expireSessions: "internal",
  recordIdleTimes: "internal",
  renewSessions: "internal",
  releaseSessions: "internal",
  leasesDue: "internal",
  recordTimers: "internal",
  recordGrace: "internal",
  endGrace: "internal",
  checkHash: "internal",
  machineImage: "internal",
  raiseVersion: "internal",
  bumpRevision: "internal",
  startRevision: "internal",
  advanceKeyClock: "internal",
};
const routeLevels: Record<string, Level> = {
  "/healthz": "public",
  "/readyz": "public",
  "/metrics": "monitor",
  "/ui": "public",
  "/ui/": "public",
  "/ui/app.js": "public",
  "/ui/app.css": "public",
  "/ui/icon.svg": "public",
  "/ui/api/status": "user",
  "/ui/api/load": "monitor",
  "/ui/api/sessions": "monitor",
  "/ui/api/keys": "read",
  "/ui/api/leases": "read",
  "/ui/api/schedules": "read",
  "/ui/api/shards": "read",
  "/ui/api/queues": "read",
  "/ui/api/alarms": "user",
  "/ui/api/runs": "read",
  "/ui/api/messages": "read",
  "/ui/api/groups": "read",
  "/ui/api/schedule": "write",
  "/ui/api/queue": "write",
  "/ui/api/transfer": "admin",
  "/ui/api/break": "admin",
  "/ui/api/process": "admin",
};
const routesWithNames = /metrics|keys|leases|schedules|shards|queues/;

const examples: Example[] = [...requestExamples.filter(({ kind }) => kind !== "execute"), ...commandExamples];
const nameFields = ["key", "name", "names", "prefix", "to"];

/** Rewrites an example to use `session`, and puts each of its names and ranges below the next prefix. */
function requestOf(example: Example, session: number, nextPrefix = () => "app/"): RequestBody {
  const rewrite = (value: unknown, field: string): unknown => {
    if (Array.isArray(value)) return value.map((item) => rewrite(item, field));
    if (field === "session" || field === "sessions") return session;
    if (typeof value === "string" && nameFields.includes(field)) return nextPrefix() + value;
    if (field === "range") {
      const prefix = nextPrefix();
      const { from, to } = value as KeyRange;
      return { from: prefix + from, to: prefix + to };
    }
    if (typeof value !== "object" || value === null || value instanceof Uint8Array) return value;
    return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, rewrite(item, name)]));
  };
  const isScoped = ["read", "write", "owner"].includes(levels[example.kind] ?? "");
  const body = isScoped ? rewrite(example, "") : example;
  return example.kind in commandSpecs ? execute(body as Command) : (body as RequestBody);
}

/** Opens the aliased session of the examples, with the same owner as `fixture.session`. */
function withAlias(): Fixture {
  const fixture = new Fixture();
  fixture.commitAsWriter(commandExamples.find(({ kind }) => kind === "openAliasedSession") as Command);
  return fixture;
}

/** Fills the store with the keys and leases that the examples refer to. */
function withData(): Fixture {
  const fixture = withAlias();
  for (const key of ["app/k\u00ff", "app/a1", "app/d"]) fixture.commit(put(key));
  const acquire = commandExamples.find((command) => command.kind === "acquireLease");
  fixture.commit({ ...acquire, names: ["app/x"] } as Command, inSession(fixture.session));
  expect(fixture.host.store.leases.size).toBe(1);
  return fixture;
}

it("every request, command and route has a rule, an example and an expected level", () => {
  const requests = Object.keys(requestSpecs).filter((kind) => kind !== "execute");
  const kinds = [...requests, ...Object.keys(commandSpecs)].sort();
  expect(Object.keys(levels).sort()).toEqual(kinds);
  expect([...new Set(examples.map(({ kind }) => kind))].sort()).toEqual(kinds);
  expect(Object.keys(routeLevels).sort()).toEqual([...httpRoutes.keys()].sort());
});

it("an anonymous caller cannot connect, so it can send no request", () => {
  expect(new Fixture().server.accept(clientHello(), { kind: "anonymous" })).toMatchObject({
    kind: "refuse",
    code: "UNAUTHENTICATED",
  });
});

describe.each(examples)("$kind", (example) => {
  const level = levels[example.kind] ?? "internal";

  it(`is allowed only at the level ${level}, and a denial changes and reveals nothing`, async () => {
    const fixture = withData();
    const empty = withAlias();
    const body = requestOf(example, fixture.session);
    const before = hashState(fixture.host.store);
    for (const user of users.filter((each) => !allowed[level].includes(each))) {
      const responses = await fixture.send(user, body);
      const code = user === "peer" ? "INVALID_ARGUMENT" : "PERMISSION_DENIED";
      expect(responses, user).toMatchObject([{ failure: { code, retryable: false, outcome: "none" } }]);
      expect(responses, user).toEqual(await empty.send(user, body));
      if (user !== "peer") {
        expect(fixture.audit.splice(0)).toMatchObject([
          { audit: "denied", actor: { user }, action: example.kind },
        ]);
      }
    }
    const { node, host, server } = fixture;
    expect([hashState(host.store), node.proposed, node.changes, node.status().role, server.watches]).toEqual([
      before,
      [],
      [],
      "leader",
      0,
    ]);
    const asPeer = await withData().send("peer", body);
    for (const user of allowed[level]) expect(await withData().send(user, body), user).toEqual(asPeer);
  });

  if (level !== "read" && level !== "write") return;
  it("is denied if any one of its names is outside the prefix", async () => {
    const fixture = new Fixture();
    for (let forbidden = 1, count = 1; forbidden <= count; forbidden += 1) {
      count = 0;
      const body = requestOf(example, fixture.session, () => (++count === forbidden ? "other/" : "app/"));
      expect(await fixture.isDenied("writer", body), `name ${forbidden}`).toBe(true);
    }
  });
});

it("a reader may use only the operations of a transaction that read", async () => {
  const fixture = new Fixture();
  for (const example of commandExamples) {
    if (example.kind !== "transaction") continue;
    for (const op of [...example.onSuccess, ...example.onFailure]) {
      const body = requestOf({ ...example, onSuccess: [], onFailure: [op] }, 0);
      expect(await fixture.isDenied("reader", body), op.kind).toBe(op.kind !== "get" && op.kind !== "list");
    }
  }
});

it("only its owner may attach a key to an aliased session", async () => {
  const fixture = new Fixture();
  fixture.commit({ kind: "openAliasedSession", alias: 1n, ttlMs: 5_000 });
  await fixture.send("writer", execute({ kind: "openAliasedSession", alias: 2n, ttlMs: 5_000 }));
  expect(fixture.host.store.aliases.size).toBe(2);
  const empty = { kind: "transaction", compares: [], onSuccess: [], onFailure: [] } as const;
  for (const alias of [1n, 2n]) {
    const op = { kind: "put", key: "app/k", value: Uint8Array.of(), format: "bytes", alias } as const;
    const body = execute({ ...empty, onFailure: [{ ...empty, onSuccess: [op] }] });
    expect(await fixture.isDenied("writer", body)).toBe(alias === 1n);
  }
});

it("each HTTP route is allowed only at its level", async () => {
  const secret = "a-secret-that-is-long-enough";
  const cluster = await join({
    id: "a",
    memory: true,
    listen: "ws://127.0.0.1:0",
    secret,
    isolation: "inline",
    ui: true,
  });
  onTestFinished(() => cluster.close());
  await cluster.roles.add("wrongPrefix", { write: ["app2/"] });
  await cluster.roles.add("reader", { read: ["app/"] });
  await cluster.roles.add("writer", { write: ["app/"] });
  await cluster.kv.put("app/confidential", "confidential");
  await cluster.lease.acquire("app/confidential");
  await cluster.queue("app/confidential").send(1);
  await cluster.shards("app/confidential").setKeys(["a"]);
  const schedule = cluster.schedule("app/confidential", "0 0 1 1 *", () => {});
  await expect.poll(() => schedule.info(), { timeout: 20_000 }).toBeDefined();
  const action = "node=a&name=app/job&action=pause";
  const job = cluster.schedule("app/job", "0 0 1 1 *", () => {});
  await expect.poll(() => job.info(), { timeout: 20_000 }).toBeDefined();
  for (const user of allowed.public) {
    const token = { anonymous: "", peer: secret }[user] ?? (await cluster.users.add(user, { roles: [user] }));
    const headers = token === "" ? {} : { authorization: `Bearer ${token}` };
    for (const [path, level] of Object.entries(routeLevels)) {
      const isAction = level === "admin" || level === "write";
      const response = await fetch(
        `${cluster.node.address.replace("ws", "http")}${path}?${isAction ? action : "prefix=app/&from=1"}`,
        {
          headers: { ...headers, "x-requested-with": "quorate" },
          method: isAction ? "POST" : "GET",
        },
      );
      const isAllowed = allowed[level].includes(user);
      const success = path === "/ui/api/process" ? 404 : 200; // This node has no supervisor.
      expect(response.status, `${user} ${path}`).toBe(isAllowed ? success : token === "" ? 401 : 403);
      expect((await response.text()).includes("confidential")).toBe(isAllowed && routesWithNames.test(path));
    }
  }
});
