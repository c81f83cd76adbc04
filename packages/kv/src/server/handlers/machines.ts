/** Serves application-defined machines: decides which commands may enter the log, and answers queries. */

import { type Clock, type Logger, QuorateError } from "@quorate/base";
import {
  type CommandOf,
  type CommandResult,
  encodeProposal,
  type MachineQuery,
  type Proposal,
  type ResponseBody,
} from "@quorate/protocol";
import {
  fitness,
  type MemberId,
  type NodeStatus,
  nodeIdOf,
  type RaftNode,
  reachedByQuorum,
  votersOf,
} from "@quorate/raft";
import { currentInstance, machineProblem, type StoreState } from "../../machine/index.ts";
import { notLeader } from "../errors.ts";
import type { MachineHost } from "../stateMachine.ts";
import { MachineImages } from "../tasks/machineImages.ts";

interface GatePorts {
  readonly node: Pick<RaftNode<CommandResult>, "propose" | "status" | "lowDisks">;
  readonly host: Pick<MachineHost, "store" | "features">;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class MachineGate {
  readonly #ports: GatePorts;
  readonly #images: MachineImages;

  constructor(ports: GatePorts) {
    this.#ports = ports;
    this.#images = new MachineImages(ports);
  }

  /** Returns the proposal to append, or the reason to refuse it. Other kinds of commands pass unchanged. */
  admit(proposal: Proposal, bytes: Uint8Array): Uint8Array | QuorateError {
    if (proposal.command.kind !== "machineCommand") return bytes;
    const { minVersion: claimed, ...command } = proposal.command;
    const { node, host } = this.#ports;
    const status = node.status();
    const { name } = command;
    const ofQuorum = this.#quorumVersion(status, name);
    // An image also restarts the machine on the voters that have halted it.
    const isStuck = ofQuorum < (host.store.machines.get(name)?.version ?? 0);
    if (status.role === "leader") this.#images.check(name, status.term, isStuck);
    const refusal = this.#codeRefusal(status, command, ofQuorum) ?? this.#images.refusal(command);
    if (refusal !== undefined) return status.role === "leader" ? refusal : notLeader();
    const wanted = host.store.machineCode.get(name)?.minVersion;
    if (wanted === undefined && claimed === undefined) return bytes;
    // Until a quorum can run `wanted`, enforcing it would leave no version that is accepted.
    const limit = wanted === undefined ? {} : { minVersion: Math.min(wanted, ofQuorum) };
    return encodeProposal({ ...proposal, command: { ...command, ...limit } });
  }

  #versionOn({ member, peers }: NodeStatus, id: MemberId, name: string): number {
    const offered =
      id === member
        ? this.#ports.host.features.offered()
        : peers.find((peer) => peer.member === id)?.features;
    return offered?.get(name) ?? 0;
  }

  /** Returns the highest version of the machine that a quorum can run, according to the voters' latest hellos. */
  #quorumVersion(status: NodeStatus, name: string): number {
    const { configuration } = status;
    if (configuration === undefined) return this.#versionOn(status, status.member, name);
    return reachedByQuorum(configuration, (id) => this.#versionOn(status, id, name));
  }

  #codeRefusal(
    status: NodeStatus,
    { name, version }: CommandOf<"machineCommand">,
    ofQuorum: number,
  ): QuorateError | undefined {
    const { store } = this.#ports.host;
    const machine = store.machines.get(name);
    const needed = Math.max(version, machine?.version ?? 1);
    const problem = machineProblem(store, name, version);
    if (ofQuorum >= needed) {
      if (problem === undefined) return undefined;
      // The client retries `UNAVAILABLE`, and so reaches the next leader.
      if (this.#hasFitterVoter(status, machine?.failure !== undefined))
        return new QuorateError("UNAVAILABLE", `${problem} It is handing over.`, { retryable: true });
    }
    if (problem !== undefined && machine?.failure !== undefined)
      return new QuorateError("STATE_MACHINE_FAILED", problem);
    const voters = status.configuration === undefined ? [] : votersOf(status.configuration);
    const lacking = voters.filter(({ id }) => this.#versionOn(status, id, name) < needed);
    const message =
      `The leader and a majority of the voters must run version ${needed} of the machine ${JSON.stringify(name)}. ` +
      `These voters lack it, have halted it or have not been reached: ${lacking.map(({ id }) => nodeIdOf(id)).join(", ")}.`;
    return new QuorateError("UPGRADE_PENDING", message, { retryable: true });
  }

  /** A node that has halted a machine reconnects to announce that, so its peers may be disconnected for a moment. */
  #hasFitterVoter({ member, configuration, peers }: NodeStatus, hasHalted: boolean): boolean {
    if (configuration === undefined) return false;
    const { features } = this.#ports.host;
    const offers = new Map(
      peers.filter((peer) => peer.connected || hasHalted).map((peer) => [peer.member, peer.features]),
    );
    offers.set(member, features.offered());
    const rate = (voter: MemberId): number =>
      fitness(voter, configuration, features.used(), (id) => offers.get(id));
    return configuration.voters.some(({ id }) => rate(id) > rate(member));
  }
}

export function queryMachine(
  store: StoreState,
  { name, version, query, data }: Omit<MachineQuery, "kind" | "consistency">,
  failed: (error: QuorateError) => ResponseBody,
): ResponseBody {
  const result = currentInstance(store, name, version)?.query(query, data);
  // `OVERLOADED` keeps the client on this node, so that its query does not block the other nodes too.
  if (result?.kind === "refused")
    return failed(new QuorateError("OVERLOADED", result.message, { retryable: true }));
  if (result !== undefined) return { kind: "executed", result };
  // `UNAVAILABLE` makes the client try another node.
  return failed(
    new QuorateError("UNAVAILABLE", `${machineProblem(store, name, version)}`, { retryable: true }),
  );
}

export function machineWarnings(store: StoreState): readonly string[] {
  const problems = [...store.machines].flatMap(
    ([name, { instance }]) => machineProblem(store, name, 1) ?? instance?.saveFailure ?? [],
  );
  return [...problems, ...[...store.machineCode.values()].flatMap((code) => code.warnings())];
}
