/** Nemeses that cut, reset or slow down links in the TCP proxies. */
import { setTimeout as sleep } from "node:timers/promises";
import { cutsBetween, cutsOf } from "@quorate/sim-cluster/partitions";
import { clientName, type LinkPolicy, openPolicy } from "../runner/linkProxy.ts";
import { type FaultContext, idsOf, type Nemesis, select } from "./nemesis.ts";

/** Chooses the directed links to disrupt. */
type Shape = (context: FaultContext) => {
  readonly targets: readonly string[];
  readonly links: readonly (readonly [from: string, to: string])[];
};

/** Disrupts the chosen links for the duration of the fault by calling `set`. */
type Disruption = (set: (policy: Partial<LinkPolicy>) => void, context: FaultContext) => Promise<void>;

export function network(shape: Shape, disrupt: Disruption): Nemesis {
  return {
    scope: "network",
    portable: shape !== clientLinks,
    async inject(context) {
      const { cluster } = context;
      const { targets, links } = shape(context);
      const set = (policy: Partial<LinkPolicy>): void => {
        for (const [from, to] of links) cluster.nodes.find(({ id }) => id === to)?.proxy.set(from, policy);
      };
      for (const { proxy } of cluster.nodes) proxy.disruptions = 0;
      const { term } = cluster;
      await disrupt(set, context);
      // When a partition ends, the buffered data is either delivered late or lost in a connection reset.
      const count = cluster.nodes.reduce((sum, { proxy }) => sum + proxy.disruptions, 0);
      if (context.random.happens(0.3)) set({ mode: "reset" });
      set(openPolicy);
      const election =
        cluster.term === term ? "" : `; ${cluster.leader.id} was elected in term ${cluster.term}`;
      return { targets, effect: count > 0 && `${count} transmissions blocked or delayed${election}` };
    },
  };
}

export function isolate(target: "leader" | "minority"): Shape {
  return (context) => {
    const targets = idsOf(select(context, target));
    const others = idsOf(context.cluster.members).filter((id) => !targets.includes(id));
    return { targets, links: cutsBetween(targets, others) };
  };
}

/** One of the simulator's shapes that have no particular target. */
export function shaped(shape: "bridge" | "ring"): Shape {
  return ({ cluster, random }) => {
    const links = cutsOf(shape, idsOf(cluster.members), cluster.leader.id, random);
    return { targets: [...new Set(links.flat())], links };
  };
}

/** The leader either cannot send or cannot receive. */
export const oneWay: Shape = ({ cluster: { leader, members }, random }) => {
  const shape = random.pick(["leader in only", "leader out only"] as const);
  return { targets: [leader.id], links: cutsOf(shape, idsOf(members), leader.id, random) };
};

export const peerLinks: Shape = ({ cluster }) => ({
  targets: idsOf(cluster.members),
  links: cutsBetween(...cluster.members.map(({ id }) => [id])),
});

export const clientLinks: Shape = ({ cluster }) => ({
  targets: ["clients"],
  links: cluster.members.map(({ id }) => [clientName, id]),
});

/** `factor` multiplies the duration of the fault. */
export function cut(mode: "frozen" | "reset", factor = 1): Disruption {
  return async (set, { durationMs }) => {
    set({ mode });
    await sleep(factor * durationMs);
  };
}

export const slow: Disruption = async (set, { random, durationMs }) => {
  set({ delayMs: random.between(20, 200), bytesPerSecond: random.between(50_000, 1_000_000) });
  await sleep(durationMs);
};

export const flap: Disruption = async (set, { random, options }) => {
  for (let round = 0; round < 10; round += 1) {
    set({ mode: round % 2 === 0 ? random.pick(["frozen", "reset"] as const) : "open" });
    await sleep(random.between(10, 2 * options.electionTimeout));
  }
};

/** Resets connections while responses are delayed, so that clients retry requests that have already taken effect. */
export const loseResponses: Disruption = async (set, { random }) => {
  for (let round = 0; round < 5; round += 1) {
    set({ mode: "open", delayMs: 40 });
    await sleep(random.between(400, 700));
    set({ mode: "reset" });
  }
};
