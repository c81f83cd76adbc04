/** A large store packs its records and changes into buffers. No result may depend on that. */
import { hashState, type StoreState, viewOf, writeContent } from "@quorate/kv/machine";
import { type Command, singleKeyRange } from "@quorate/protocol";
import { beforeAll, describe, expect, it } from "vitest";
// The package does not export these modules.
import { changeAt } from "../../../packages/kv/src/machine/mvcc/history.ts";
import { Keyspace } from "../../../packages/kv/src/machine/mvcc/keyspace.ts";
import { createLog, put, read, recordsAfter, remove } from "./harness/log.ts";

let seed = 1;
function random(below: number): number {
  seed = (seed * 48_271) % 2_147_483_647;
  return seed % below;
}

function anyCommand(): Command {
  const key = `k${random(600)}`.padEnd([512, 513][random(100)] ?? 0, "x");
  const choice = random(200);
  if (choice === 0) {
    const range = { from: key, to: `${key}5` };
    return { kind: "transaction", compares: [], onSuccess: [{ kind: "deleteRange", range }], onFailure: [] };
  }
  if (choice < 20) return remove(key);
  const value = new Uint8Array([0, 100, 2_048, 2_049][random(40)] ?? 8).fill(random(256));
  return { ...put(key, value), ...(choice < 40 && { attached: true }) } as Command;
}

/** Returns everything that a peer, a watch or a historical read can see of the state. */
function observe(state: StoreState): unknown {
  const { oldestRevision } = state.history;
  const revisions = [oldestRevision, oldestRevision + 700, state.revision - 1];
  return {
    hash: hashState(state),
    snapshot: Buffer.concat([...writeContent(state)]).toString("base64"),
    changes: JSON.stringify([...recordsAfter(state.history, oldestRevision)]),
    reads: JSON.stringify(
      revisions.flatMap((revision) => [
        read(state, { revision }),
        read(state, { revision, range: singleKeyRange("k7") }),
      ]),
    ),
  };
}

describe("a packed store", () => {
  const plain = createLog();
  const packed = createLog();
  const views: { plain: StoreState; packed: StoreState }[] = [];

  beforeAll(() => {
    packed.state.pairs = new Keyspace(0);
    const [session = 0] = [plain, packed].map((log) => {
      log.run({ kind: "setLimits", limits: { historyRevisions: 2_500 } });
      return log.openSession();
    });
    for (let sequence = 1; sequence <= 6_000; sequence += 1) {
      const origin = { session, sequence, ackedBelow: sequence };
      const command = anyCommand();
      expect(packed.runIn(origin, command)).toEqual(plain.runIn(origin, command));
      if (sequence % 1_900 === 0) views.push({ plain: viewOf(plain.state), packed: viewOf(packed.state) });
    }
  });

  it("behaves like a plain store, and leaves its earlier views unchanged", () => {
    for (const states of [...views, { plain: plain.state, packed: packed.state }]) {
      expect(observe(states.packed)).toEqual(observe(states.plain));
    }
  });

  it("keeps few changes as objects, but always the one that identifies a run of the change index", () => {
    const { history } = packed.state;
    const numbers = Array.from({ length: 1_024 }, (_, at) => history.first + at);
    const earlier = new Set(numbers.map((number) => changeAt(history, number)));
    const objects = numbers.filter((number) => earlier.has(changeAt(history, number)));
    expect(objects.length).toBeLessThan(150);
    expect(objects).toEqual(expect.arrayContaining(numbers.filter((number) => number % 64 === 63)));
  });
});
