import { sessions } from "@quorate/kv/machine";
import { describe, expect, it } from "vitest";
import { healthyCluster, outcomeOf, verdict } from "../harness/simulated/scenarios.ts";
import * as sim from "../harness/simulated/simulator.ts";

const minuteMs = 60_000;
const clientsPerDay = 720;

describe("a day of clients that connect and leave", () => {
  it("leaks no session, connection, request or timer", async () => {
    // Infrequent heartbeats keep the simulated day cheap. Sessions have a TTL of three minutes.
    const options = { heartbeatMs: 10_000, electionTimeoutMinMs: 20_000, electionTimeoutMaxMs: 40_000 };
    const simulation = await healthyCluster({ seed: 31, nodes: 3, layer: "store", options });
    const { cluster, world } = simulation;
    const workload = (simulation.workload as sim.StoreWorkload).keys;
    await sim.runFor(simulation, minuteMs);
    const before = { ends: world.network.openEnds(), events: world.scheduler.size };

    for (let client = 0; client < clientsPerDay; client += 1) {
      const visitor = workload.connect(3 * minuteMs);
      workload.oracle.begins(`visitor/${client % 10}`, client);
      const put = visitor.cluster.kv.put(`visitor/${client % 10}`, client).then(() => true);
      expect(await outcomeOf(simulation, put, minuteMs)).toBe(true);
      await sim.runFor(simulation, minuteMs);
      workload.leave(visitor, client % 3 !== 0);
      await sim.runFor(simulation, minuteMs);
    }
    await sim.runFor(simulation, 10 * minuteMs);

    expect(world.scheduler.nowMs).toBeGreaterThan(24 * 60 * minuteMs);
    expect(simulation.history.probes.get("client crashed")).toBe(clientsPerDay / 3);
    for (const host of cluster.hosts) {
      const store = host.running?.store;
      expect(sessions(store!.host.store).size).toBe(0);
      expect(store!.server.leadership.current?.sessionExpirer.tracked ?? 0).toBe(0);
      // The witness n1 has reported through its own client, which stays connected.
      expect(store!.server.connections).toBe(1);
      expect(store!.server.requestsInFlight).toBe(0);
    }
    expect(world.network.openEnds()).toBe(before.ends + 2 * (cluster.hosts.length - 1));
    expect(world.scheduler.size).toBeLessThanOrEqual(before.events + 10);
    expect(verdict(simulation)).toBe("nothing violated");
  }, 300_000);
});
