import type { Participant } from "@quorate/client";
import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { itUnderFaults } from "../../harness/simulated/recipes.ts";

itUnderFaults("no waiter passes a barrier that is set", ({ world, random, observer, progress }) => {
  /** Odd while the barrier is certainly set. */
  let phase = 0;
  let isOver = false;
  const toggling = (async () => {
    while (!isOver) {
      await observer.barrier("b").set({ timeoutMs: 60_000 });
      phase += 1;
      await world.sleep(random.below(2_000));
      phase += 1;
      await observer.barrier("b").remove({ timeoutMs: 60_000 });
    }
  })();
  return {
    async client({ cluster }) {
      const before = phase;
      await cluster.barrier("b").wait();
      if (before % 2 === 1) expect(phase).toBeGreaterThan(before);
      progress();
    },
    async settle() {
      isOver = true;
      await toggling;
    },
    check: async () => expect((await observer.kv.list({ prefix: "" })).entries).toEqual([]),
  };
});

itUnderFaults(
  "participants enter a double barrier in full rounds and leave together",
  ({ world, random, observer, progress }) => {
    const entered: Participant[] = [];
    /** For each participant that has left, the terms that were still valid at that time. */
    const left = new Map<number, number[]>();
    const together: number[][] = [];
    const inside = (): number[] =>
      entered.filter(({ lease }) => lease.remainingMs() > 0).map(({ term }) => term);
    const rounds: number[][] = [];
    void (async () => {
      // A round starts in a revision that deletes only `waiting` keys.
      let keys: string[] = [];
      for await (const { key, last } of observer.kv.watch({ prefix: "" }, { from: 1, filter: "deletes" })) {
        keys.push(key);
        if (!last) continue;
        if (keys.every((one) => one.includes("#waiting/"))) {
          rounds.push(keys.map((one) => Number(one.split("/").at(-1))));
        }
        keys = [];
      }
    })();
    return {
      async client({ cluster, signal, sleep }) {
        await using participant = await cluster.doubleBarrier("d", { parties: 2 }).enter({ signal });
        entered.push(participant);
        together.push(inside());
        await sleep(random.below(1_200));
        await participant.leave();
        left.set(participant.term, inside());
        progress();
      },
      async check() {
        await world.sleep(6_000);
        const roundOf = (term: number) => rounds.find((round) => round.includes(term));
        for (const { term } of entered) expect(roundOf(term)).toHaveLength(2);
        for (const terms of together) expect(new Set(terms.map(roundOf)).size).toBe(1);
        for (const [term, others] of left) expect(others.map(roundOf)).not.toContain(roundOf(term));
        expect((await observer.kv.list({ prefix: "" })).entries).toEqual([]);
      },
    };
  },
  { clients: 4 },
);

it("a barrier survives a crash unless it is attached, and disposal removes only its own setting", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const a = world.connect("a", { sessionTtlMs: 1_500 });
    const b = world.connect("b");
    const barrier = b.barrier("kept");
    const before = await barrier.set();
    await barrier.remove();
    await a.barrier("kept").set();
    const after = await barrier.set();
    for (const setting of [before, after]) await setting[Symbol.asyncDispose]();
    await a.barrier("attached").set({ attached: true });
    world.crash("a");
    await b.barrier("attached").wait();
    await expect(barrier.wait({ timeoutMs: 500 })).rejects.toThrow(
      'Timed out after 500 ms waiting for barrier "kept".',
    );
    await barrier.remove();
    await (await barrier.set())[Symbol.asyncDispose]();
    expect(await barrier.isSet()).toBe(false);
  }));

it("a double barrier does not count a party that timed out or disagrees about the size", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const a = world.connect("a");
    const enter = (parties: number) => a.doubleBarrier("d", { parties }).enter({ timeoutMs: 1_000 });
    expect(() => enter(129)).toThrow("from 1 to 128");
    for (let round = 0; round < 2; round += 1) {
      const first = enter(2);
      await world.sleep(100);
      await expect(enter(3)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
      await expect(first).rejects.toMatchObject({ code: "TIMED_OUT" });
    }
    await world.sleep(100);
    const all = await Promise.all(
      Array.from({ length: 128 }, () => a.doubleBarrier("d", { parties: 128 }).enter()),
    );
    await Promise.all(all.map((participant) => participant.leave()));
    expect((await a.kv.list({ prefix: "" })).entries).toEqual([]);
  }));
