/**
 * An episode is a fault, then an election or a request to a leader, and then reads. Only a group of the nodes takes
 * part in each of these, and it often stops midway.
 */
import { type ConfigurationChange, configurationOf, membersOf, nodeIdOf } from "@quorate/raft";
import { defaults } from "../../raft/core/harness/cluster.ts";
import { handle, oneByte, restart, takeSnapshot, tick } from "./driver.ts";
import type { Node, Run } from "./model.ts";
import { exchange, isDeposed, nodeWithId, read, releaseDelayed, shortenQueue } from "./network.ts";

/** The probabilities that all runs share. */
const chances = {
  newestLeader: 0.7,
  crashDuringWrite: 0.5,
  election: 0.25,
  followerMissesElection: 0.7,
  leaderContactExpired: 0.8,
  connectionLost: 0.5,
  changeBeforeSplit: 0.8,
  progressBeforeSplit: 0.3,
  transfer: 0.12,
  heartbeat: 0.4,
  leaderChangesItself: 0.4,
  promotionAfterAdd: 0.5,
  readFromDeposedLeader: 0.9,
  readFromNewestLeader: 0.25,
  delayedMessagesArrive: 0.5,
  readProceeds: 0.8,
};

/** Enough steps to complete an election or a change. */
export const manySteps = 200;
const stepCounts = [2, 6, 15, 40, manySteps, manySteps];

export function runEpisode(run: Run): void {
  const { random, probabilities, nodes } = run;
  injectFault(run);
  const leader = pickLeader(run);
  if (leader === undefined) elect(run, nodes, random.pick(stepCounts));
  else if (random.happens(chances.election)) electWithout(run, leader);
  else if (random.happens(probabilities.split)) split(run, leader);
  else lead(run, leader);
  for (const node of nodes) readFromLeader(run, node);
  shortenQueue(run);
}

function injectFault(run: Run): void {
  const { random, probabilities, nodes } = run;
  if (random.happens(probabilities.crash)) {
    const writer = random.happens(chances.crashDuringWrite)
      ? nodes.find(({ writing }) => writing)
      : undefined;
    restart(run, writer ?? random.pick(nodes));
  } else if (random.happens(probabilities.crashInNewTerm)) {
    // A node that is still writing its new term may return to the previous one.
    for (const node of nodes) if ((node.writing?.term ?? 0) > node.disk.term) restart(run, node);
  } else if (random.happens(probabilities.snapshot)) takeSnapshot(run, random.pick(nodes));
}

function pickLeader({ random, nodes }: Run): Node | undefined {
  const leaders = nodes
    .filter(isLeader)
    .sort((one, other) => other.state.currentTerm - one.state.currentTerm);
  return random.happens(chances.newestLeader) ? leaders[0] : random.pick(leaders);
}

function isLeader({ state }: Node): boolean {
  return state.role === "leader";
}

function elect(run: Run, group: readonly Node[], steps: number): void {
  if (group.length === 0) return;
  const { random } = run;
  const candidate = random.pick(group);
  // A follower grants no vote until an election timeout has passed since it heard from its leader.
  for (const node of group) {
    if (node !== candidate && !isLeader(node) && random.happens(chances.leaderContactExpired)) {
      node.nowMs += defaults.electionTimeoutMinMs;
    }
  }
  const peer = candidate.state.leader;
  if (peer !== undefined && random.happens(chances.connectionLost)) {
    handle(run, candidate, { kind: "peerLost", peer });
  } else {
    tick(run, candidate);
  }
  exchange(run, group, steps);
}

function electWithout(run: Run, leader: Node): void {
  const { random, nodes } = run;
  const follower = random.happens(chances.followerMissesElection) ? random.pick(nodes) : undefined;
  const group = nodes.filter((node) => node !== leader && node !== follower);
  elect(run, group, random.pick(stepCounts));
}

/** The leader begins a change and keeps one of its new voters, while the rest try twice to elect their own leader. */
function split(run: Run, leader: Node): void {
  const { random, nodes } = run;
  if (random.happens(chances.changeBeforeSplit)) requestChange(run, leader);
  if (random.happens(chances.progressBeforeSplit)) exchange(run, nodes, random.pick([4, 8, 16]));
  const { voters } = configurationOf(leader.state.log);
  const followers = nodes.filter((node) => node !== leader);
  const voting = followers.filter(({ disk }) => voters.some(({ id }) => id === disk.id));
  const kept = [leader, random.pick(voting.length > 0 ? voting : followers)];
  const rest = nodes.filter((node) => !kept.includes(node));
  exchange(run, kept, random.pick(stepCounts));
  for (let tries = 0; tries < 2 && !rest.some(isLeader); tries += 1) elect(run, rest, manySteps);
}

function lead(run: Run, leader: Node): void {
  const { random, probabilities, nodes } = run;
  if (random.happens(probabilities.change)) {
    requestChange(run, leader);
  } else if (random.happens(chances.transfer)) {
    handle(run, leader, { kind: "transferRequested", id: 0, target: random.pick(nodes).disk.id });
  } else if (random.happens(chances.heartbeat)) {
    tick(run, leader);
  } else {
    handle(run, leader, { kind: "proposed", id: 0, entry: "command", data: oneByte });
  }
  const reachableShare = random.pick([0.2, 0.6, 1, 1]);
  const group = nodes.filter((node) => node === leader || random.happens(reachableShare));
  const muted = random.happens(probabilities.mutedNode) ? random.pick(group) : undefined;
  exchange(run, group, random.pick(stepCounts), muted);
}

function requestChange(run: Run, leader: Node): void {
  const changes = Array.from({ length: run.random.pick([1, 1, 1, 2, 3]) }, () => drawChange(run, leader));
  handle(run, leader, { kind: "membershipRequested", id: 0, changes, ifIndex: undefined });
}

function drawChange({ random, nodes }: Run, leader: Node): ConfigurationChange {
  const configuration = configurationOf(leader.state.log);
  const { voters, learners } = configuration;
  const members = membersOf(configuration).map(({ id }) => id);
  const outsiders = nodes.map(({ disk }) => disk.id).filter((id) => !members.includes(id));
  const voter = random.happens(chances.leaderChangesItself) ? leader.disk.id : random.pick(voters).id;
  const kind = random.pick(["add", "promote", "promote", "swap", "swap", "leave", "leave"] as const);
  if (kind === "add" && outsiders.length > 0) {
    const member = { id: random.pick(outsiders), address: "ws://host:1" };
    const wiped = members.find((id) => nodeIdOf(id) === nodeIdOf(member.id));
    if (wiped !== undefined) return { kind: "replace", id: wiped, by: member };
    return { kind, member, promotes: random.happens(chances.promotionAfterAdd) };
  }
  if (kind === "promote" && learners.length > 0) return { kind, id: random.pick(learners).id };
  if (kind === "swap" && learners.length > 0) return { kind, id: voter, by: random.pick(learners).id };
  return { kind: random.pick(["demote", "demote", "demote", "remove"] as const), id: voter };
}

/** The node asks the leader that it knows. Only two nodes talk, so that no third one reveals a newer term. */
function readFromLeader(run: Run, node: Node): void {
  const { random, nodes } = run;
  const leader = nodeWithId(run, node.state.leader);
  if (leader === undefined) return;
  if (
    !random.happens(isDeposed(run, leader) ? chances.readFromDeposedLeader : chances.readFromNewestLeader)
  ) {
    return;
  }
  read(run, node);
  if (random.happens(chances.delayedMessagesArrive)) releaseDelayed(run);
  const pair = [node, leader === node ? random.pick(nodes) : leader];
  if (random.happens(chances.readProceeds)) exchange(run, pair, random.pick(stepCounts));
}
