/** The Lease service. TTLs are in seconds. */

import { randomHex } from "@quorate/base";
import { maxAliasedSessionTtlMs, mayRead } from "@quorate/protocol";
import { etcdError, expectResult } from "../errors.ts";
import type { RequestOf, ResponseOf } from "../wire/schema.ts";
import type { Call, Handler } from "./call.ts";
import type { Context } from "./context.ts";

/** The minimum TTL that etcd grants with its default election timeout. */
const minTtl = 2;
const maxKeepAlivesPerStream = 256;
/** While the node has this many keep-alives in flight, each stream renews only one lease at a time. */
const maxKeepAlivesPerNode = 2_048;
const keysPerStep = 256;
const leasesPerStep = 1_024;

export async function grant(
  context: Context,
  request: RequestOf<"LeaseGrant">,
): Promise<ResponseOf<"LeaseGrant">> {
  const { random, minLeaseTtlMs } = context.backend;
  const TTL = Math.max(request.TTL, minTtl, Math.ceil(minLeaseTtlMs / 1_000));
  if (TTL * 1_000 > maxAliasedSessionTtlMs) throw etcdError("ttlTooLarge");
  const ID = request.ID || BigInt(`0x${randomHex(random, 16)}`) >> 1n || 1n;
  expectResult(
    "sessionOpened",
    await context.execute({ kind: "openAliasedSession", alias: ID, ttlMs: TTL * 1_000 }),
  );
  return { header: context.header(), ID, TTL };
}

export async function revoke(
  context: Context,
  { ID }: RequestOf<"LeaseRevoke">,
): Promise<ResponseOf<"LeaseRevoke">> {
  if (ID === 0n) throw etcdError("leaseNotFound");
  const { revision } = expectResult(
    "done",
    await context.execute({ kind: "closeAliasedSession", alias: ID }),
  );
  return { header: context.header(revision) };
}

export async function timeToLive(
  context: Context,
  request: RequestOf<"LeaseTimeToLive">,
): Promise<ResponseOf<"LeaseTimeToLive">> {
  const { ID } = request;
  await context.backend.catchUp();
  const lease = context.backend.lease(ID);
  const time = lease && (await context.leader.request({ kind: "sessionTime", session: lease.session }));
  if (lease === undefined || time === undefined || time.remainingMs < 0) {
    return { header: context.header(), ID, TTL: -1 };
  }
  const keys = request.keys ? await context.step(() => lease.keys()) : [];
  for (let at = 0; at <= keys.length; at += keysPerStep) {
    await context.step(() => context.authorize("sessionTime", keys.slice(at, at + keysPerStep).map(mayRead)));
  }
  return {
    header: context.header(),
    ID,
    TTL: Math.floor(time.remainingMs / 1_000),
    grantedTTL: lease.ttlMs / 1_000,
    keys,
  };
}

interface Expiry {
  readonly ID: bigint;
  readonly session: number;
  readonly expiryMs: number;
}

/**
 * Lists the lease that expires first at the start, as etcd does (`leasesByExpiry` in its lease package). Only the
 * leader knows the expiries. If two are equal, the lease that was granted first comes first.
 */
export async function leases(context: Context): Promise<ResponseOf<"LeaseLeases">> {
  await context.authorize("listSessions", "monitor");
  await context.backend.catchUp();
  const header = context.header();
  const found: Expiry[] = [];
  for (const page of pagesOf(context.backend.leases())) {
    const sessions = page.map(([, session]) => session);
    const response = await context.leader.request({ kind: "sessionExpiries", sessions });
    await context.step(() => {
      for (const [at, [ID, session]] of page.entries()) {
        const expiryMs = response.expiriesMs[at] ?? -1;
        if (expiryMs >= 0) found.push({ ID, session, expiryMs });
      }
      // The earlier pages are already in order, so this step is much shorter than one sort at the end.
      found.sort((one, other) => one.expiryMs - other.expiryMs || one.session - other.session);
    });
  }
  return { header, leases: await context.step(() => found.map(({ ID }) => ({ ID }))) };
}

function* pagesOf<Item>(items: Iterable<Item>): Iterable<readonly Item[]> {
  let page: Item[] = [];
  for (const item of items) {
    if (page.push(item) < leasesPerStep) continue;
    yield page;
    page = [];
  }
  if (page.length > 0) yield page;
}

/** Renews leases concurrently and responds in order. If no leader confirms a renewal, the stream fails. */
export function keepAliveStream(context: Context, call: Call<"LeaseKeepAlive">): Handler<"LeaseKeepAlive"> {
  const { shared } = context;
  let answered = Promise.resolve();
  let inFlight = 0;
  return {
    async handle({ ID }) {
      inFlight += 1;
      shared.keepAlivesInFlight += 1;
      const renewed = renew(context, ID).finally(() => {
        shared.keepAlivesInFlight -= 1;
      });
      answered = Promise.all([renewed, answered]).then(
        ([TTL]) => {
          inFlight -= 1;
          call.send({ header: context.header(), ID, TTL });
        },
        (error) => call.end(error),
      );
      if (inFlight >= maxKeepAlivesPerStream || shared.keepAlivesInFlight >= maxKeepAlivesPerNode) {
        await answered;
      }
    },
    finish: () => void answered.then(() => call.end()),
    close() {},
  };
}

/** Renews a lease and returns its TTL. Returns 0 if the lease has ended. */
async function renew(context: Context, id: bigint, isCaughtUp = false): Promise<number> {
  const lease = context.backend.lease(id);
  const response = lease && (await context.leader.request({ kind: "keepAlive", session: lease.session }));
  if (lease !== undefined && response?.alive) return lease.ttlMs / 1_000;
  if (isCaughtUp) return 0;
  // The lease may have just been granted, and this node may not have applied the grant yet.
  await context.backend.catchUp();
  return renew(context, id, true);
}
