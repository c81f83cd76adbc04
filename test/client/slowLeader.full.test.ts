/** The load that 256 clients put on a cluster whose leader is slow, or gone. */
import type { Channel, Network } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import type { VirtualWorld } from "@quorate/sim";
import { readRequests } from "@quorate/transport/links";
import { describe, expect, it } from "vitest";
import { connectClient } from "../../packages/sim-cluster/src/cluster/client.ts";
import { onStage, type Stage } from "../harness/simulated/stage.ts";

const clientCount = 256;
const slowMs = 5_000;
const writeGapMs = 500;
const sessionTtlMs = 10_000;

/**
 * Every client holds an attached key, and writes in a loop. Only half of them have a watch, because its progress also
 * shows that the node is alive.
 */
class Load {
  /** The dials, and the requests by kind, since the last call of `during`. */
  #sent: Record<string, number> = {};
  #puts = 0;
  #acknowledged = 0;
  readonly #world: VirtualWorld;
  readonly #clients: Cluster[];

  constructor(world: VirtualWorld, stage: Stage) {
    this.#world = world;
    this.#clients = Array.from({ length: clientCount }, (_, at) =>
      connectClient(stage.world, stage.world.process(`client${at}`), {
        endpoints: stage.cluster.hosts.map(({ address }) => address),
        requestTimeoutMs: 10_000,
        sessionTtlMs,
        session: true,
        wrap: (network) => this.#counted(network),
      }),
    );
  }

  async start(): Promise<void> {
    const starts = this.#clients.map(async ({ kv }, at) => {
      await this.#world.sleep((writeGapMs * at) / clientCount);
      await kv.put(`alive/${at}`, true, { attached: true });
      if (at % 2 === 0) await kv.watch({ key: "settings" }).started();
      void this.#write(kv, `key/${at}`);
    });
    await Promise.all(starts);
    await this.#world.sleep(writeGapMs);
  }

  /** Returns the number of acknowledged writes, and all that was sent beside the writes and the periodic requests. */
  async during(period: () => Promise<unknown>): Promise<{ writes: number; extra: Record<string, number> }> {
    [this.#sent, this.#puts, this.#acknowledged] = [{}, 0, 0];
    const startMs = this.#world.nowMs;
    await period();
    const { execute = 0, keepAlive = 0, ...extra } = this.#sent;
    const renewals = clientCount * Math.ceil((this.#world.nowMs - startMs) / (sessionTtlMs / 4));
    if (execute > this.#puts) extra.execute = execute - this.#puts;
    if (keepAlive > renewals) extra.keepAlive = keepAlive - renewals;
    return { writes: this.#acknowledged, extra };
  }

  get lostSessions(): number {
    return this.#clients.filter((client) => client.metrics().sessions.expired > 0).length;
  }

  /** A failed write is an unhandled rejection, which fails the run. */
  async #write(kv: Cluster["kv"], key: string): Promise<never> {
    for (;;) {
      this.#puts += 1;
      await kv.put(key, 1);
      this.#acknowledged += 1;
      await this.#world.sleep(writeGapMs);
    }
  }

  #count(kind: string): void {
    this.#sent[kind] = (this.#sent[kind] ?? 0) + 1;
  }

  #counted(network: Network): Network {
    return {
      listen: network.listen,
      dial: async (...given) => {
        this.#count("dial");
        const dialed = await network.dial(...given);
        const { channel } = dialed;
        const send: Channel["send"] = channel.send.bind(channel);
        channel.send = (frame) => {
          for (const { body } of readRequests(frame) ?? []) this.#count(body.kind);
          send(frame);
        };
        return dialed;
      },
    };
  }
}

function withLoad(script: (world: VirtualWorld, load: Load) => Promise<void>): Promise<void> {
  return onStage({ noSnapshotShare: 1 }, async (world, stage) => {
    const load = new Load(world, stage);
    await load.start();
    await script(world, load);
    const after = await load.during(() => world.sleep(2.2 * writeGapMs));
    expect(after.extra).toEqual({});
    expect(after.writes, "the rate is back").toBeGreaterThanOrEqual(2 * clientCount);
    expect(load.lostSessions).toBe(0);
    expect(await world.node(world.leader!).kv.count({ prefix: "alive/" })).toBe(clientCount);
  });
}

const slowdowns: Record<string, (world: VirtualWorld) => Promise<void>> = {
  "hardly gets the processor": async (world) => {
    const leader = world.leader!;
    for (const untilMs = world.nowMs + slowMs; world.nowMs < untilMs; await world.sleep(96)) {
      world.pause(leader, 95);
    }
  },
  "waits seconds for the disks": async (world) => {
    for (let round = 0; round < 2; round += 1) {
      for (const node of world.nodes) world.inject({ kind: "hangingDisk", node, forMs: slowMs / 2 });
      await world.sleep(slowMs / 2 + 20);
    }
  },
};

describe("256 clients", () => {
  it.each(Object.entries(slowdowns))("send nothing extra to a leader that %s", (_, slowDown) =>
    withLoad(async (world, load) => {
      const { raftTerm: term } = await world.node(world.leader!).status();
      const slow = await load.during(async () => {
        await slowDown(world);
        await world.sleep(2 * writeGapMs);
      });
      expect(slow.extra).toEqual({});
      expect(slow.writes, "the leader was slow").toBeLessThan(0.8 * 12 * clientCount);
      expect(await world.node(world.leader!).status()).toMatchObject({ raftTerm: term });
    }),
  );

  it("send few requests while the leader is paused and replaced", () =>
    withLoad(async (world, load) => {
      world.pause(world.leader!, slowMs);
      const { extra } = await load.during(() => world.sleep(slowMs + 1_000));
      const { dial = 0, execute = 0, status = 0, ...rest } = extra;
      expect(dial, "about one for each second").toBeLessThanOrEqual(5 * clientCount);
      expect(execute + status).toBeLessThanOrEqual(2 * clientCount);
      expect(rest).toEqual({ watch: clientCount / 2 });
    }));

  it("send few requests while there is no quorum", () =>
    withLoad(async (world, load) => {
      world.partition(["n1"], ["n2"], ["n3"]);
      const { extra } = await load.during(async () => {
        await world.sleep(1_500);
        world.heal();
        await world.sleep(1_000);
      });
      const { execute = 0, status = 0, ...rest } = extra;
      expect(status, "a search round asks three nodes").toBeLessThanOrEqual(12 * 3 * clientCount);
      expect(execute).toBeLessThanOrEqual(3 * clientCount);
      expect(rest).toEqual({});
    }));
});
