/** Nodes with different ranges of peer protocol versions negotiate a common one during a rolling upgrade. */
import type { LogStore } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { memoryNetwork } from "@quorate/transport/links";
import { afterEach, expect, it } from "vitest";
import { peerVersions } from "../../../packages/transport/src/codec/hello.ts";
import { type Running, random, runNode, untilWithin } from "./memoryNode.ts";

const until = untilWithin(20_000);
const names = ["a", "b", "c"];
/** Takes a snapshot every 20 entries and keeps no log tail. */
const eager = {
  snapshotEntries: 20,
  snapshotGrowthPercent: 0,
  compactionTailEntries: 0,
  compactionTailBytes: 0,
};

/** Keeps the data directories across restarts. */
class Upgrades {
  readonly #network = memoryNetwork();
  readonly #places = new Map(names.map((name) => [name, newPlace()]));
  readonly nodes = new Map<string, Running>();

  async start(name: string, max: number): Promise<void> {
    const place = this.#places.get(name) ?? newPlace();
    const log: LogStore = await openLog({ ...place, nodeId: name as LogStore["identity"]["nodeId"], random });
    const versions = { min: peerVersions.min, max };
    const kind = { options: eager, versions, snapshotting: true };
    this.nodes.set(name, await runNode(this.#network, log, names, kind));
  }

  async stop(name: string): Promise<void> {
    await this.nodes.get(name)?.stop();
    this.nodes.delete(name);
    const place = this.#places.get(name);
    if (place === undefined) return;
    this.#places.set(name, {
      batches: new MemoryBatchStore(place.batches.contents()),
      slots: new MemorySlotFile(place.slots.contents()),
      snapshots: new MemorySnapshotFiles(place.snapshots.contents()),
    });
  }

  leader(): Promise<Running> {
    return until("a leader", () =>
      [...this.nodes.values()].find(({ node }) => node.status().role === "leader"),
    );
  }

  /** Retries on the current leader, like a client. */
  async write(text: string): Promise<void> {
    for (;;) {
      try {
        await (await this.leader()).node.propose(new TextEncoder().encode(text));
        return;
      } catch (error) {
        if ((error as { readonly outcome?: string }).outcome !== "none") throw error;
      }
    }
  }

  async writeMany(prefix: string, count: number): Promise<string[]> {
    const texts = Array.from({ length: count }, (_, n) => `${prefix}${n}`);
    for (const text of texts) await this.write(text);
    return texts;
  }

  allHave(written: readonly string[]): Promise<true> {
    return until(`all ${this.nodes.size} nodes have ${written.length} writes`, () =>
      [...this.nodes.values()].every(({ applied }) => applied.length === written.length) ? true : undefined,
    );
  }
}

function newPlace(): { batches: MemoryBatchStore; slots: MemorySlotFile; snapshots: MemorySnapshotFiles } {
  return {
    batches: new MemoryBatchStore(),
    slots: new MemorySlotFile(),
    snapshots: new MemorySnapshotFiles(),
  };
}

let upgrades = new Upgrades();

afterEach(async () => {
  await Promise.all([...upgrades.nodes.keys()].map((name) => upgrades.stop(name)));
  upgrades = new Upgrades();
});

it("writes continue while each node restarts with a newer version", async () => {
  const written: string[] = [];
  for (const name of names) await upgrades.start(name, peerVersions.max);
  for (const max of [peerVersions.max + 1, peerVersions.max + 2]) {
    for (const name of names) {
      written.push(...(await upgrades.writeMany(`before ${name} speaks ${max}/`, 5)));
      await upgrades.stop(name);
      written.push(...(await upgrades.writeMany(`without ${name}/`, 5)));
      await upgrades.start(name, max);
      await upgrades.allHave(written);
    }
  }
  for (const { applied } of upgrades.nodes.values()) expect(applied).toEqual(written);
});
