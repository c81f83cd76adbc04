/** Implements `cluster.group`. A member holds the lease `NAME#ID` and publishes the key `NAME#ID#TERM`. */

import { AbortScope, afterEffect, invariant, QuorateError, randomHex, whenAborted } from "@quorate/base";
import { maxLeaseDataBytes, recipeKey, recipeSeparator } from "@quorate/protocol";
import type { Cluster } from "../../api/cluster.ts";
import type { Group, GroupJoinOptions, GroupMember, Registration } from "../../api/group.ts";
import type { Lease, LeaseCheck } from "../../api/lease.ts";
import type { Json, KeyValue, RequestOptions } from "../../api/types.ts";
import { encodeValue } from "../../encoding.ts";
import { HealthMonitor } from "../../healthCheck.ts";
import { abortOnReturn } from "../../iterators.ts";
import { checkOptions } from "../../options.ts";
import { keepRunning } from "../background.ts";
import { type RecipePorts, requireRecipeName } from "../recipe.ts";
import { follow, Presence, waitFor } from "./presence.ts";

export function createGroup<Metadata>(ports: RecipePorts, name: string): Group<Metadata> {
  requireRecipeName("group name", name);
  const prefix = recipeKey("group", name, "");
  async function* watch(signal: AbortSignal): AsyncGenerator<readonly GroupMember<Metadata>[]> {
    try {
      for await (const entries of follow(ports, prefix, signal)) {
        const members = membersOf<Metadata>(entries);
        ports.meters.of("group", name).set("members", members.length);
        yield members;
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }
  return {
    name,
    join: async (options = {}) => Member.join(ports, name, checkOptions("group.join", options)),
    async members(options = {}) {
      const entries: KeyValue[] = [];
      for await (const page of ports.kv.pages({ prefix }, checkOptions("group.members", options))) {
        entries.push(...page.entries);
      }
      return membersOf(entries);
    },
    watch: (options = {}) => abortOnReturn([checkOptions("group.watch", options).signal], watch),
  };
}

/** Lists the groups that have members, with the number of members in each group. The default `limit` is 1,000. */
export async function listGroups(
  { kv }: Pick<Cluster, "kv">,
  {
    prefix = "",
    limit = 1_000,
    ...request
  }: RequestOptions & { readonly prefix?: string; readonly limit?: number | undefined } = {},
): Promise<readonly { readonly name: string; readonly members: number }[]> {
  const groups = new Map<string, Set<string>>();
  for await (const page of kv.pages({ prefix: recipeKey("group", prefix) }, { ...request, keysOnly: true })) {
    for (const { name, id } of page.entries.map(parseKey))
      groups.set(name, (groups.get(name) ?? new Set<string>()).add(id));
    if (groups.size > limit) break;
  }
  return [...groups].slice(0, limit).map(([name, ids]) => ({ name, members: ids.size }));
}

function parseKey({ key }: KeyValue): { name: string; id: string; term: number } {
  const [name = "", id = "", term] = key.slice(recipeKey("group", "").length).split(recipeSeparator);
  return { name, id, term: Number(term) };
}

/**
 * If a member registers again with the same id, its old and new keys can briefly coexist. The key with the higher term
 * wins.
 */
function membersOf<Metadata>(entries: readonly KeyValue[]): GroupMember<Metadata>[] {
  const members = new Map<string, GroupMember<Metadata>>();
  for (const entry of entries) {
    const { id, term } = parseKey(entry);
    if (term > (members.get(id)?.term ?? 0))
      members.set(id, { id, term, metadata: Object(entry.value).metadata });
  }
  return [...members.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** Validates and copies the metadata. */
function valueWith(metadata: unknown): object {
  const { bytes } = encodeValue({ metadata } as Json, "member");
  const length = bytes.length - '{"metadata":}'.length;
  if (length <= maxLeaseDataBytes) return JSON.parse(new TextDecoder().decode(bytes));
  throw new QuorateError(
    "TOO_LARGE",
    `The metadata has ${length} bytes; at most ${maxLeaseDataBytes} are allowed.`,
  );
}

class Member<Metadata> implements Registration<Metadata> {
  readonly id: string;
  readonly closed: Promise<void>;
  readonly #ports: RecipePorts;
  readonly #group: string;
  readonly #subject: string;
  readonly #health: HealthMonitor | undefined;
  readonly #scope: AbortScope;
  #value: object;
  #lease: Lease | undefined;
  /** Writes the key of the current registration. This field is set from the first write until the registration ends. */
  #presence: Presence | undefined;
  #onRegistered: () => void = () => {};

  static async join<Metadata>(
    ports: RecipePorts,
    group: string,
    options: GroupJoinOptions<Metadata>,
  ): Promise<Registration<Metadata>> {
    const member = new Member(ports, group, options);
    const registered = (): Promise<void> =>
      new Promise((resolve, reject) => {
        member.#onRegistered = resolve;
        member.closed.then(() => reject(new QuorateError("CLOSED", "The client was closed.")), reject);
      });
    try {
      await waitFor(ports, `the registration of ${member.#subject}`, options, registered);
      return member;
    } catch (error) {
      member.#scope.abort();
      throw error;
    }
  }

  private constructor(ports: RecipePorts, group: string, options: GroupJoinOptions<Metadata>) {
    const { id = randomHex(ports.random, 16), metadata, healthCheck, signal } = options;
    requireRecipeName("member id", id);
    this.id = id;
    this.#ports = ports;
    this.#group = group;
    this.#subject = `member ${JSON.stringify(id)} of group ${JSON.stringify(group)}`;
    this.#value = valueWith(metadata);
    this.#health =
      healthCheck === undefined ? undefined : new HealthMonitor(ports, this.#subject, healthCheck);
    this.#scope = new AbortScope(signal, ports.closing);
    this.closed = keepRunning(ports, `The ${this.#subject}`, this.#scope.signal, () => this.#register());
    void Promise.allSettled([this.closed]).then(() => this.#scope[Symbol.dispose]());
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

  async update(metadata: Metadata, options: RequestOptions = {}): Promise<void> {
    const request = {
      timeoutMs: this.#ports.requestTimeoutMs,
      ...checkOptions("registration.update", options),
    };
    if (this.#scope.signal.aborted) throw new QuorateError("CLOSED", `The ${this.#subject} has left.`);
    await waitFor(this.#ports, `the update of ${this.#subject}`, request, async () => {
      this.#value = valueWith(metadata);
      await this.#presence?.write(this.#value).catch((error: unknown) => {
        throw afterEffect(error, "The next registration publishes the new metadata.");
      });
    });
  }

  async leave(options: RequestOptions = {}): Promise<void> {
    const request = {
      timeoutMs: this.#ports.requestTimeoutMs,
      ...checkOptions("registration.leave", options),
    };
    this.#scope.abort();
    await waitFor(this.#ports, `the removal of ${this.#subject}`, request, () => this.closed);
  }

  /** Never rejects, because the removal continues in the background. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled([this.leave()]);
  }

  /** Registers once, and returns when that registration has been removed. */
  async #register(): Promise<void> {
    const { signal } = this.#scope;
    await this.#health?.until("healthy", signal);
    const name = recipeKey("group", this.#group, this.id);
    const lease = await this.#ports.lease.acquire(name, { holder: this.id, signal });
    const presence = new Presence(this.#ports, lease, [name + recipeSeparator + lease.term]);
    try {
      // Check the health again, because the wait for the lease may have been long.
      if ((await this.#health?.passes(signal)) === false) return;
      this.#presence = presence;
      await presence.write(this.#value);
      await this.#stayRegistered(lease);
    } finally {
      this.#presence = undefined;
      await lease[Symbol.asyncDispose]();
      await presence.removed;
    }
  }

  async #stayRegistered(lease: Lease): Promise<void> {
    const meter = this.#ports.meters.of("group", this.#group);
    using ending = new AbortScope(this.#scope.signal, lease.signal, lease.handoverSignal);
    this.#lease = lease;
    this.#onRegistered();
    meter.count("registered");
    const untrack = meter.track("registered");
    const isUnhealthy = await (this.#health?.until("unhealthy", ending.signal) ?? whenAborted(ending));
    untrack();
    if (isUnhealthy) meter.count("unhealthy");
    else meter.count(this.#scope.signal.aborted ? "left" : "lost");
  }
}
