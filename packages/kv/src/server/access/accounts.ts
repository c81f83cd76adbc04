/**
 * Counts what each user holds of the limits that all clients of this node share, on all ports. The replicated limits
 * have their own accounts (see `machine/quota/accounts.ts`).
 */

import type { Notice } from "@quorate/base";
import { type User, warningOf } from "@quorate/protocol";
import {
  isLimited,
  type LimitUsage,
  type StoreState,
  storeUsage,
  userShare,
  warningShare,
} from "../../machine/index.ts";
import type { ServerLimits } from "../limits.ts";
import { Semaphore } from "../semaphore.ts";

export type Resource =
  | "connections"
  | "requests"
  | "requestBytes"
  | "keepAliveBytes"
  | "partialBytes"
  | "waits"
  | "watches"
  | "httpRequests"
  | "unsentBytes"
  | "relayedBytes"
  | "etcdConnections"
  | "etcdCalls"
  | "etcdBytes";

const resources: Record<Resource, readonly [noun: string, limit: keyof ServerLimits]> = {
  connections: ["client connections", "maxConnections"],
  requests: ["requests in flight", "maxRequests"],
  requestBytes: ["bytes of requests in flight", "maxPendingBytes"],
  keepAliveBytes: ["bytes of keep-alives in flight", "maxKeepAliveBytes"],
  partialBytes: ["bytes of incomplete frames", "maxPartialBytes"],
  waits: ["requests that wait for a change", "maxWaits"],
  watches: ["watches", "maxWatches"],
  httpRequests: ["HTTP requests in progress", "maxHttpRequests"],
  unsentBytes: ["bytes of unsent responses", "maxUnsentBytes"],
  relayedBytes: ["bytes of relayed frames", "maxRelayedBytes"],
  // An etcd call may wait for a request that the node sends on its behalf, so the two must not share a limit.
  etcdConnections: ["connections to the etcd port", "maxConnections"],
  etcdCalls: ["etcd calls in progress", "maxEtcdCalls"],
  etcdBytes: ["bytes of etcd requests in flight", "maxEtcdBytes"],
};

interface Pool {
  readonly limit: number;
  /** Less than `limit` if the process has few file descriptors. The listener then enforces the total. */
  portLimit: number;
  used: number;
  /** The users who held more than their share at their last change. */
  readonly greedy: Set<Account>;
}

/** A watch or a waiting request counts once more for each of this many bytes in its range or name. */
const bytesPerUnit = 256;

export function unitsOf(bytes: number): number {
  return 1 + Math.floor(bytes / bytesPerUnit);
}

/** Returns the largest holder of the account that holds the most. `holders` must not be empty. */
export function largestHolder<Holder extends { readonly account: Account; readonly bytes: number }>(
  resource: Resource,
  holders: Iterable<Holder>,
): Holder {
  return [...holders].reduce((a, b) =>
    (b.account.held[resource] - a.account.held[resource] || b.bytes - a.bytes) > 0 ? b : a,
  );
}

const resourceNames = Object.keys(resources) as Resource[];

function eachResource<Value>(make: (resource: Resource) => Value): Record<Resource, Value> {
  return Object.fromEntries(resourceNames.map((name) => [name, make(name)])) as Record<Resource, Value>;
}

export class Account {
  /** Undefined for the account that all callers with full access share. */
  readonly user: string | undefined;
  readonly held: Record<Resource, number> = eachResource(() => 0);
  /** Limits how many connections hold a large frame in memory. */
  readonly largeFrames: Semaphore;
  /**
   * Limits the total cost of writes that are proposed but not yet applied, because applying those writes delays reads
   * and keep-alives.
   */
  readonly writeWindow: Semaphore;
  /** The part of each limit that the account may hold. */
  share = 1;
  readonly #pools: Record<Resource, Pool>;

  constructor(pools: Record<Resource, Pool>, limits: ServerLimits, user?: string, node?: Account) {
    this.#pools = pools;
    this.user = user;
    this.largeFrames = new Semaphore(() => this.share * limits.maxLargeFrames, node?.largeFrames);
    this.writeWindow = new Semaphore(() => this.share * limits.maxWriteWeight, node?.writeWindow);
  }

  /** Returns why the caller cannot have more of `resource`, if it cannot. See `Pool.portLimit`. */
  refusal(resource: Resource, portLimit?: number): string | undefined {
    const pool = this.#pools[resource];
    if (portLimit !== undefined) pool.portLimit = portLimit;
    if (pool.used >= pool.limit) {
      return `This node has reached its limit of ${pool.limit} ${resources[resource][0]}.`;
    }
    const share = this.share < 1 ? Math.ceil(Math.min(pool.limit, pool.portLimit) * this.share) : pool.limit;
    if (this.held[resource] < share) return undefined;
    return `The user "${this.user}" has reached its share of ${share} ${resources[resource][0]} on this node.`;
  }

  /** Returns true if the caller holds at least a quarter of what it may hold. */
  isBusy(resource: Resource): boolean {
    return 4 * this.held[resource] >= this.share * this.#pools[resource].limit;
  }

  /** Adds `amount`, which is negative when the caller gives something back. */
  add(resource: Resource, amount: number): void {
    const pool = this.#pools[resource];
    this.held[resource] += amount;
    pool.used += amount;
    if (this.user === undefined) return;
    if (this.held[resource] > pool.limit * userShare) pool.greedy.add(this);
    else pool.greedy.delete(this);
  }

  /** Returns how much of `resource` all callers together hold. */
  total(resource: Resource): number {
    return this.#pools[resource].used;
  }

  /** Like `total`, but counts each user only up to its share. */
  totalWithinShares(resource: Resource): number {
    const pool = this.#pools[resource];
    let excess = 0;
    for (const { held } of pool.greedy)
      excess += Math.max(0, held[resource] - Math.ceil(pool.limit * userShare));
    return pool.used - excess;
  }
}

export class Accounts {
  /** The account of all callers with full access. */
  readonly node: Account;
  readonly #store: StoreState;
  readonly #limits: ServerLimits;
  readonly #pools: Record<Resource, Pool>;
  readonly #users: Map<number, Account> = new Map();

  constructor(store: StoreState, limits: ServerLimits) {
    this.#store = store;
    this.#limits = limits;
    this.#pools = eachResource((name) => ({
      get limit() {
        return limits[resources[name][1]];
      },
      portLimit: Infinity,
      used: 0,
      greedy: new Set(),
    }));
    this.node = new Account(this.#pools, limits);
  }

  of(user: User): Account {
    const account = this.#users.get(user.id) ?? new Account(this.#pools, this.#limits, user.name, this.node);
    this.#users.set(user.id, account);
    account.share = isLimited(user) ? userShare : 1;
    return account;
  }

  /** Must be called when users or roles change. */
  usersChanged(): void {
    for (const [id, { user: name = "" }] of this.#users) {
      const user = this.#store.access.users.get(name);
      if (user?.id === id) this.of(user);
      else this.#users.delete(id);
    }
  }

  /**
   * Returns the state of every shared limit of the store and this node. `ratio` is the used part of the limit or of a
   * user's share, whichever is larger.
   */
  report(): { name: string; used: number; ratio: number; warning: Notice | undefined }[] {
    const local = resourceNames.map((name): LimitUsage => {
      const users = new Map([...this.#users].map(([id, { held }]) => [id, held[name]]));
      const { portLimit, used } = this.#pools[name];
      const limit = Math.min(this.#pools[name].limit, portLimit);
      return {
        name,
        limit,
        share: Math.ceil(limit * userShare),
        used,
        noun: `${resources[name][0]} on this node`,
        users,
      };
    });
    const limited = [...this.#store.access.users.values()].filter(isLimited);
    return [...storeUsage(this.#store), ...local].map((usage) => {
      const { name, noun, limit, share, used, users } = usage;
      const holders = limited.map((user) => ({ user: user.name, held: users.get(user.id) ?? 0 }));
      const near = holders.filter(({ held }) => held >= warningShare * share).slice(0, 1 / userShare);
      // `QUOTA_LOW` reports the total of keys and leases.
      const isNear = used >= warningShare * limit && name !== "keyBytes" && name !== "leaseBytes";
      const ratio = Math.max(used / limit, ...holders.map(({ held }) => held / share));
      const warning =
        isNear || near.length > 0
          ? warningOf({
              code: "LIMIT_NEAR",
              noun,
              limit,
              used: isNear ? used : undefined,
              share,
              holders: near,
            })
          : undefined;
      return { name, used, ratio, warning };
    });
  }
}
