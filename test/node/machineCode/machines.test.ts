/** Application-defined machines on nodes with different code, in virtual time. */
import { type AnyMachineDefinition, defineMachine } from "@quorate/client";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { Fleet, idleFleet } from "../../harness/simulated/fleet.ts";
import { onStage } from "../../harness/simulated/stage.ts";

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

const v1 = counter(1);
const v2 = counter(2);
const large = "x".repeat(1_000_000);
const recurse = (): number => 1 + recurse();
const overflowing = counter(1, (_, command) => void (command === "deep" && recurse()));

class Deployment extends Fleet {
  readonly client = this.world.connect("client", { requestTimeoutMs: 5_000, sessionTtlMs: 5_000 });

  async deploy(name: string, ...machines: AnyMachineDefinition[]): Promise<void> {
    await this.stop(name);
    await this.start(name, { machines, timeouts: {} });
    await this.world.sleep(1_000);
  }

  propose(machine: AnyMachineDefinition, command = ""): Promise<unknown> {
    return this.client.machine(machine).propose(command);
  }

  async warnings(): Promise<string[]> {
    const { nodes } = await this.client.status();
    return nodes.flatMap(({ id, warnings }) => warnings.map(({ message }) => `${id}: ${message}`));
  }

  /** Expects that leadership settles and that all nodes keep serving keys. Returns the leader. */
  async stableLeader(): Promise<string | undefined> {
    const statuses = () => this.running.map(({ raft }) => raft.status());
    await this.world.sleep(5_000);
    const terms = statuses().map(({ term }) => term);
    await this.world.sleep(20_000);
    await this.client.kv.put("key", 1);
    expect(statuses().map(({ term }) => term)).toEqual(terms);
    return this.world.leader;
  }

  storedCommands(name: string): number | undefined {
    return this.node(name).host.store.machines.get("counter")?.commands.length;
  }
}

/** Starts n1, n2 and n3 with the given machines and priorities. */
function deployed(
  machines: readonly AnyMachineDefinition[][],
  priorities: readonly number[],
  script: (fleet: Deployment) => Promise<void>,
): Promise<void> {
  return onStage(idleFleet, async (world, stage) => {
    const fleet = new Deployment(world, stage);
    for (const [at, name] of world.nodes.entries()) {
      await fleet.start(name, { machines: machines[at]!, timeouts: { priority: priorities[at] ?? 1 } });
    }
    await fleet.settled();
    await script(fleet);
  });
}

describe("a machine that only some nodes have", () => {
  it("accepts commands once a majority has its code", () =>
    deployed([[], [], [v1]], [], async (fleet) => {
      await fleet.lead("n3");
      await expect(fleet.propose(v1)).rejects.toMatchObject({
        code: "UPGRADE_PENDING",
        outcome: "none",
        message: expect.stringContaining(": n1, n2."),
      });
      await fleet.deploy("n1", v1);
      expect(await fleet.propose(v1)).toBe(1);
    }));

  it("serves a command that reaches a leader without the code", () =>
    deployed([[v1], [v2], [v2]], [], async (fleet) => {
      for (let count = 1; count <= 8; count += 1) {
        await fleet.lead("n1");
        expect(await fleet.propose(v2)).toBe(count);
      }
    }));

  it("moves leadership to the code despite priorities, and back after the upgrade", () =>
    deployed([[v1], [v2], [v2]], [9, 1, 5], async (fleet) => {
      expect(await fleet.stableLeader()).toBe("n3");
      await fleet.stop("n1");
      await fleet.start("n1", { machines: [v2] });
      await fleet.world.sleep(10_000);
      expect(await fleet.stableLeader()).toBe("n1");
    }));

  it("does not move leadership to a canary", () =>
    deployed([[v1], [v1], [v2]], [9], async (fleet) => {
      expect(await fleet.propose(v1)).toBe(1);
      expect(await fleet.stableLeader()).toBe("n1");
    }));

  it("settles on one leader with several machines", async () => {
    const y = { ...v1, name: "y" };
    const z = { ...v1, name: "z" };
    await deployed([[v1], [v1, y], [y]], [9, 1, 9], async (fleet) => {
      expect([await fleet.propose(v1), await fleet.propose(y)]).toEqual([1, 1]);
      expect(await fleet.stableLeader()).toBe("n2");
      // Each machine has a majority, but no node has all three.
      await fleet.deploy("n1", v1, z);
      await fleet.deploy("n3", y, z);
      expect(await fleet.stableLeader()).toBe("n2");
      await expect(fleet.propose(z)).rejects.toMatchObject({ code: "UPGRADE_PENDING" });
    });
  });

  it("bounds what a node without the code stores, and loses nothing", () =>
    deployed([[v1], [v1], []], [], async (fleet) => {
      for (let count = 0; count < 14; count += 1) await fleet.propose(v1, large);
      await fleet.settled();
      expect(fleet.storedCommands("n3")).toBeLessThanOrEqual(6);
      await fleet.deploy("n3", v1);
      await fleet.lead("n3");
      expect(await fleet.propose(v1)).toBe(15);
    }));

  it("pauses the machine, but not the store, while a majority is rolled back", () =>
    deployed([[v2], [v2], [v2]], [], async (fleet) => {
      await fleet.propose(v2);
      for (const name of ["n1", "n2"]) await fleet.deploy(name, v1);
      await fleet.stableLeader();
      for (const machine of [v1, v2]) {
        await expect(fleet.propose(machine)).rejects.toMatchObject({
          code: "UPGRADE_PENDING",
          outcome: "none",
        });
      }
      await fleet.deploy("n1", v2);
      expect(await fleet.propose(v2)).toBe(2);
    }));
});

describe("a machine that all nodes run", () => {
  it("writes no image to the log until a member lacks the code", () =>
    deployed([[v1], [v1], [v1]], [9], async (fleet) => {
      const logged = () => fleet.node("n1").host.store.machines.get("counter")?.logged.offset;
      for (let count = 0; count < 14; count += 1) await fleet.propose(v1, large);
      await fleet.settled();
      expect(logged()).toBe(0);
      for (const name of fleet.world.nodes) expect(fleet.storedCommands(name)).toBeLessThanOrEqual(5);
      await fleet.deploy("n3");
      await fleet.propose(v1);
      await fleet.world.sleep(1_000);
      expect(logged()).toBeGreaterThan(14 * large.length);
    }));
});

describe("a rolling deployment", () => {
  const release = (version: number, lowest: { minVersion?: number } = {}) =>
    defineMachine({
      name: "versions",
      version,
      ...lowest,
      initial: (): number[] => [],
      apply: (all, _: string, command) => all.push(command.version),
      queries: { all: (all) => all },
    });

  it.each(["n1", "n2", "n3"])("with minVersion fails no request of any replica if %s leads", (leader) => {
    const old = release(1);
    const next = release(2, { minVersion: 1 });
    return deployed([[old], [old], [old]], [], async (fleet) => {
      await fleet.lead(leader);
      const replicas = [old, old, old];
      const counts: unknown[] = [];
      let isOver = false;
      const loads = replicas.map(async (_, at) => {
        for (; !isOver; await fleet.world.sleep(120)) {
          const count = counts.push(await fleet.propose(replicas[at]!));
          expect((await fleet.client.machine(replicas[at]!).query("all")).length).toBeGreaterThanOrEqual(
            count,
          );
        }
      });
      const used: (number | undefined)[] = [];
      for (const [at, name] of fleet.world.nodes.entries()) {
        await fleet.deploy(name, next);
        replicas[at] = next;
        const count = await fleet.client.machine(next).propose("");
        counts.push(count);
        used.push((await fleet.client.machine(next).query("all"))[count - 1]);
      }
      isOver = true;
      await Promise.all(loads);
      expect(used).toEqual([1, 2, 2]);
      expect(await fleet.client.machine(next).query("all")).toHaveLength(new Set(counts).size);
      expect(await fleet.warnings()).toEqual([]);
    });
  });

  it.each([{}, { minVersion: 2 }])("with %j runs no command under version 1, and warns", (lowest) => {
    const old = release(1, { minVersion: 1 });
    const next = release(3, lowest);
    return deployed([[old], [old], [next]], [], async (fleet) => {
      await expect(fleet.propose(next)).rejects.toMatchObject({ code: "UPGRADE_PENDING", outcome: "none" });
      expect(await fleet.warnings()).toEqual([
        expect.stringMatching(/^n3: .*"versions" fail until a majority/),
      ]);
    });
  });
});

describe("a command of an older version", () => {
  const outdated = { code: "UNSUPPORTED_VERSION", outcome: "none", retryable: false };

  it("is rejected after a newer command, unless minVersion allows it", () =>
    deployed([[v2], [v2], [v2]], [], async (fleet) => {
      expect([await fleet.propose(v1), await fleet.propose(v2)]).toEqual([1, 2]);
      await expect(fleet.propose({ ...v1, minVersion: 1 })).rejects.toMatchObject(outdated);
      for (const name of fleet.world.nodes) await fleet.deploy(name, { ...v2, minVersion: 1 });
      expect(await fleet.propose(v1)).toBe(3);
    }));

  it("is rejected as soon as a majority has minVersion", async () => {
    const strict = { ...v2, minVersion: 2 };
    await deployed([[strict], [v1], [v1]], [], async (fleet) => {
      await fleet.lead("n1");
      expect(await fleet.propose(v1)).toBe(1);
      await fleet.deploy("n2", strict);
      await expect(fleet.propose(v1)).rejects.toMatchObject(outdated);
    });
  });
});

describe("a command that a node cannot complete", () => {
  const unknown = { code: "STATE_MACHINE_FAILED", outcome: "unknown" };

  it("halts the machine only on that node, which hands over and continues from an image", () =>
    deployed([[overflowing], [v1], [v1]], [9], async (fleet) => {
      await fleet.lead("n1");
      await expect(fleet.propose(v1, "deep")).rejects.toMatchObject(unknown);
      expect(await fleet.propose(v1)).toBe(2);
      expect(await fleet.stableLeader()).not.toBe("n1");
      expect(await fleet.warnings()).toEqual([expect.stringMatching(/^n1: .*halted.*call stack/)]);
      for (let count = 0; count < 6; count += 1) await fleet.propose(v1, large);
      await fleet.world.sleep(10_000);
      expect(await fleet.stableLeader()).toBe("n1");
      expect(await fleet.propose(v1)).toBe(9);
    }));

  it("lets a halted majority continue from the leader's image", () =>
    deployed([[v1], [overflowing], [overflowing]], [9], async (fleet) => {
      await fleet.lead("n1");
      expect(await fleet.propose(v1, "deep")).toBe(1);
      await fleet.world.sleep(1_000);
      await expect(fleet.propose(v1)).rejects.toMatchObject({ code: "UPGRADE_PENDING" });
      await fleet.world.sleep(1_000);
      expect(await fleet.propose(v1)).toBe(2);
      expect(await fleet.warnings()).toEqual([]);
    }));

  const looping = counter(1, (_, command) => {
    while (command === "deep");
  });

  it.each([
    ["runs out of stack", overflowing],
    ["never returns", { ...looping, timeoutMs: 200 }],
  ])("keeps the store working if it %s everywhere, and is applied by corrected code", (_what, broken) =>
    deployed([[broken], [broken], [broken]], [], async (fleet) => {
      await expect(fleet.propose(v1, "deep")).rejects.toMatchObject(unknown);
      await fleet.stableLeader();
      await expect(fleet.propose(v1)).rejects.toMatchObject({
        code: "STATE_MACHINE_FAILED",
        outcome: "none",
      });
      for (const name of fleet.world.nodes) await fleet.deploy(name, v1);
      expect(await fleet.propose(v1)).toBe(2);
    }),
  );
});

describe("a machine whose commands wait", () => {
  const rejecting = counter(1, () => expect.unreachable());

  it("does not hold up the writes of the store, and refuses further commands if it is far behind", () =>
    deployed(Array(3).fill([rejecting]), [9], async (fleet) => {
      await fleet.lead("n1");
      // The new leader's check of its readiness waits for the machine too.
      await fleet.world.sleep(100);
      const run = fleet.node("n1").host.runs.get("counter")!;
      const caughtUp = vi.spyOn(run, "caughtUp").mockReturnValue(new Promise(() => {}));
      const waiting = Promise.allSettled(
        [..."abcdef"].map((name) =>
          fleet.world.connect(name).machine(v1).propose(large, { timeoutMs: 3_000 }),
        ),
      );
      await fleet.world.sleep(1_000);
      const other = fleet.world.connect("other", { requestTimeoutMs: 1_000 });
      await other.kv.put("key", 1);
      expect(caughtUp).toHaveBeenCalledTimes(6);
      vi.spyOn(run, "isBehind", "get").mockReturnValue(true);
      await expect(other.machine(v1).propose("")).rejects.toMatchObject({ code: "OVERLOADED" });
      await waiting;
    }));
});

describe("a machine that has diverged", () => {
  beforeEach(() => vi.spyOn(process, "emitWarning").mockImplementation(() => {}).mockRestore);
  let draws = 0;
  const random = counter(1, (state) => Object.assign(state, { extra: draws++ }));
  const unavailable = { message: expect.stringMatching(/halted.*"counter"/) };
  const diverged = async (fleet: Deployment): Promise<unknown[]> =>
    (await fleet.client.status()).nodes
      .filter(({ warnings }) => warnings.some(({ code }) => code === "MACHINE_DIVERGED"))
      .map(({ id }) => id);

  /** Acts for the corruption check, because the simulation fails if that finds a difference. */
  async function findDifferent(fleet: Deployment, ...names: string[]): Promise<void> {
    await fleet.settled();
    for (const name of names) fleet.node(name).host.runs.get("counter")?.diverged("It differs.");
    await fleet.world.sleep(1_000);
  }

  it("answers nothing while the store and other machines continue, until its code is corrected", () => {
    const other = { ...v1, name: "other" };
    return deployed(Array(3).fill([random, other]), [], async (fleet) => {
      const machine = fleet.client.machine(v1);
      await expect(machine.propose("")).rejects.toThrow("not deterministic");
      await fleet.stableLeader();
      for (const consistency of ["linearizable", "local"] as const) {
        await expect(machine.query("count", undefined, { consistency })).rejects.toMatchObject(unavailable);
      }
      await expect(machine.watch("count").next()).rejects.toMatchObject(unavailable);
      await expect(machine.propose("")).rejects.toMatchObject({ ...unavailable, outcome: "none" });
      expect(await fleet.propose(other)).toBe(1);
      const { nodes } = await fleet.client.status();
      expect(nodes.map(({ notReadyReason }) => notReadyReason)).toEqual([null, null, null]);
      for (const name of fleet.world.nodes) await fleet.deploy(name, v1, other);
      expect([await machine.propose(""), await fleet.warnings()]).toEqual([2, []]);
    });
  });

  it("is halted on the one node that differs, until the others have gone on for an image", () =>
    deployed([[v1], [v1], [v1]], [9], async (fleet) => {
      await fleet.lead("n1");
      await fleet.propose(v1);
      await findDifferent(fleet, "n3");
      expect(await diverged(fleet)).toEqual(["n3"]);
      for (let count = 0; count < 6; count += 1) await fleet.propose(v1, large);
      await fleet.settled();
      expect(await diverged(fleet)).toEqual([]);
    }));

  it("does not replace the state of a majority with that of the leader", () =>
    deployed([[v1], [v1], [v1]], [9], async (fleet) => {
      await fleet.lead("n1");
      await fleet.propose(v1);
      await findDifferent(fleet, "n2", "n3");
      await expect(fleet.propose(v1)).rejects.toMatchObject({ code: "UPGRADE_PENDING" });
      await fleet.world.sleep(1_000);
      expect(fleet.node("n2").host.store.machines.get("counter")?.logged.offset).toBeGreaterThan(0);
      expect(await diverged(fleet)).toEqual(["n2", "n3"]);
    }));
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
    await deployed([[machine], [machine], [machine]], [], async (fleet) => {
      const query = (name: "find" | "other", isBad: boolean) =>
        fleet.client.machine(machine).query(name, isBad, { timeoutMs: 2_000 });
      const failed = { code: "STATE_MACHINE_FAILED" };
      await expect(query("find", true)).rejects.toMatchObject(failed);
      const callers = Array.from({ length: 10 }, () => query("find", true).catch((error: unknown) => error));
      expect(await query("other", false)).toBe("found");
      for (const error of await Promise.all(callers)) {
        expect(error).toMatchObject({ code: "OVERLOADED", retryable: true });
      }
      expect(hangs).toBeLessThanOrEqual(6);
      expect(await query("find", false)).toBe("found");
      expect(await fleet.warnings()).toEqual([expect.stringContaining('The query "find"')]);
      await fleet.world.sleep(10_000);
      expect(await fleet.warnings()).toEqual([]);
      await expect(query("find", true)).rejects.toMatchObject(failed);
    });
  });
});

describe("a state that cannot be saved", () => {
  it("limits the machine's commands until a new version repairs it", async () => {
    const spoiled = counter(1, (state) => Object.assign(state, { extra: Object.freeze({}) }));
    await deployed([[spoiled], [spoiled], [spoiled]], [], async (fleet) => {
      for (let count = 0; count < 38; count += 1) await fleet.propose(v1, large);
      await expect(fleet.propose(v1)).rejects.toMatchObject({
        code: "STATE_MACHINE_FAILED",
        outcome: "none",
        message: expect.stringContaining("frozen"),
      });
      const repaired = counter(2, (state, command) => {
        state.extra = command === large ? Object.freeze({}) : null;
      });
      for (const name of fleet.world.nodes) await fleet.deploy(name, repaired);
      expect(await fleet.propose(v2)).toBe(39);
      await fleet.stableLeader();
      expect(await fleet.propose(v2)).toBe(40);
    });
  });
});
