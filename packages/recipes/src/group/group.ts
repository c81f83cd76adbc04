/**
 * Implements `cluster.group`. A member holds the lease `NAME#ID` and publishes the key `NAME#ID#TERM`. A healthy member
 * that has lost its lease stays listed under the key `NAME#ID#0` until it has the lease again.
 */

import {
  AbortScope,
  afterEffect,
  type Cancel,
  errorCode,
  invariant,
  propertiesOf,
  QuorateError,
  randomHex,
  sleep,
  Wakeup,
  whenAborted,
} from "@quorate/base";
import type { KeyValue, KeyValueStore, Lease, LeaseCheck, RequestOptions } from "@quorate/client-base";
import {
  abortOnReturn,
  encodeValue,
  HealthMonitor,
  LeaseLostError,
  losslessJson,
} from "@quorate/client-base/internal";
import { maxLeaseDataBytes, maxRequestTimeoutMs, recipeKey, recipeSeparator } from "@quorate/protocol";
import type { Group, GroupJoinOptions, GroupMember, GroupWatchOptions, Registration } from "../api/group.ts";
import { isCountedLoss } from "../leasedAttempt.ts";
import { checkOptions } from "../options.ts";
import { type RecipePorts, requireRecipeName } from "../recipe.ts";
import type { SupervisedTask } from "../supervision/task.ts";
import { deleteAttached, follow, waitFor } from "./presence.ts";

/** How long `watch` keeps a missing member after its own client has reconnected. The member may be reconnecting too. */
const rejoinMs = 5_000;
/** Twice the default TTL, because a restarted member waits for the lease of its previous process. */
const reportRivalAfterMs = 30_000;

export function createGroup<Data>(ports: RecipePorts, name: string): Group<Data> {
  requireRecipeName("group name", name);
  const prefix = recipeKey("group", name, "");
  return {
    name,
    join: async (options = {}) => Member.join(ports, name, checkOptions("group.join", options)),
    async members(options = {}) {
      return membersOf((await ports.kv.list({ prefix }, checkOptions("group.members", options))).entries);
    },
    watch(options = {}) {
      const { signal, onError } = checkOptions("group.watch", options);
      return abortOnReturn(ports.shutdown, signal, (stop) => watch(ports, name, stop, onError));
    },
  };
}

async function* watch<Data>(
  ports: RecipePorts,
  name: string,
  signal: AbortSignal,
  onError: GroupWatchOptions["onError"],
): AsyncGenerator<readonly GroupMember<Data>[]> {
  const { clock, kv } = ports;
  using watching = new AbortScope();
  const meter = ports.meters.open("group", name, watching);
  const changes = new Wakeup();
  let cancelTimer: Cancel | undefined;
  let last: readonly GroupMember<Data>[] | undefined;
  try {
    for await (const entries of follow(ports, recipeKey("group", name, ""), signal, { changes, onError })) {
      const keepMs = kv.recoveredMs() + rejoinMs - clock.nowMs();
      cancelTimer?.();
      cancelTimer = keepMs > 0 ? clock.after(keepMs, () => changes.wake()) : undefined;
      const members = membersOf(entries, keepMs > 0 ? last : []);
      if (JSON.stringify(members) === JSON.stringify(last)) continue;
      last = members;
      meter.set("members", members.length);
      yield members.map((member) => ({ ...member }));
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    cancelTimer?.();
  }
}

/** Lists the groups that have members, with the number of members in each group. */
export async function listGroups(
  { kv }: { readonly kv: KeyValueStore },
  {
    prefix = "",
    limit = Infinity,
    ...request
  }: RequestOptions & { readonly prefix?: string; readonly limit?: number | undefined } = {},
): Promise<readonly { readonly name: string; readonly members: number }[]> {
  const groups = new Map<string, Set<string>>();
  for await (const page of kv.pages({ prefix: recipeKey("group", prefix) }, { ...request, keysOnly: true })) {
    for (const { name, id } of page.entries.map(parseKey)) {
      groups.set(name, (groups.get(name) ?? new Set<string>()).add(id));
    }
    if (groups.size > limit) break;
  }
  return [...groups].slice(0, limit).map(([name, ids]) => ({ name, members: ids.size }));
}

function parseKey({ key }: KeyValue): { name: string; id: string; term: number } {
  const [name = "", id = "", term] = key.slice(recipeKey("group", "").length).split(recipeSeparator);
  return { name, id, term: Number(term) };
}

/** If several processes use one id, the key with the highest term wins. `kept` members need no key. */
function membersOf<Data>(
  entries: readonly KeyValue[],
  kept: readonly GroupMember<Data>[] = [],
): GroupMember<Data>[] {
  const members = new Map(kept.map((member) => [member.id, member]));
  const keys = entries.map((entry) => ({
    ...parseKey(entry),
    value: (entry.value ?? {}) as GroupMember<Data>,
  }));
  for (const { id, term, value } of keys.filter(({ term }) => term >= 0).sort((a, b) => a.term - b.term)) {
    members.set(id, { id, term: term || value.term, data: value.data });
  }
  return [...members.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** Validates and copies the data. */
function valueWith(data: unknown): object {
  if (data === undefined) return {};
  const value = { data: JSON.parse(losslessJson(data, { name: "data", maxBytes: maxLeaseDataBytes })) };
  // The record adds a level of nesting.
  encodeValue(value, "member");
  return value;
}

class Member<Data> implements Registration<Data> {
  readonly id: string;
  readonly closed: Promise<void>;
  readonly #ports: RecipePorts;
  readonly #name: string;
  readonly #holder: string | undefined;
  readonly #subject: string;
  readonly #health: HealthMonitor | undefined;
  readonly #task: SupervisedTask;
  #value: object;
  #lease: Lease | undefined;
  /** What the member publishes: the key of a lease, the key with term 0, or nothing. */
  #listing: Lease | "rejoining" | undefined;
  /** The keys that may exist, and the cluster to which each was written. */
  readonly #keys: Map<string, string | undefined> = new Map();
  #writes: Promise<unknown> = Promise.resolve();
  #joining: { resolve(): void; reject(error: unknown): void } | undefined;

  static async join<Data>(
    ports: RecipePorts,
    group: string,
    options: GroupJoinOptions<Data>,
  ): Promise<Registration<Data>> {
    const member = new Member(ports, group, options);
    const registered = (): Promise<void> =>
      new Promise((resolve, reject) => {
        member.#joining = { resolve, reject };
        member.closed.then(() => reject(new QuorateError("CLOSED", "The client was closed.")), reject);
      });
    try {
      await waitFor(ports, `the registration of ${member.#subject}`, options, registered);
      return member;
    } catch (error) {
      member.#task.interrupt();
      throw error;
    }
  }

  private constructor(ports: RecipePorts, group: string, options: GroupJoinOptions<Data>) {
    const { id = randomHex(ports.random, 16), data, healthCheck, holder, onError } = options;
    requireRecipeName("member id", id);
    this.id = id;
    this.#ports = ports;
    this.#name = recipeKey("group", group, id);
    this.#holder = holder;
    this.#subject = `member ${JSON.stringify(id)} of group ${JSON.stringify(group)}`;
    this.#value = valueWith(data);
    this.#health = healthCheck && new HealthMonitor(ports, this.#subject, healthCheck);
    const started = ports.supervisor.start(
      { recipe: "group", name: group, onError: onError && ((error) => onError(error)) },
      (task) => this.#run(task),
    );
    this.#task = started.task;
    this.closed = started.done;
  }

  get lease(): Lease {
    invariant(this.#lease !== undefined, "join() returns a member after its first registration");
    return this.#lease;
  }

  get term(): number {
    return this.lease.term;
  }

  get signal(): AbortSignal {
    return this.lease.signal;
  }

  check(): LeaseCheck {
    return this.lease.check();
  }

  async update(data: Data, options: RequestOptions = {}): Promise<void> {
    const { signal, timeoutMs = this.#ports.kv.requestTimeoutMs } = checkOptions(
      "registration.update",
      options,
    );
    if (this.#task.stopping.aborted) throw new QuorateError("CLOSED", `The ${this.#subject} has left.`);
    await waitFor(this.#ports, `the update of ${this.#subject}`, { signal, timeoutMs }, async () => {
      this.#value = valueWith(data);
      if (this.#listing === undefined || this.#listing === "rejoining") return;
      await this.#publish(this.#listing).catch((error: unknown) => {
        throw afterEffect(error, "The next registration publishes the new data.");
      });
    });
  }

  async leave(options: RequestOptions = {}): Promise<void> {
    const { signal, timeoutMs = this.#ports.kv.requestTimeoutMs } = checkOptions(
      "registration.leave",
      options,
    );
    this.#task.interrupt();
    await waitFor(this.#ports, `the removal of ${this.#subject}`, { signal, timeoutMs }, () => this.closed);
  }

  /** Never rejects, because the removal continues in the background. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#task.close();
  }

  async #run(task: SupervisedTask): Promise<void> {
    try {
      await task.repeat(() => this.#registerWhileHealthy(task));
    } catch (error) {
      if (errorCode(error) !== "CLOSED") throw error;
    }
  }

  /** Waits until the member is healthy, keeps it registered as long as it is, and then removes it. */
  async #registerWhileHealthy(task: SupervisedTask): Promise<void> {
    if (this.#health !== undefined) await task.untilHealthy(this.#health, task.stopping);
    if (task.stopping.aborted) return;
    using healthy = new AbortScope(task.stopping);
    const { signal } = healthy;
    void this.#health?.until("unhealthy", signal).then(() => healthy.abort());
    const register = (recovered: () => void): Promise<void> =>
      this.#register(task, healthy, recovered).catch((error: unknown) => {
        if (errorCode(error) === "PERMISSION_DENIED") this.#joining?.reject(error);
        throw error;
      });
    try {
      await task.repeat(register, signal);
    } finally {
      await deleteAttached(this.#ports, () => this.#publish(undefined));
    }
  }

  /** Returns when the lease has ended. The member's key remains. */
  async #register(task: SupervisedTask, healthy: AbortScope, recovered: () => void): Promise<void> {
    const { signal } = healthy;
    // The key may be gone with its session, and a restored cluster grants no lease during its grace period.
    if (this.#listing === "rejoining") await this.#publish("rejoining");
    await using lease = await this.#acquire(task, signal);
    // Check the health again, because the wait for the lease may have been long.
    if (this.#listing === undefined && (await this.#health?.passes(signal)) === false) return healthy.abort();
    const before = this.#listing;
    await this.#publish(lease).catch((error: unknown) => {
      this.#listing = before;
      throw error;
    });
    using ending = new AbortScope(signal, lease.signal, lease.handoverSignal);
    this.#lease = lease;
    this.#joining?.resolve();
    recovered();
    task.meter.count("registered");
    await whenAborted(ending).finally(task.meter.track("registered"));
    task.meter.count(task.stopping.aborted ? "left" : signal.aborted ? "unhealthy" : "lost");
    if (isCountedLoss(lease.signal.reason)) task.reportFailure(lease.signal.reason);
    this.#listing = "rejoining";
  }

  /** Reports a long wait for another process with the same id. The supervisor reports outages. */
  async #acquire(task: SupervisedTask, signal: AbortSignal): Promise<Lease> {
    const { clock, lease } = this.#ports;
    using waiting = new AbortScope();
    waiting.onEnd(() => task.clearProblem(waiting));
    void (async () => {
      while (await sleep(clock, reportRivalAfterMs, waiting)) {
        const [info] = await Promise.allSettled([lease.get(this.#name, { signal: waiting.signal })]);
        if (waiting.ended || info.status === "rejected" || (info.value?.holder ?? null) === null) continue;
        const message = `The ${this.#subject} waits, because ${JSON.stringify(info.value?.holder)} uses the same id.`;
        task.setProblem(waiting, new QuorateError("IN_USE", message, { retryable: true }));
      }
    })();
    return await lease.acquire(this.#name, { holder: this.#holder, signal });
  }

  /** Writes run in order and cannot be cancelled, because a late write could create a deleted key again. */
  #publish(listing: Lease | "rejoining" | undefined): Promise<void> {
    this.#listing = listing;
    const written = this.#writes.then(() => this.#write(listing));
    this.#writes = Promise.allSettled([written]);
    return written;
  }

  /** Replaces the member's keys in one transaction, so that readers see no gap. */
  async #write(listing: Lease | "rejoining" | undefined): Promise<void> {
    const lease = listing === "rejoining" ? undefined : listing;
    lease?.check();
    const key = listing && this.#name + recipeSeparator + (lease?.term ?? 0);
    const value = lease === undefined ? { ...this.#value, term: this.#lease?.term ?? 0 } : this.#value;
    const clusterId = this.#ports.kv.clusterId();
    // Another cluster can issue the same terms again, so a key with the same name may belong to another holder.
    const old = [...this.#keys].filter(([each, where]) => each !== key && where === clusterId);
    const ops = [
      ...old.map(([each]) => ({ delete: each })),
      ...(key === undefined ? [] : [{ put: key, value, attached: true }]),
    ];
    if (ops.length === 0) return;
    const { succeeded } = await this.#ports.kv
      .txn(
        { if: lease === undefined ? [] : [{ holds: lease }], then: ops },
        { timeoutMs: maxRequestTimeoutMs },
      )
      .catch((error: unknown) => {
        if (key !== undefined && propertiesOf(error).outcome !== "none") this.#keys.set(key, clusterId);
        throw error;
      });
    if (lease !== undefined && !succeeded) throw new LeaseLostError(lease.name, lease.term, "revoked");
    this.#keys.clear();
    if (key !== undefined) this.#keys.set(key, this.#ports.kv.clusterId());
  }
}
