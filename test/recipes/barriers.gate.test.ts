import { errorCode } from "@quorate/base";
import type { Cluster, Participant } from "@quorate/client";
import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { itUnderFaults } from "../harness/simulated/recipes.ts";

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
    const finished = new Set<number>();
    const complete: number[] = [];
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
        finished.add(participant.term);
        const isComplete = await participant.leave().then(
          () => true,
          (error: unknown) => (errorCode(error) === "PARTICIPANT_LOST" ? false : Promise.reject(error)),
        );
        left.set(participant.term, inside());
        if (!isComplete) return;
        complete.push(participant.term);
        progress();
      },
      async check() {
        await world.sleep(6_000);
        const roundOf = (term: number) => rounds.find((round) => round.includes(term));
        for (const { term } of entered) expect(roundOf(term)).toHaveLength(2);
        for (const term of complete) expect(roundOf(term)?.filter((each) => !finished.has(each))).toEqual([]);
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

for (const how of ["crash", "close"]) {
  it(`a double barrier tells each survivor of a ${how}, also one that leaves late`, () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const clients = ["a", "b", "c"].map((name) => world.connect(name, { sessionTtlMs: 1_500 }));
      const enter = (each: Cluster) => each.doubleBarrier("d", { parties: 3 }).enter();
      const [early, late] = await Promise.all(clients.map(enter));
      const leaving = Promise.allSettled([early!.leave()]);
      await world.sleep(100);
      if (how === "crash") world.crash("c");
      else await clients[2]!.close();
      await world.sleep(10_000);
      const reason = { code: "PARTICIPANT_LOST", message: expect.stringContaining("lost 1 of its 3") };
      await expect(late!.leave()).rejects.toMatchObject(reason);
      expect(await leaving).toMatchObject([{ reason }]);
      const next = await Promise.all([0, 0, 1].map((at) => enter(clients[at]!)));
      await Promise.all(next.map((participant) => participant.leave()));
      expect((await clients[0]!.kv.list({ prefix: "" })).entries).toEqual([]);
    }));
}

it("a participant whose lease has ended counts as lost, although its process lives", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const barrier = world.connect("a").doubleBarrier("d", { parties: 2 });
    const [survivor, lost] = await Promise.all([barrier.enter(), barrier.enter()]);
    await lost.lease.release();
    await expect(lost.leave()).rejects.toMatchObject({ code: "LEASE_LOST" });
    await expect(survivor.leave()).rejects.toMatchObject({ code: "PARTICIPANT_LOST" });
  }));

it("a double barrier does not take a participant for lost that has left and exited", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const a = world.connect("a");
    const b = world.connect("b");
    const entering = a.doubleBarrier("d", { parties: 2 }).enter();
    await world.sleep(500);
    // The other participant comes and goes before this one learns that the round has started.
    world.pause("a", 2_000);
    await (await b.doubleBarrier("d", { parties: 2 }).enter())[Symbol.asyncDispose]();
    await b.close();
    const participant = await entering;
    await world.sleep(5_000);
    await a.compact((await a.kv.put("k", 1)).revision);
    await participant.leave();
    await participant.leave();
  }));
