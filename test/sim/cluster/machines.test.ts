/** Application-defined machines on nodes with different code, in virtual time. */
import { type AnyMachineDefinition, defineMachine } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { Fleet, initialNodes } from "../harness/fleet.ts";

type State = { count: number; extra?: unknown };

/** Counts its commands. `trouble` runs after the count has changed. */
function counter(version = 1, trouble: (state: State, command: string) => void = () => {}) {
  return defineMachine({
    name: "counter",
    version,
    initial: (): State => ({ count: 0 }),
    apply(state, command: string) {
      state.count += 1;
      trouble(state, command);
      return state.count;
    },
    queries: { count: ({ count }) => count },
  });
}

const [v1, v2] = [counter(1), counter(2)];
const large = "x".repeat(1_000_000);
const recurse = (): number => 1 + recurse();
const overflowing = counter(1, (_, command) => void (command === "deep" && recurse()));

class Deployment extends Fleet {
  /** Starts a, b and c with the given machines. */
  static async of(
    machines: readonly AnyMachineDefinition[][],
    priorities: number[] = [],
  ): Promise<Deployment> {
    const fleet = new Deployment(1);
    for (const [at, name] of initialNodes.entries())
      await fleet.start(name, { isOld: true, machines: machines[at] ?? [], priority: priorities[at] ?? 1 });
    await fleet.settled();
    return fleet;
  }

  async deploy(name: string, ...machines: AnyMachineDefinition[]): Promise<void> {
    await this.stop(name);
    await this.start(name, { isOld: true, machines });
    await this.run(1_000);
  }

  propose(machine: AnyMachineDefinition, command = ""): Promise<unknown> {
    return this.outcome(this.client.machine(machine).propose(command));
  }

  async warnings(): Promise<string[]> {
    const { nodes } = await this.outcome(this.client.status());
    return nodes.flatMap(({ id, warnings }) => warnings.map((warning) => `${id}: ${warning}`));
  }

  /** Expects that leadership settles and that all nodes keep serving keys. Returns the leader. */
  async stableLeader(): Promise<string | undefined> {
    const statuses = () => [...this.running.values()].map(({ node }) => node.raft.status());
    await this.run(5_000);
    const terms = statuses().map(({ term }) => term);
    await this.run(20_000);
    await this.outcome(this.client.kv.put("key", 1));
    expect(statuses().map(({ term }) => term)).toEqual(terms);
    expect([...this.running.values()].flatMap(({ stopped }) => stopped ?? [])).toEqual([]);
    return [...this.running].find(([, { node }]) => node.raft.status().role === "leader")?.[0];
  }

  storedCommands(name: string): number | undefined {
    return this.running.get(name)?.node.host.store.machines.get("counter")?.commands.length;
  }
}

describe("a machine that only some nodes have", () => {
  it("accepts commands once a majority has its code", async () => {
    const fleet = await Deployment.of([[], [], [v1]]);
    await fleet.lead("c");
    await expect(fleet.propose(v1)).rejects.toMatchObject({
      code: "UPGRADE_PENDING",
      outcome: "none",
      message: expect.stringContaining(": a, b."),
    });
    await fleet.deploy("a", v1);
    expect(await fleet.propose(v1)).toBe(1);
  });

  it("serves a command that reaches a leader without the code", async () => {
    const fleet = await Deployment.of([[v1], [v2], [v2]]);
    for (let count = 1; count <= 8; count += 1) {
      await fleet.lead("a");
      expect(await fleet.propose(v2)).toBe(count);
    }
  });

  it("moves leadership to the code despite priorities, and back after the upgrade", async () => {
    const fleet = await Deployment.of([[v1], [v2], [v2]], [9, 1, 5]);
    expect(await fleet.stableLeader()).toBe("c");
    await fleet.stop("a");
    await fleet.start("a", { isOld: true, machines: [v2], priority: 9 });
    await fleet.run(10_000);
    expect(await fleet.stableLeader()).toBe("a");
  });

  it("does not move leadership to a canary", async () => {
    const fleet = await Deployment.of([[v1], [v1], [v2]], [9]);
    expect(await fleet.propose(v1)).toBe(1);
    expect(await fleet.stableLeader()).toBe("a");
  });

  it("settles on one leader with several machines", async () => {
    const [y, z] = [
      { ...v1, name: "y" },
      { ...v1, name: "z" },
    ];
    const fleet = await Deployment.of([[v1], [v1, y], [y]], [9, 1, 9]);
    expect([await fleet.propose(v1), await fleet.propose(y)]).toEqual([1, 1]);
    expect(await fleet.stableLeader()).toBe("b");
    // Each machine has a majority, but no node has all three.
    await fleet.deploy("a", v1, z);
    await fleet.deploy("c", y, z);
    expect(await fleet.stableLeader()).toBe("b");
    await expect(fleet.propose(z)).rejects.toMatchObject({ code: "UPGRADE_PENDING" });
  });

  it("bounds what a node without the code stores, and loses nothing", async () => {
    const fleet = await Deployment.of([[v1], [v1], []]);
    for (let count = 0; count < 14; count += 1) await fleet.propose(v1, large);
    await fleet.settled();
    expect(fleet.storedCommands("c")).toBeLessThanOrEqual(6);
    await fleet.deploy("c", v1);
    await fleet.lead("c");
    expect(await fleet.propose(v1)).toBe(15);
  });

  it("pauses the machine, but not the store, while a majority is rolled back", async () => {
    const fleet = await Deployment.of([[v2], [v2], [v2]]);
    await fleet.propose(v2);
    for (const name of ["a", "b"]) await fleet.deploy(name, v1);
    await fleet.stableLeader();
    for (const machine of [v1, v2])
      await expect(fleet.propose(machine)).rejects.toMatchObject({
        code: "UPGRADE_PENDING",
        outcome: "none",
      });
    await fleet.deploy("a", v2);
    expect(await fleet.propose(v2)).toBe(2);
  });
});

describe("a command of an older version", () => {
  const outdated = { code: "UNSUPPORTED_VERSION", outcome: "none", retryable: false };

  it("is rejected after a newer command, unless minVersion allows it", async () => {
    const fleet = await Deployment.of([[v2], [v2], [v2]]);
    expect([await fleet.propose(v1), await fleet.propose(v2)]).toEqual([1, 2]);
    await expect(fleet.propose({ ...v1, minVersion: 1 })).rejects.toMatchObject(outdated);
    for (const name of initialNodes) await fleet.deploy(name, { ...v2, minVersion: 1 });
    expect(await fleet.propose(v1)).toBe(3);
  });

  it("is rejected as soon as a majority has minVersion", async () => {
    const strict = { ...v2, minVersion: 2 };
    const fleet = await Deployment.of([[strict], [v1], [v1]]);
    await fleet.lead("a");
    expect(await fleet.propose(v1)).toBe(1);
    await fleet.deploy("b", strict);
    await expect(fleet.propose(v1)).rejects.toMatchObject(outdated);
  });
});

describe("a command that a node cannot complete", () => {
  const unknown = { code: "STATE_MACHINE_FAILED", outcome: "unknown" };

  it("halts the machine only on that node, which hands over and continues from an image", async () => {
    const fleet = await Deployment.of([[overflowing], [v1], [v1]], [9]);
    await fleet.lead("a");
    await expect(fleet.propose(v1, "deep")).rejects.toMatchObject(unknown);
    expect(await fleet.propose(v1)).toBe(2);
    expect(await fleet.stableLeader()).not.toBe("a");
    expect(await fleet.warnings()).toEqual([expect.stringMatching(/^a: .*halted.*call stack/)]);
    for (let count = 0; count < 6; count += 1) await fleet.propose(v1, large);
    await fleet.run(10_000);
    expect(await fleet.stableLeader()).toBe("a");
    expect(await fleet.propose(v1)).toBe(9);
  });

  it("lets a halted majority continue from the leader's image", async () => {
    const fleet = await Deployment.of([[v1], [overflowing], [overflowing]], [9]);
    await fleet.lead("a");
    expect(await fleet.propose(v1, "deep")).toBe(1);
    await fleet.run(1_000);
    await expect(fleet.propose(v1)).rejects.toMatchObject({ code: "UPGRADE_PENDING" });
    await fleet.run(1_000);
    expect(await fleet.propose(v1)).toBe(2);
    expect(await fleet.warnings()).toEqual([]);
  });

  const looping = counter(1, (_, command) => {
    while (command === "deep");
  });

  it.each([
    ["runs out of stack", overflowing],
    ["never returns", { ...looping, timeoutMs: 200 }],
  ])(
    "keeps the store working if it %s everywhere, and is applied by corrected code",
    async (_what, broken) => {
      const fleet = await Deployment.of([[broken], [broken], [broken]]);
      await expect(fleet.propose(v1, "deep")).rejects.toMatchObject(unknown);
      await fleet.stableLeader();
      await expect(fleet.propose(v1)).rejects.toMatchObject({
        code: "STATE_MACHINE_FAILED",
        outcome: "none",
      });
      for (const name of initialNodes) await fleet.deploy(name, v1);
      expect(await fleet.propose(v1)).toBe(2);
    },
  );
});

describe("a query that never returns", () => {
  it("gets a small share of the time, while fast queries keep working", async () => {
    let hangs = 0;
    const find = (_: State, isBad: boolean): string => {
      if (isBad) hangs += 1;
      while (isBad);
      return "found";
    };
    const machine = defineMachine({ ...v1, timeoutMs: 500, queries: { find, other: find } });
    const fleet = await Deployment.of([[machine], [machine], [machine]]);
    const query = (name: "find" | "other", isBad: boolean) =>
      fleet.client.machine(machine).query(name, isBad, { timeoutMs: 2_000 });
    const failed = { code: "STATE_MACHINE_FAILED" };
    await expect(fleet.outcome(query("find", true))).rejects.toMatchObject(failed);
    const callers = Array.from({ length: 10 }, () => query("find", true).catch((error: unknown) => error));
    expect(await fleet.outcome(query("other", false))).toBe("found");
    for (const error of await fleet.outcome(Promise.all(callers)))
      expect(error).toMatchObject({ code: "OVERLOADED", retryable: true });
    expect(hangs).toBeLessThanOrEqual(6);
    expect(await fleet.outcome(query("find", false))).toBe("found");
    expect(await fleet.warnings()).toEqual([expect.stringContaining('The query "find"')]);
    await fleet.run(10_000);
    expect(await fleet.warnings()).toEqual([]);
    await expect(fleet.outcome(query("find", true))).rejects.toMatchObject(failed);
  });
});

describe("a state that cannot be saved", () => {
  it("limits the machine's commands until a new version repairs it", async () => {
    const spoiled = counter(1, (state) => Object.assign(state, { extra: Object.freeze({}) }));
    const fleet = await Deployment.of([[spoiled], [spoiled], [spoiled]]);
    for (let count = 0; count < 38; count += 1) await fleet.propose(v1, large);
    await expect(fleet.propose(v1)).rejects.toMatchObject({
      code: "STATE_MACHINE_FAILED",
      outcome: "none",
      message: expect.stringContaining("frozen"),
    });
    const repaired = counter(2, (state, command) => {
      state.extra = command === large ? Object.freeze({}) : null;
    });
    for (const name of initialNodes) await fleet.deploy(name, repaired);
    expect(await fleet.propose(v2)).toBe(39);
    await fleet.stableLeader();
    expect(await fleet.propose(v2)).toBe(40);
  });
});
