/** The loads of `pnpm bench limits`. Each prepares a store and returns the function that applies the load. */
import { setTimeout as sleep, setImmediate as turn } from "node:timers/promises";
import {
  type Command,
  type KeyRange,
  keyWeight,
  maxAcquisitionsPerSession,
  maxKeyBytes,
  maxKeysPerSession,
  maxLeaseDataBytes,
  maxListLimit,
  maxNamesPerAcquire,
  maxRangeDeletes,
  maxRenewalsPerRequest,
  maxSessions,
  maxTransactionOps,
  maxValueBytes,
  maxWaitersPerName,
  type RequestBody,
  type ResponseBody,
  type TransactionOp,
} from "@quorate/protocol";
import { execute, outcomeOf, type RawClient } from "./rawClient.ts";

export interface Target {
  readonly client: RawClient;
  readonly dial: (reads?: boolean) => Promise<RawClient>;
  readonly http: (path: string) => Promise<void>;
}
type Load = (target: Target) => Promise<() => Promise<unknown>>;

const inFlight = 8_192;
const consistency = "linearizable";
const range: KeyRange = { from: "k", to: "l" };
const page = { range, limit: maxListLimit, reverse: false, keysOnly: false };
const watch: RequestBody = { kind: "watch", range, from: 0, filter: "all", previous: true };

const times = <T>(count: number, make: (n: number) => T): T[] =>
  Array.from({ length: count }, (_, n) => make(n));
const keyOf = (n: number): string => `k${String(n).padStart(7, "0")}`;
const putOp = (key: string, bytes: number) =>
  ({ kind: "put", key, value: new Uint8Array(bytes), format: "bytes" }) as const;
const put = (key: string, bytes: number): RequestBody =>
  execute({ ...putOp(key, bytes), condition: { kind: "none" } });
const txn = (onSuccess: TransactionOp[]): RequestBody =>
  execute({ kind: "transaction", compares: [], onSuccess, onFailure: [] });
const inSession = (session: number, n: number, command: Command): RequestBody =>
  execute(command, { kind: "session", session, sequence: n + 1, ackedBelow: n + 1 });
const acquire = (names: string[], dataBytes = 0): Command => ({
  kind: "acquireLease",
  names,
  wait: true,
  priority: 0,
  requestHandover: false,
  holder: "bench",
  data: new Uint8Array(dataBytes),
  format: "bytes",
  lockDelayMs: 0,
});

/** Sends requests in batches. Throws unless the store accepts each one. */
async function prepare(client: RawClient, bodies: RequestBody[], batch = 1_000): Promise<ResponseBody[]> {
  const all: ResponseBody[] = [];
  for (let at = 0; at < bodies.length; at += batch) {
    for (const body of await client.request(bodies.slice(at, at + batch))) {
      if (
        body === undefined ||
        !/^(put|transacted|sessionOpened|leaseGranted|leaseQueued)$/.test(outcomeOf(body))
      ) {
        throw new Error(`The setup failed: ${outcomeOf(body)}.`);
      }
      all.push(body);
    }
  }
  return all;
}

function fill(client: RawClient, keys: number, valueBytes: number): Promise<unknown> {
  return prepare(
    client,
    times(Math.ceil(keys / 100), (n) =>
      txn(times(Math.min(100, keys - 100 * n), (m) => putOp(keyOf(100 * n + m), valueBytes))),
    ),
    50,
  );
}

async function openSessions(client: RawClient, count: number, ttlMs = 3_600_000): Promise<number[]> {
  const opened = await prepare(
    client,
    times(count, () => execute({ kind: "openSession", ttlMs })),
  );
  return opened.flatMap((body) =>
    body.kind === "executed" && body.result.kind === "sessionOpened" ? [body.result.session] : [],
  );
}

/** Returns a load in which each of `connections` sends `count` requests at once, cycling through `bodies`. */
async function flood(
  { dial }: Target,
  bodies: RequestBody[],
  count = inFlight,
  connections = 4,
): Promise<() => Promise<unknown>> {
  const clients: RawClient[] = [];
  while (clients.length < connections) clients.push(await dial());
  const requests = times(count, (n) => bodies[n % bodies.length] as RequestBody);
  return async () => {
    const responses: Promise<unknown>[] = [];
    for (const client of clients) {
      responses.push(client.request(requests));
      // Encoding everything in one turn would make this process look dead to the node.
      await turn();
    }
    await Promise.all(responses);
  };
}

export const loads: Readonly<Record<string, Load>> = {
  /** Applies no load. This baseline shows the stalls that the machine itself causes. */
  idle: async () => () => sleep(2_000),
  status:
    async ({ client }) =>
    () =>
      client.request(
        times(100_000, () => ({ kind: "status" })),
        true,
      ),
  members: (target) =>
    flood(target, [
      { kind: "listMembers" },
      { kind: "transfer", target: "nobody" },
      { kind: "changeMembers", changes: [{ kind: "promote", member: "nobody" }], ifIndex: -1 },
      { kind: "joinCluster", member: "invalid", endpoint: "ws://127.0.0.1:1", votes: false },
    ]),
  connections: (target) => flood(target, [put("k", 100), { kind: "get", key: "k", consistency }], 8, 4_000),
  "put-small": (target) =>
    flood(
      target,
      times(inFlight, (n) => put(keyOf(n), 100)),
    ),
  "put-large": (target) => flood(target, [put("k".repeat(maxKeyBytes), maxValueBytes)], 2, 100),
  async "get-large"(target) {
    await prepare(target.client, [put("k", maxValueBytes)]);
    return flood(target, [{ kind: "get", key: "k", consistency }]);
  },
  async list(target) {
    await fill(target.client, 50_000, 30);
    return flood(target, [{ kind: "list", ...page, consistency, count: true }]);
  },
  async "past-reads"(target) {
    await fill(target.client, 200_000, 1);
    await fill(target.client, 200_000, 1);
    const past = { consistency, revision: 1_000 } as const;
    return flood(target, [
      { kind: "list", ...page, reverse: true, count: true, ...past },
      { kind: "get", key: "absent", ...past },
    ]);
  },
  async "txn-refused"(target) {
    await prepare(target.client, [put("k", maxValueBytes)]);
    return flood(target, [txn(times(maxTransactionOps, () => ({ kind: "get", key: "k" })))]);
  },
  async "txn-lists"(target) {
    await fill(target.client, maxListLimit, 1);
    const lists = (count: number): RequestBody => txn(times(count, () => ({ kind: "list", ...page })));
    return flood(target, [lists(1), lists(5), lists(maxTransactionOps)]);
  },
  "txn-puts": (target) =>
    flood(
      target,
      [txn(times(maxTransactionOps, (n) => putOp(keyOf(n).padStart(maxKeyBytes, "k"), 8_000)))],
      16,
    ),
  async "delete-range"({ client }) {
    await fill(client, maxRangeDeletes, 256);
    return () => client.request([txn([{ kind: "deleteRange", range }])]);
  },
  async "delete-long"({ client }) {
    const count = Math.floor(maxRangeDeletes / keyWeight("k".repeat(maxKeyBytes)));
    await prepare(
      client,
      times(count, (n) => put(keyOf(n).padStart(maxKeyBytes, "k"), 0)),
    );
    return () => client.request([txn([{ kind: "deleteRange", range }])]);
  },
  async watches(target) {
    await fill(target.client, 2_048, 1);
    await (await flood(target, [watch], 65_536, 2))();
    return () =>
      Promise.all([
        target.client.request([put(keyOf(0), 1), txn([{ kind: "deleteRange", range }])]),
        sleep(4_000),
      ]);
  },
  async "watch-history"(target) {
    await fill(target.client, 50_000, 1);
    const start = await flood(target, [{ ...watch, from: 1 }], 65_536, 2);
    return () => Promise.all([start(), sleep(4_000)]);
  },
  async "lease-waits"(target) {
    const session = await target.client.openSession();
    const waits: RequestBody[] = [
      { kind: "awaitLease", name: "k", changed: 0 },
      { kind: "awaitSession", session, version: 0 },
    ];
    const start = await flood(target, waits, 32_768);
    const grant = inSession(session, 0, acquire(["k"], maxLeaseDataBytes));
    return () => Promise.all([start(), sleep(2_000).then(() => target.client.request([grant]))]);
  },
  async "lease-reads"(target) {
    const sessions = await openSessions(target.client, maxWaitersPerName);
    await prepare(
      target.client,
      sessions.map((session) => inSession(session, 0, acquire(["k", keyOf(session)]))),
    );
    const name = "k";
    const limit = maxListLimit;
    return flood(target, [
      { kind: "listLeases", range, limit, consistency },
      { kind: "listCandidates", name, limit, consistency },
      { kind: "listSessions", from: 0, limit, consistency },
      { kind: "leaseHistory", name, consistency },
      { kind: "getLease", name, consistency },
    ]);
  },
  async renewals(target) {
    const sessions = await openSessions(target.client, maxRenewalsPerRequest);
    return flood(
      target,
      [
        { kind: "renewAll", sessions, versions: sessions.map(() => 0) },
        { kind: "renew", session: sessions[0] as number, version: 1 },
      ],
      inFlight,
      2,
    );
  },
  async "session-expiry"({ client }) {
    await openSessions(client, maxSessions - 10, 8_000);
    await sleep(4_000);
    return () => sleep(5_000);
  },
  async "close-keys"({ client }) {
    const session = await client.openSession();
    const attach = (n: number): Command => ({
      ...putOp(keyOf(n), 3_000),
      attached: true,
      condition: { kind: "none" },
    });
    await prepare(
      client,
      times(maxKeysPerSession, (n) => inSession(session, n, attach(n))),
    );
    return () => client.request([execute({ kind: "closeSession", session })]);
  },
  async "close-leases"({ client }) {
    const count = Math.floor(maxAcquisitionsPerSession / maxNamesPerAcquire);
    const names = (n: number): string[] =>
      times(maxNamesPerAcquire, (m) => keyOf(n * maxNamesPerAcquire + m));
    const sessions = await openSessions(client, 2);
    for (const session of sessions) {
      await prepare(
        client,
        times(count, (n) => inSession(session, n, acquire(names(n)))),
      );
    }
    const [session = 0] = sessions;
    // The second session never claims its grants, so they time out on the leader.
    return () =>
      Promise.all([
        client.request([inSession(session, count, { kind: "closeSession", session })]),
        sleep(3_000),
      ]);
  },
  async backups({ client, dial }) {
    await fill(client, 50_000, 1_000);
    const backup = async (): Promise<void> => {
      const reader = await dial();
      const [taken] = await reader.request([{ kind: "takeSnapshot" }]);
      for (let part = 0; taken?.kind === "snapshotTaken"; part += 1) {
        const [body] = await reader.request([{ kind: "snapshotPart", snapshot: taken.snapshot, part }]);
        if (body?.kind !== "snapshotPart" || body.bytes.length === 0) return;
      }
    };
    return () => Promise.all(times(4, backup));
  },
  async http({ client, http }) {
    const session = await client.openSession();
    await prepare(
      client,
      times(1_000, (n) => inSession(session, n, acquire([keyOf(n).padEnd(512, "x")]))),
    );
    return () => Promise.all(times(256, () => http("/metrics")));
  },
  async "slow-readers"({ client, dial }) {
    await prepare(client, [put("k", maxValueBytes)]);
    const get: RequestBody = { kind: "get", key: "k", consistency };
    const slow = await Promise.all(times(100, () => dial(false)));
    return async () => {
      for (const [n, reader] of slow.entries()) {
        void reader.request(times(64, () => (n % 2 === 0 ? get : { ...watch, from: 1 })));
      }
      for (let n = 0; n < 40; n += 1) await Promise.all([client.request([get]), sleep(100)]);
    };
  },
};
