/**
 * Detects members whose stores have diverged. At every 4,096th entry, the leader proposes its digest at that index, and
 * each member compares that digest with its own. The check needs no waiting and no scan of the keys, and an idle
 * cluster writes nothing.
 *
 * The digest covers all keys and messages. For sessions and leases, it covers only their number and size. Each
 * application-defined machine has a digest of its results and one of its state, which are compared if both nodes run
 * the machine. A mismatch does not show which of the two nodes is wrong, so the checker stops neither node. It warns
 * if the stores differ, and halts a machine that differs on the node that has noticed it.
 */

import { type Logger, type Notice, QuorateError } from "@quorate/base";
import {
  type CommandOf,
  type CommandResult,
  decodeProposal,
  divergenceRemedy,
  encodeProposal,
  peekCommandKind,
  warningOf,
} from "@quorate/protocol";
import { type Entry, nodeIdOf, type RaftNode } from "@quorate/raft";
import { comparableDigest } from "../../machine/index.ts";
import type { MachineHost } from "../stateMachine.ts";

export interface CorruptionCheckerPorts {
  readonly node: Pick<RaftNode<CommandResult>, "member" | "propose" | "status">;
  readonly logger: Logger;
  readonly defer: (fn: () => void) => void;
}

/**
 * The number of digests to keep. It is large enough that a digest is still kept when the `checkHash` command for the
 * same index is applied, even if a large machine takes seconds to hash.
 */
const maxKept = 64;

type Digests = Pick<CommandOf<"checkHash">, "digest" | "machines">;

interface Check extends Digests {
  readonly machines: Digests["machines"][number][];
  /** The number of machines that are still computing their digests. */
  missing: number;
  /** The leader's digests, if they have arrived. */
  theirs?: CommandOf<"checkHash">;
}

function differingMachines(own: Digests, theirs: Digests): Digests["machines"] {
  return own.machines.filter(({ name, results, state }) => {
    const other = theirs.machines.find((machine) => machine.name === name);
    if (other === undefined) return false;
    return results !== other.results || (state !== 0 && other.state !== 0 && state !== other.state);
  });
}

export class CorruptionChecker {
  readonly #ports: CorruptionCheckerPorts;
  /** This node's digests by log index. */
  readonly #digests: Map<number, Check> = new Map();
  #warning: Notice | undefined;

  constructor(ports: CorruptionCheckerPorts) {
    this.#ports = ports;
  }

  /** The warning about a mismatch of the stores. It lasts until the store is found equal to that of another node. */
  get warning(): Notice | undefined {
    return this.#warning;
  }

  /** Must be called after each applied entry. */
  applied({ index, kind, data }: Entry, host: MachineHost): void {
    if (index % host.store.thresholds.checkIntervalEntries === 0) this.#begin(index, host);
    if (kind === "command" && peekCommandKind(data) === "checkHash") this.#received(data, host);
  }

  #begin(index: number, host: MachineHost): void {
    const { store, runs } = host;
    const names = [...store.machines.keys()].filter((name) => runs.get(name) !== undefined);
    const own: Check = { digest: comparableDigest(store), machines: [], missing: names.length };
    this.#digests.set(index, own);
    const [oldest] = this.#digests.keys();
    if (this.#digests.size > maxKept && oldest !== undefined) this.#digests.delete(oldest);
    const complete = (): void => {
      this.#compare(own, host);
      this.#ports.defer(() => this.#propose(index, own));
    };
    if (names.length === 0) complete();
    for (const name of names) {
      runs.get(name)?.digest(index / store.thresholds.checkIntervalEntries, (digest) => {
        if (digest !== undefined) own.machines.push({ name, ...digest });
        own.missing -= 1;
        if (own.missing === 0) complete();
      });
    }
  }

  /** A failed proposal is not retried, because the next check also compares the whole store. */
  #propose(index: number, own: Digests): void {
    const { node, logger } = this.#ports;
    // A digest is taken after each command of a batch, but those commands share one log index. Propose only the last
    // digest for that index.
    if (this.#digests.get(index) !== own || node.status().role !== "leader") return;
    const { digest, machines } = own;
    const command = { kind: "checkHash", index, digest, machines, node: nodeIdOf(node.member) } as const;
    node.propose(encodeProposal({ origin: { kind: "anonymous" }, command })).catch((error: unknown) => {
      if (!(error instanceof QuorateError)) throw error;
      logger.debug({ index, err: error }, "Failed to propose a corruption check.");
    });
  }

  #received(data: Uint8Array, host: MachineHost): void {
    const decoded = decodeProposal(data);
    if (decoded.kind !== "proposal" || decoded.proposal.command.kind !== "checkHash") return;
    const own = this.#digests.get(decoded.proposal.command.index);
    if (own === undefined) return;
    own.theirs = decoded.proposal.command;
    this.#compare(own, host);
  }

  #compare({ theirs, missing, ...own }: Check, { runs }: MachineHost): void {
    if (theirs === undefined || missing > 0) return;
    const { index, digest, machines, node } = theirs;
    const isStoreEqual = own.digest[0] === digest[0] && own.digest[1] === digest[1];
    const differing = differingMachines(own, theirs);
    if (!isStoreEqual) this.#warning = warningOf({ code: "STATE_DIVERGED", index, leader: node });
    else if (node !== nodeIdOf(this.#ports.node.member)) this.#warning = undefined;
    for (const { name } of differing) {
      const reason =
        `At entry ${index} it differed from that of the leader, ${node}. Make its apply() deterministic, and raise ` +
        `its version whenever apply() changes. ${divergenceRemedy(node)}, and restart the others.`;
      runs.get(name)?.diverged(reason);
    }
    if (isStoreEqual && differing.length === 0) return;
    this.#ports.logger.error(
      { index, leader: node, own, digest, machines },
      "The digests of two nodes differ.",
    );
  }
}
