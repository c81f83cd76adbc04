/** Serves application-defined machines: decides which commands may enter the log, and answers queries. */

import { QuorateError } from "@quorate/base";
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
  type LocalStatus,
  type MemberId,
  membersOf,
  nodeIdOf,
  type RaftNode,
  reachedByQuorum,
  votersOf,
} from "@quorate/raft";
import { isPendingResult, machineProblem, unknownResult } from "../../machine/index.ts";
import { notLeader } from "../errors.ts";
import type { MachineHost } from "../stateMachine.ts";
import type { Leadership } from "../tasks/leadership.ts";
import { imageRefusal } from "../tasks/machineImages.ts";

interface GatePorts {
  readonly node: Pick<RaftNode<CommandResult>, "status">;
  readonly host: Pick<MachineHost, "store" | "features" | "runs">;
  readonly leadership: Leadership;
}

type Outcome = CommandResult | QuorateError;

export class MachineGate {
  readonly #ports: GatePorts;

  constructor(ports: GatePorts) {
    this.#ports = ports;
  }

  /** Returns the proposal to append, or the reason to refuse it. Other kinds of commands pass unchanged. */
  admit(proposal: Proposal, bytes: Uint8Array): Uint8Array | QuorateError {
    if (proposal.command.kind !== "machineCommand") return bytes;
    const { minVersion: claimed, ...given } = proposal.command;
    const { node, host } = this.#ports;
    const status = node.status();
    const { name } = given;
    const ofQuorum = this.#quorumVersion(status, name);
    const inUse = host.store.machines.get(name)?.version ?? 0;
    // The version is lowered only as far as necessary, and only as far as the proposer allows.
    const runnable = Math.max(inUse, Math.min(ofQuorum, this.#versionOn(status, status.member, name)));
    const command = {
      ...given,
      version: Math.min(given.version, Math.max(runnable, claimed ?? given.version)),
    };
    const images = this.#ports.leadership.current?.images;
    if (images !== undefined) {
      const need = isLackedByMember(status, name, inUse) ? "regularly" : "never";
      // An image also restarts the machine on the voters that have halted it.
      images.check(name, ofQuorum < inUse ? "now" : need);
    }
    const refusal =
      this.#codeRefusal(status, command, ofQuorum) ??
      imageRefusal(host, command, images) ??
      this.#backlogRefusal(name);
    if (refusal !== undefined) return status.role === "leader" ? refusal : notLeader();
    const wanted = host.store.machineCode.get(name)?.minVersion;
    if (wanted === undefined && claimed === undefined) return bytes;
    // Until a quorum can run `wanted`, enforcing it would leave no version that is accepted.
    const limit = wanted === undefined ? {} : { minVersion: Math.min(wanted, ofQuorum) };
    return encodeProposal({ ...proposal, command: { ...command, ...limit } });
  }

  /** Passes on the outcome of a command once the machine has run the command. */
  complete(name: string, outcome: Outcome, settle: (outcome: Outcome) => void): void {
    const { store, runs } = this.#ports.host;
    const machine = store.machines.get(name);
    const run = runs.get(name);
    // A result that was unknown when a snapshot was written also looks like a failure.
    if (outcome instanceof QuorateError || outcome.kind !== "machineResult" || !outcome.failed || !run) {
      settle(outcome);
      return;
    }
    void run.caughtUp().then(() => {
      if (!isPendingResult(outcome)) return settle(outcome);
      if (store.machines.get(name) === machine) {
        return settle(unknownResult(outcome.reservedBytes, machineProblem(store, name, 1)?.message));
      }
      const message = "This node installed a snapshot before it had run the command.";
      settle(new QuorateError("UNAVAILABLE", message, { retryable: true, outcome: "unknown" }));
    });
  }

  #backlogRefusal(name: string): QuorateError | undefined {
    if (!this.#ports.host.runs.get(name)?.isBehind) return undefined;
    const message = `Too many commands are waiting for the machine "${name}".`;
    return new QuorateError("OVERLOADED", message, { retryable: true });
  }

  #versionOn({ member, peers }: LocalStatus, id: MemberId, name: string): number {
    const offered =
      id === member
        ? this.#ports.host.features.offered()
        : peers.find((peer) => peer.member === id)?.features;
    return offered?.get(name) ?? 0;
  }

  /** Returns the highest version of the machine that a quorum can run, according to the voters' latest hellos. */
  #quorumVersion(status: LocalStatus, name: string): number {
    const { configuration } = status;
    if (configuration === undefined) return this.#versionOn(status, status.member, name);
    return reachedByQuorum(configuration, (id) => this.#versionOn(status, id, name));
  }

  #codeRefusal(
    status: LocalStatus,
    { name, version }: CommandOf<"machineCommand">,
    ofQuorum: number,
  ): QuorateError | undefined {
    const { store } = this.#ports.host;
    const machine = store.machines.get(name);
    const needed = Math.max(version, machine?.version ?? 1);
    const problem = machineProblem(store, name, version)?.message;
    if (ofQuorum >= needed) {
      if (problem === undefined) return undefined;
      // The client retries `UNAVAILABLE`, and so reaches the next leader.
      if (this.#hasFitterVoter(status, machine?.failure !== undefined)) {
        return new QuorateError("UNAVAILABLE", `${problem} It is handing over.`, { retryable: true });
      }
    }
    if (problem !== undefined && machine?.failure !== undefined) {
      return new QuorateError("STATE_MACHINE_FAILED", problem);
    }
    const voters = status.configuration === undefined ? [] : votersOf(status.configuration);
    const lacking = voters.filter(({ id }) => this.#versionOn(status, id, name) < needed);
    const message =
      `The leader and a majority of the voters must run version ${needed} of the machine ${JSON.stringify(name)}. ` +
      `These voters lack it, have halted it or have not been reached: ${lacking.map(({ id }) => nodeIdOf(id)).join(", ")}.`;
    return new QuorateError("UPGRADE_PENDING", message, { retryable: true });
  }

  /** A node that has halted a machine reconnects to announce that, so its peers may be disconnected for a moment. */
  #hasFitterVoter({ member, configuration, peers }: LocalStatus, hasHalted: boolean): boolean {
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

/** A member that is not connected receives no commands, so it needs no image yet. */
function isLackedByMember({ configuration, peers }: LocalStatus, name: string, version: number): boolean {
  return peers.some(
    ({ member, connected, features }) =>
      connected &&
      (features?.get(name) ?? 0) < version &&
      configuration !== undefined &&
      membersOf(configuration).some(({ id }) => id === member),
  );
}

/** Calls `ready` with the machine's current offset, once its code has run that far or cannot do so. */
export function whenCaughtUp(
  { store, runs }: MachineHost,
  name: string,
  ready: (offset: number) => void,
): void {
  const offset = store.machines.get(name)?.offset ?? 0;
  const run = runs.get(name);
  if (run === undefined || run.offset >= offset) ready(offset);
  else void run.caughtUp().then(() => ready(offset));
}

/** A query that must run on a state that includes the commands up to `offset`. */
export interface ReadyQuery {
  readonly body: Omit<MachineQuery, "kind" | "consistency">;
  readonly offset: number;
}

/** Returns true if the queries differ only in their arguments. */
export function isSameQuery({ body: a }: ReadyQuery, { body: b }: ReadyQuery): boolean {
  return a.name === b.name && a.query === b.query && a.version === b.version;
}

/** Answers the first query, and as many of the `others` as fit in the same step. `isSameQuery` must hold for them. */
export function queryMachine(
  { store, runs }: MachineHost,
  first: ReadyQuery,
  others: readonly ReadyQuery[],
  failed: (error: QuorateError) => ResponseBody,
): [ResponseBody, ...ResponseBody[]] {
  const { name, version, query } = first.body;
  const all = [first, ...others];
  const offset = Math.max(...all.map((each) => each.offset));
  const inputs = all.map(({ body }) => body.data);
  const problem = (machineProblem(store, name, version) ?? runs.get(name)?.halt)?.message;
  const results = problem === undefined ? runs.get(name)?.query(offset, query, inputs) : undefined;
  if (results === undefined) {
    // `UNAVAILABLE` makes the client try another node.
    const message = problem ?? `This node is loading the machine "${name}".`;
    return [failed(new QuorateError("UNAVAILABLE", message, { retryable: true }))];
  }
  return results.map((result): ResponseBody => {
    if (result.kind !== "refused") return { kind: "executed", result };
    // `OVERLOADED` keeps the client on this node, so that its query does not block the other nodes too.
    return failed(new QuorateError("OVERLOADED", result.message, { retryable: true }));
  }) as [ResponseBody, ...ResponseBody[]];
}
