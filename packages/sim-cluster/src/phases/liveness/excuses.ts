/**
 * Every case in which the liveness checks require less than that all healed nodes serve and converge by the deadline.
 *
 * An excuse states a limit of Raft or a documented limit of Quorate. If a run fails for any other reason, fix the
 * product. Each excuse has a scripted test that fails without it, and a row in docs/internals/simulator.md.
 */
import { firstRevision } from "@quorate/kv";
import { configurationOf, isMember } from "@quorate/raft";
import type { SimulatedHost } from "../../cluster/host.ts";
import { areQuorum, belongs } from "../../cluster/membership.ts";
import type { Simulation } from "../../setup.ts";
import { type HealthySet, mayLead } from "./healthySet.ts";

type Hosts = readonly SimulatedHost[];

/** What each excuse examines. */
interface Subjects {
  // A faulty node is healed, because the healthy set may depend on it.
  "unfinished bootstrap": [];
  "partly connected leader": [host: SimulatedHost, healthy: Hosts];
  "starved leader": [leader: SimulatedHost];
  // One node is exempt from a check.
  "damaged node": [host: SimulatedHost];
  "pinned role": [host: SimulatedHost];
  "unknown removal": [host: SimulatedHost, members: Hosts];
  // The healthy set may miss its deadline.
  "no quorum": [healthy: HealthySet];
  "damaged bootstrap": [healthy: HealthySet];
  // A check of a lost cluster does not apply.
  "unknown loss": [wipedVoters: Hosts];
  "clock ahead": [lastRevision: number, wallMs: number];
}

export type ExcuseName = keyof Subjects;

type Excuses = { [Name in ExcuseName]: (simulation: Simulation, ...subject: Subjects[Name]) => boolean };

export const excuses: Excuses = {
  /** A bootstrap needs every node, and may be incomplete until the first entry is committed. */
  "unfinished bootstrap": ({ history }) => history.commitIndex === 0,

  /**
   * A node that can win an election but cannot reach the whole set would leave some nodes without entries. They could
   * not replace it either, because its followers would refuse to vote for them (Dissertation §4.2.3).
   */
  "partly connected leader"(simulation, host, healthy) {
    const { cluster, profile, world } = simulation;
    // Autopilot may give any node a vote.
    const spares = profile.autopilot ? cluster.hosts : [];
    const isReached = ({ name }: SimulatedHost): boolean =>
      world.paths.isIntact(host.name, name) && world.paths.isIntact(name, host.name);
    return mayLead(simulation, host, healthy, spares) && !healthy.every(isReached);
  },

  /**
   * Raft keeps a leader for as long as its heartbeats arrive. If it is both overloaded and starved of CPU, every
   * request can time out.
   */
  "starved leader": (_, { isOverloaded, process }) => isOverloaded && process?.eventMs !== 0,

  /** A node that lost data may refuse to start, and its peers may refuse it. It need not serve or converge. */
  "damaged node": (_, { damage }) => damage !== "none",

  /** Autopilot must not undo an operator's promotion or demotion, so such a member neither gives nor takes a vote. */
  "pinned role"({ history }, { name }) {
    const { pinnedVoters = [], pinnedLearners = [] } = history.configuration?.configuration.directives ?? {};
    return pinnedVoters.includes(name) || pinnedLearners.includes(name);
  },

  /** A node learns of its removal from a current member. If its log names none, the node need not stop. */
  "unknown removal"(_, host, members) {
    const log = host.member?.state?.log;
    return !members.some(({ member }) => member && log && isMember(configurationOf(log), member.member));
  },

  /** A voter that lost data must not vote. A membership change can also give votes to nodes that stay faulty. */
  "no quorum": ({ cluster }, { hosts }) =>
    !areQuorum(cluster, (host) => hosts.includes(host) && !isUnrecovered(host)),

  /**
   * A bootstrap waits for a damaged node that refuses to start. If its coordinator is wiped, the nodes that promised to
   * follow that coordinator keep waiting too, because they cannot know that the bootstrap never completed.
   */
  "damaged bootstrap"({ cluster, history }, { hosts }) {
    if (history.commitIndex > 0 || hosts.some(({ member }) => member?.state !== undefined)) return false;
    const awaitsLostDirectory = ({ promisedTo }: SimulatedHost): boolean =>
      promisedTo !== undefined &&
      history.members.has(promisedTo) &&
      !cluster.hosts.some(({ member, damage }) => member?.member === promisedTo && damage === "none");
    return hosts.some((host) => awaitsLostDirectory(host) || (isUnrecovered(host) && !host.isUp));
  },

  /** Wiped voters learn of a lost quorum only from a running member that knows them as at least half of the voters. */
  "unknown loss"({ cluster, history: { configuration: committed } }, wipedVoters) {
    if (committed === undefined || wipedVoters.length * 2 < committed.configuration.voters.length) {
      return true;
    }
    const knowsVoters = ({ autopilot, member }: SimulatedHost): boolean =>
      autopilot !== undefined && member?.state !== undefined && member.effective?.index === committed.index;
    return !cluster.hosts.some((host) => belongs(cluster, host) && knowsVoters(host));
  },

  /** A second cluster has higher tokens only if the wall clocks differ by less than the age of the first cluster. */
  "clock ahead": (_, lastRevision, wallMs) => lastRevision >= firstRevision(wallMs, 0),
};

function isUnrecovered({ damage, member }: SimulatedHost): boolean {
  return damage !== "none" && (member?.state === undefined || member.state.recoveryTarget !== undefined);
}

/** Returns true if the excuse applies, and then records the probe `excuse: NAME`. */
export function isExcused<Name extends ExcuseName>(
  simulation: Simulation,
  name: Name,
  ...subject: Subjects[Name]
): boolean {
  const applies = excuses[name](simulation, ...subject);
  if (applies) simulation.history.probe(`excuse: ${name}`);
  return applies;
}
