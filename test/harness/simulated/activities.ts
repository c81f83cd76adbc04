/** A client that does everything that an application can do, and records how long each activity makes no progress. */
import { errorCode, whenAborted } from "@quorate/base";
import { type Cluster, defineMachine } from "@quorate/client";
import type { VirtualWorld } from "@quorate/sim";
import { resigning } from "./leases.ts";

export const clockMachine = defineMachine({
  name: "clock",
  initial: () => ({ ms: 0 }),
  apply(state, ms: number) {
    state.ms = ms;
  },
  queries: { ms: (state) => state.ms },
});

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

function repeat(gapMs: number, step: () => Promise<unknown>, onError: (error: unknown) => void): void {
  void (async () => {
    for (;;) await Promise.all([step().catch(onError), sleep(gapMs)]);
  })();
}

/** Keeps changing everything that the `clients` observe. Each value is the time at which it was written. */
export async function publishTimes(world: VirtualWorld, clients: readonly string[]): Promise<void> {
  const cluster = world.connect("publisher");
  const member = await cluster.group("group").join({ data: world.nowMs });
  const lead = async (name: string): Promise<void> => {
    await using _lease = await cluster.election(name, { data: world.nowMs }).campaign();
    await sleep(1_000);
  };
  const closeBarrier = async (): Promise<void> => {
    await using _barrier = await cluster.barrier("barrier").set();
    await sleep(1_000);
  };
  const steps = [
    () => cluster.kv.put("time", world.nowMs),
    () => cluster.machine(clockMachine).propose(world.nowMs),
    () => member.update(world.nowMs),
    () => lead("election"),
    closeBarrier,
    ...clients.flatMap((name) => [
      () => cluster.queue(name).send(world.nowMs),
      () => cluster.shards(name).setKeys([String(world.nowMs)]),
      () => lead(`lead/${name}`),
      () => cluster.lock(`lock/${name}`).run(() => sleep(1_000)),
    ]),
  ];
  // A publisher that fails shows as a stall of the clients.
  for (const step of steps) repeat(2_000, step, () => {});
}

export class Activities {
  /** The codes of all errors. */
  readonly errors = new Set<unknown>();
  /** For each activity, the time of the newest state that it has seen. */
  readonly #seenMs = new Map<string, number>();
  readonly #world: VirtualWorld;
  readonly #onError = (error: unknown): void => void this.errors.add(errorCode(error));

  constructor(world: VirtualWorld) {
    this.#world = world;
  }

  /** Returns the activities that have made no progress for `ms`. */
  stalledFor(ms: number): string[] {
    return [...this.#seenMs].filter(([, seenMs]) => this.#world.nowMs - seenMs > ms).map(([name]) => name);
  }

  async start(cluster: Cluster, name: string): Promise<void> {
    const { kv } = cluster;
    const options = { onError: this.#onError };
    const cache = await kv.cache<number>("time", options);
    this.#poll("cache", async () => cache.getValue("time"));
    this.#poll("get", async () => (await kv.get<number>("time"))?.value);
    this.#poll("local get", async () => (await kv.get<number>("time", { consistency: "local" }))?.value);
    this.#call("put", () => kv.put(name, 0));
    this.#call("lock", () => cluster.lock(`lock/${name}`).run(() => {}));
    this.#call("lead", () =>
      cluster.election(`lead/${name}`).lead(
        resigning(() => {}),
        options,
      ),
    );
    this.#call("once", () =>
      cluster.once(`${name}/${this.#world.nowMs}`, () => {}, { retentionMs: Infinity }),
    );
    this.#call("barrier", () => cluster.barrier("barrier").wait());
    this.#follow(
      "watch",
      () => kv.watch({ key: "time" }),
      (event) => event.kind === "put" && event.entry.value,
    );
    this.#follow(
      "election watch",
      () => cluster.election("election").watch(),
      (leader) => leader?.data,
    );
    this.#follow(
      "prefix watch",
      () => cluster.lease.watch({ prefix: "election" }),
      ({ data }) => data,
    );
    this.#follow(
      "group watch",
      () => cluster.group("group").watch(options),
      ([member]) => member?.data,
    );
    this.#follow(
      "machine watch",
      () => cluster.machine(clockMachine).watch("ms"),
      (ms) => ms,
    );
    const queue = this.#add("queue");
    const schedule = this.#add("schedule");
    const shards = this.#add("shards");
    cluster.queue(name).process(({ body }) => queue(body), options);
    cluster.schedule(name, "*/2 * * * * *", () => schedule(this.#world.nowMs), options);
    const runShard = ({ key, signal }: { key: string; signal: AbortSignal }) => {
      shards(Number(key));
      return whenAborted(signal);
    };
    cluster.shards(name).run(runShard, options).catch(this.#onError);
  }

  /** Returns the function that records what the activity has seen. */
  #add(activity: string): (ms: unknown) => void {
    this.#seenMs.set(activity, this.#world.nowMs);
    return (ms) => {
      if (typeof ms === "number") this.#seenMs.set(activity, ms);
    };
  }

  #poll(activity: string, read: () => Promise<unknown>): void {
    const saw = this.#add(activity);
    repeat(1_000, () => read().then(saw), this.#onError);
  }

  #call(activity: string, call: () => Promise<unknown>): void {
    this.#poll(activity, () => call().then(() => this.#world.nowMs));
  }

  #follow<Item>(activity: string, watch: () => AsyncIterable<Item>, timeOf: (item: Item) => unknown): void {
    const saw = this.#add(activity);
    const follow = async (): Promise<void> => {
      for await (const item of watch()) saw(timeOf(item));
    };
    repeat(1_000, follow, this.#onError);
  }
}
