import { setTimeout as sleep } from "node:timers/promises";
import type { Remote } from "@quorate/sim";
import { checkService, type ServiceOptions } from "@quorate/sim/property";
import { expect, it } from "vitest";
import { brief, formatSteps, Story } from "../../../packages/sim/src/story/story.ts";
import { World } from "../../../packages/sim-cluster/src/environment/world.ts";

class Store {
  isOpen = true;
  next = 0;
  value = 0;
  owner = { name: "", untilMs: 0 };
  readonly accepted: number[] = [];
  readonly sent: number[] = [];
  ping = () => "pong";
  read = () => this.value;
  write = (value: number) => void Object.assign(this, { value });
  accept = (id: number) => void this.accepted.push(id);
  send = (id: number) => void this.sent.push(id);
  renew = (name: string, nowMs: number) => {
    if (this.owner.name !== name && this.owner.untilMs > nowMs) return false;
    this.next += Number(this.owner.name !== name);
    this.owner = { name, untilMs: nowMs + 10_000 };
    return true;
  };
}

type Scenario = (store: Remote<Store>, state: Store, name: string) => Promise<unknown>;

/** Each replica does `work` about every two seconds, beside a poll that has nothing to do with the bug. */
function storyOf(work: Scenario, options: Partial<ServiceOptions<Store>>): Promise<string> {
  return checkService<Store>({
    timeline: false,
    withinMs: 20_000,
    state: () => new Store(),
    async replica({ name, remote, state }) {
      const store = remote(state);
      setInterval(() => store.ping().catch(() => {}), 700);
      const pause = () => sleep(Math.random() * 4_000);
      for (await pause(); state.isOpen; await pause()) await work(store, state, name).catch(() => {});
    },
    endLoad: (state) => Object.assign(state, { isOpen: false }),
    ...options,
  }).then(String, ({ message }) => message);
}

const increment: Scenario = async (store, state) => {
  await store.write((await store.read()) + 1);
  state.next += 1;
};
const counts = { "no increment is lost": ({ next, value }: Store) => value >= next };
const lostUpdate = /read\(\) returns (\d+) .*read\(\) returns \1 .*write\((\d+)\).*write\(\2\)/s;
const sendsOnce = { "nothing is sent twice": ({ sent }: Store) => new Set(sent).size === sent.length };
const sentTwice = /send\((\d+)\).*send\(\1\)/s;

it.each(["always", "eventually"])("shows a rare race that breaks %s without a fault", async (kind) => {
  const story = await storyOf(increment, { [kind]: counts, maxFaults: 0, durationMs: 40_000 });
  expect(story).toMatch(lostUpdate);
  expect(story).not.toMatch(/ping.*ping/s);
});

it.each(["always", "eventually"])("shows the work that breaks %s during a pause", async (kind) => {
  const story = await storyOf(increment, { [kind]: counts, faults: ["pause"], durationMs: 4_000 });
  expect(story).toMatch(lostUpdate);
});

it("tells concurrent work in one process apart", async () => {
  const transaction: Scenario = async (store, ...rest) => {
    await store.accept(0);
    await increment(store, ...rest);
    await store.send(0);
  };
  const work: Scenario = (store, state, name) => {
    const delaysMs = state.next === 8 ? [0, 5] : [0];
    return Promise.all(delaysMs.map((ms) => sleep(ms).then(() => transaction(store, state, name))));
  };
  const story = await storyOf(work, { eventually: counts, replicas: 1 });
  expect(story).toMatch(lostUpdate);
  expect(story.match(/accept|send/g)).toEqual(["accept", "accept", "send", "send"]);
});

it("keeps the cause of a failure while idle polls fill the story", () => {
  const story = new Story(new World(1, { keptLines: 1 }));
  story.note("a", "the cause");
  story.pin();
  for (let poll = 0; poll < 50_000; poll += 1) story.note("a", "a poll");
  expect(story.steps[0]?.text).toBe("the cause");
  expect(story.steps.length).toBeLessThan(25_000);
});

it("shows the retry of a call that took effect, and ends the load soon after the fault", async () => {
  const work: Scenario = (store, state) => {
    const id = state.next++;
    return store.send(id).catch(() => sleep(3_000).then(() => store.send(id)));
  };
  const story = await storyOf(work, { eventually: sendsOnce, faults: ["lostResponse"], durationMs: 30_000 });
  expect(story).toMatch(sentTwice);
  expect(story).not.toContain("/30000/");
});

it("does not shrink a failure to a run that is merely slow", async () => {
  const startsAt = new Date(1e12);
  const isDone = ({ next }: Store): boolean => next === 0 && Date.now() > Number(startsAt) + 40_000;
  const work: Scenario = (store, state) => store.read().catch(() => state.next++);
  const story = await storyOf(work, {
    eventually: { isDone },
    faults: ["lostRequest"],
    startsAt,
    withinMs: 40_000,
  });
  expect(story).toContain("fails with 1 fault");
});

it("shows what a process had accepted before it died", async () => {
  let lost: readonly number[] = [];
  const work: Scenario = async (store, state) => {
    const id = state.next++;
    await store.accept(id);
    setTimeout(() => store.send(id), 2_000);
  };
  const isAllSent = ({ accepted, sent }: Store): boolean => {
    lost = accepted.filter((id) => !sent.includes(id));
    return lost.length === 0;
  };
  const story = await storyOf(work, { eventually: { isAllSent }, faults: ["deploy"] });
  expect(story).toMatch(new RegExp(`accept\\((${lost.join("|")})\\).*no SIGTERM handler`, "s"));
});

it.each<[string, () => unknown]>([
  ["exits with code 0", () => process.on("SIGTERM", () => process.exit(0))],
  ["dies at once", () => {}],
])("shows why a process %s in a deploy that began with another", async (end, prepare) => {
  const story = await storyOf(async () => {}, {
    replica({ remote, state }) {
      prepare();
      state.next += 1;
      setInterval(
        () =>
          remote(state)
            .ping()
            .catch(() => {}),
        700,
      );
    },
    always: { "one replica does not restart": ({ next }) => next < 6 },
    faults: ["deploy"],
  });
  expect(story).toMatch(new RegExp(`(\\w) {2}gets SIGTERM\\n.* \\1 {2}${end}`, "s"));
});

it("shows both owners if a role changes hands", async () => {
  const story = await storyOf((store, _, name) => store.renew(name, Date.now()), {
    eventually: { "the owner stays": ({ next }) => next < 2 },
    faults: ["clockBehind"],
  });
  expect(story).toMatch(/renew\("(.)", \d+\) returns true.*renew\("(?!\1).", \d+\) returns true/s);
});

it.each([
  ["the time of version 7", "0199a7c0-1234-7000-8000-00000000000#", "…0000000#"],
  [
    "the address of version 1",
    "0000000#-1234-1000-8000-0242ac110002",
    "0000000#-1234-1000-8000-0242ac110002",
  ],
  ["a long prefix", `${"customer-".repeat(5)}#`, `${"customer-".repeat(5)}#`],
  ["the words before a number", `${"order of the day ".repeat(5)}#`, "…#"],
  ["a very long prefix", `${"x".repeat(500)}#`, "…xxxxxxx#"],
])("tells ids apart that share %s", (_title, id, shown) => {
  const story = new Story(new World(1, { keptLines: 1 }));
  for (const digit of "12") story.note("a", brief({ id: id.replace("#", digit) }));
  expect(formatSteps(story.told())).toEqual(
    [..."12"].map((digit) => expect.stringContaining(`${shown.replace("#", digit)}"`)),
  );
});

it("shows the write that has made a cached value stale", async () => {
  const story = await checkService({
    timeline: false,
    faults: ["pause"],
    maxFaults: 1,
    withinMs: 1_000,
    state: () => ({ prices: new Map<number, number>(), cache: new Map<number, unknown>(), isOpen: true }),
    async replica({ name, remote, state }) {
      const db = remote(state.prices, { name: "db" });
      const cache = remote(state.cache, { name: "cache" });
      for (let price = 500; state.isOpen; await sleep(300 + 300 * Math.random())) {
        const id = 10 + Math.floor(Math.random() * 20);
        if (name === "a") await db.set(id, ++price).then(() => cache.delete(id));
        else await cache.set(id, await db.get(id));
      }
    },
    endLoad: (state) => Object.assign(state, { isOpen: false }),
    eventually: {
      fresh: ({ cache, prices }) => [...cache].every(([id, price]) => prices.get(id) === price),
    },
  }).then(String, ({ message }) => message);
  expect(story).toMatch(/PAUSED.* db\.set\((\d+), .*resumes.* cache\.set\(\1, /s);
});

it("does not take a measurement in the omitted part of a value for a difference between runs", async () => {
  let bytes = 0;
  const report = await checkService({
    runs: 1,
    maxFaults: 0,
    durationMs: 100,
    replica: ({ remote }) => remote((_text: string) => {})(`${"memory in use ".repeat(5)} ${++bytes} bytes`),
  });
  expect(report.runs).toBe(1);
});
