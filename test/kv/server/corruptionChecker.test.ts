import { silentLogger, systemClock } from "@quorate/base";
import { createMachineHost, type MachineHost } from "@quorate/kv";
import type { MachineCode } from "@quorate/kv/machine";
import { defaultThresholds } from "@quorate/kv/machine";
import { type Command, encodeProposal, warningOf } from "@quorate/protocol";
import { asIndex, asTerm, type Entry } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { CorruptionChecker } from "../../../packages/kv/src/server/tasks/corruptionChecker.ts";
import { loadMachines } from "../../../packages/node/src/machineCode/runner.ts";
import { member } from "../../transport/harness.ts";

const { checkIntervalEntries } = defaultThresholds;

type Proposing = ConstructorParameters<typeof CorruptionChecker>[0]["node"];

interface TestNode {
  readonly host: MachineHost;
  readonly checker: CorruptionChecker;
  readonly proposed: Uint8Array[];
}

function replica(
  id: "a" | "b" | "c",
  role: "leader" | "follower",
  machines?: ReadonlyMap<string, MachineCode>,
): TestNode {
  const host = createMachineHost(undefined, machines);
  const proposed: Uint8Array[] = [];
  const node = {
    member: member(id),
    status: () => ({ role }),
    propose: (data: Uint8Array) => {
      proposed.push(data);
      return Promise.resolve();
    },
  } as unknown as Proposing;
  const checker = new CorruptionChecker({ node, logger: silentLogger, defer: (fn) => fn() });
  host.observe({ applied: (_, entry) => checker.applied(entry, host) });
  return { host, checker, proposed };
}

function entryOf(index: number, data: Uint8Array): Entry {
  return { index: asIndex(index), term: asTerm(1), kind: "command", data };
}

function write(index: number, value = index): Entry {
  const bytes = Uint8Array.of(value % 256, value >> 8);
  const condition = { kind: "none" } as const;
  const command: Command = { kind: "put", key: `k${index % 100}`, value: bytes, format: "bytes", condition };
  return entryOf(index, encodeProposal({ origin: { kind: "anonymous" }, command }));
}

function applyUpTo({ host }: TestNode, first: number, last: number): void {
  for (let index = first; index <= last; index += 1) host.machine.apply(write(index));
}

describe("the corruption checker", () => {
  it("reports nothing for equal stores, including one restored from a snapshot", () => {
    const leader = replica("a", "leader");
    const follower = replica("b", "follower");
    applyUpTo(leader, 1, 3_000);
    const restoration = follower.host.machine.restore();
    for (const chunk of leader.host.machine.view().chunks()) restoration.add(chunk);
    restoration.finish();
    for (const one of [leader, follower]) applyUpTo(one, 3_001, checkIntervalEntries);
    expect(leader.proposed).toHaveLength(1);
    expect(follower.proposed).toHaveLength(0);
    for (const { host, checker } of [leader, follower]) {
      host.machine.apply(entryOf(checkIntervalEntries + 1, leader.proposed[0] as Uint8Array));
      expect(checker.warning).toBeUndefined();
    }
    expect(follower.host.store.revision).toBe(checkIntervalEntries);
  });

  it("reports the index and the leader if a value differs", () => {
    const leader = replica("a", "leader");
    const follower = replica("b", "follower");
    applyUpTo(leader, 1, checkIntervalEntries);
    applyUpTo(follower, 1, 3_999);
    follower.host.machine.apply(write(4_000, 7));
    applyUpTo(follower, 4_001, checkIntervalEntries);
    for (const { host } of [leader, follower]) {
      host.machine.apply(entryOf(checkIntervalEntries + 1, leader.proposed[0] as Uint8Array));
    }
    expect(leader.checker.warning).toBeUndefined();
    expect(follower.checker.warning).toEqual(
      warningOf({ code: "STATE_DIVERGED", index: 4_096, leader: "a" }),
    );
  });

  it("ends the warning when the store equals that of another leader, but not when the node leads itself", () => {
    const corrupt = replica("a", "leader");
    const sound = replica("b", "leader");
    const other = replica("c", "leader");
    const nodes = [corrupt, sound, other];
    for (const node of nodes) node.host.machine.apply(write(1, node === corrupt ? 7 : 1));
    const warningsAfter = (round: number, leader: TestNode): boolean[] => {
      const index = round * checkIntervalEntries;
      for (const node of nodes) applyUpTo(node, index, index);
      for (const { host } of nodes) host.machine.apply(entryOf(index + 1, leader.proposed.at(-1)!));
      return nodes.map(({ checker }) => checker.warning !== undefined);
    };
    expect(warningsAfter(1, corrupt)).toEqual([false, true, true]);
    expect(warningsAfter(2, other)).toEqual([true, false, true]);
    expect(warningsAfter(3, sound)).toEqual([true, false, false]);
  });

  type Apply = (state: unknown[]) => unknown;
  const usual: Apply = (state) => state.push(new Map([["k", Uint8Array.of(1)]]));

  it.each<[string, Apply | undefined, boolean]>([
    ["the same code", usual, false],
    ["no code", undefined, false],
    ["another result", (state) => String(usual(state)), true],
    ["another state", (state) => state.push(new Map([["k", Uint8Array.of(2)]])), true],
  ])("compares a machine on a follower with %s, also after a snapshot", async (_what, apply, differs) => {
    const load = (apply?: Apply) =>
      loadMachines(
        apply === undefined ? [] : [{ name: "m", initial: () => [], apply }],
        silentLogger,
        systemClock(),
      );
    const leader = replica("a", "leader", await load(usual));
    const follower = replica("b", "follower", await load(apply));
    const command = {
      kind: "machineCommand",
      name: "m",
      version: 1,
      maxResultBytes: 256,
      data: new Uint8Array(),
    } as const;
    for (const { host } of [leader, follower]) {
      host.machine.apply(entryOf(1, encodeProposal({ origin: { kind: "anonymous" }, command })));
    }
    const restoration = follower.host.machine.restore();
    for (const chunk of follower.host.machine.view().chunks()) restoration.add(chunk);
    restoration.finish();
    for (const one of [leader, follower]) applyUpTo(one, checkIntervalEntries, checkIntervalEntries);
    follower.host.machine.apply(entryOf(checkIntervalEntries + 1, leader.proposed[0] as Uint8Array));
    const halt = { code: "MACHINE_DIVERGED", message: expect.stringContaining("that of the leader, a") };
    expect(follower.host.runs.get("m")?.halt).toEqual(differs ? halt : undefined);
  });

  it("skips an index for which it has no digest", () => {
    const leader = replica("a", "leader");
    const late = replica("b", "follower");
    applyUpTo(leader, 1, checkIntervalEntries);
    late.host.machine.apply(entryOf(checkIntervalEntries + 1, leader.proposed[0] as Uint8Array));
    expect(late.checker.warning).toBeUndefined();
  });
});
