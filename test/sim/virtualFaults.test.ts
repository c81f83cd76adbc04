import { RunRecorder, type ScriptedFault, type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

function canWrite(world: VirtualWorld, timeoutMs: number): Promise<boolean> {
  return world
    .connect("app")
    .kv.put("k", 1, { timeoutMs })
    .then(
      () => true,
      () => false,
    );
}

it.each<ScriptedFault>([
  { kind: "partition", groups: [["n1"]] },
  { kind: "clog", from: "app", to: "n1" },
  { kind: "clientCut", node: "n1", lost: "replies" },
  { kind: "crash", node: "n1", whenWriting: true },
  { kind: "pause", node: "n1" },
  { kind: "hangingDisk", node: "n1" },
  { kind: "fullDisk", node: "n1" },
  { kind: "diskError", node: "n1" },
])("keeps a $kind in effect until each injection of it is healed", async (fault) => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    expect(await canWrite(world, 1_000)).toBe(true);
    const first = world.inject(fault);
    const second = world.inject(fault);
    // The journal needs no new space, so only its next checkpoint fails.
    if (fault.kind === "fullDisk") await world.sleep(1_000);
    expect(await canWrite(world, 1_000)).toBe(false);
    world.heal(first);
    expect(await canWrite(world, 10_000)).toBe(false);
    world.heal(second);
    expect(await canWrite(world, 10_000)).toBe(true);
  });
});

it.each<[unknown, RegExp]>([
  [{ kind: "flood" }, /fault.kind must be one of crash/],
  [{ kind: "crash", node: "a" }, /fault.node must be one of n1, n2, n3/],
  [{ kind: "clockBump", node: "n1" }, /fault.forMs is missing/],
  [{ kind: "scaleDown", nodes: ["n1"], gapMs: 0 }, /needs autopilot/],
])("refuses to inject %j", async (fault, message) => {
  await expect(virtualCluster({}, async (world) => world.inject(fault as ScriptedFault))).rejects.toThrow(
    message,
  );
});

it("keeps only the given links between nodes, and those of clients, until it is healed", async () => {
  await virtualCluster({ nodes: 5 }, async (world) => {
    const writers = () =>
      Promise.all(
        world.nodes.map((name) =>
          world
            .node(name)
            .kv.put("k", 1, { timeoutMs: 2_000 })
            .then(
              () => name,
              () => "-",
            ),
        ),
      );
    const fault = world.links(["n1", "n2"], ["n3", "n2"], ["n1", "n3"], ["n4", "n5"]);
    expect(await writers()).toEqual(["n1", "n2", "n3", "-", "-"]);
    expect(await canWrite(world, 10_000)).toBe(true);
    world.heal(fault);
    expect(await writers()).toEqual(world.nodes);
  });
});

it.each<[unknown, string]>([
  [["n1", "n4"], "Unknown node n4. Nodes: n1, n2, n3."],
  [["n1", "n1"], "Pass each link as two different nodes"],
  [["n1", "n2", "n3"], "Pass each link as two different nodes"],
  ["n1-n2", '["n2", "n3"]), not "n1-n2"'],
])("refuses the link %j", async (link, message) => {
  await expect(virtualCluster({}, async (world) => world.links(link as never))).rejects.toThrow(message);
});

it("injects the faults of its profile until they are stopped, whether or not it is recorded", async () => {
  const recorder = new RunRecorder();
  const main = async (world: VirtualWorld): Promise<number> => {
    await world.sleep(5_000);
    world.stopFaults();
    const stoppedMs = world.nowMs;
    await world.sleep(5_000);
    expect(await canWrite(world, 1_000)).toBe(true);
    return stoppedMs;
  };
  const run = await virtualCluster({ profile: "partitions", recorder }, main);
  const faults = recorder.recording().faults.filter(({ isEnd }) => !isEnd);
  expect(new Set(faults.map(({ label }) => label))).toEqual(new Set(["partition"]));
  expect(faults.at(-1)?.atMs).toBeLessThan(run.value);
  expect(await virtualCluster({ profile: "partitions" }, main)).toEqual(run);
});

it("records scripted faults, calls and a failed condition for the viewer", async () => {
  const recorder = new RunRecorder();
  const run = virtualCluster({ recorder }, async (world) => {
    await canWrite(world, 1_000);
    world.partition(["n1"]);
    world.crash("n2");
    world.pause("app");
    world.always("never", () => false);
    await world.sleep(100);
  });
  await expect(run).rejects.toThrow(/^"never" fails with 3 faults \(seed 1\)/);
  expect(recorder.recording()).toMatchObject({
    faults: [{ label: "partition" }, { label: "crash n2" }, { label: "pause app" }],
    steps: expect.arrayContaining([expect.objectContaining({ process: "app", kind: "call", outcome: "ok" })]),
    violations: [{ message: "never" }],
  });
});

it("keeps a scripted crash or pause until the script ends it", async () => {
  await virtualCluster({}, async (world) => {
    const statesAfterShortFaults = async (): Promise<string[]> => {
      world.inject({ kind: "crash", node: "n1", forMs: 100 });
      world.inject({ kind: "pause", node: "n2", forMs: 100 });
      await world.sleep(200);
      return [world.stateOf("n1"), world.stateOf("n2")];
    };
    world.crash("n1");
    world.pause("n2");
    world.heal();
    expect(await statesAfterShortFaults()).toEqual(["down", "paused"]);
    world.start("n1");
    world.resume("n2");
    expect(await statesAfterShortFaults()).toEqual(["running", "running"]);
  });
});

it("cuts off a client that connects later, and records the failure of the callback", async () => {
  const recorder = new RunRecorder();
  const run = virtualCluster({ nodes: 1, recorder }, (world) => {
    world.inject({ kind: "clientCut", node: "n1", lost: "both" });
    return world.connect("app").kv.get("k");
  });
  await expect(run).rejects.toMatchObject({ code: "TIMED_OUT" });
  expect(recorder.recording().violations).toMatchObject([{ invariant: "callback succeeds" }]);
});
