/**
 * Writes the saved state of an application-defined machine to the log. Runs only on the leader.
 *
 * Every node stores a machine's commands until it has a later image. A node that cannot run the machine cannot
 * take an image itself, so the leader's images bound its memory. They also let a node continue after a command
 * that it could not complete.
 */

import { type Clock, type Logger, QuorateError } from "@quorate/base";
import { type CommandOf, type CommandResult, encodeProposal } from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import { bytesIn, type HostedMachine, type Image, piecesOf, takeImage } from "../../machine/index.ts";
import type { MachineHost } from "../stateMachine.ts";

interface ImagePorts {
  readonly node: Pick<RaftNode<CommandResult>, "propose" | "lowDisks">;
  readonly host: Pick<MachineHost, "store">;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The leader refuses commands while an image is overdue by this weight. */
const maxOverdueBytes = 32 * 1024 * 1024;
/** The pause after a state could not be saved, because each attempt examines the whole state. */
const retryMs = 5_000;

export class MachineImages {
  readonly #ports: ImagePorts;
  /** The earliest time of the next attempt for each machine. It is infinite while an image is being written. */
  readonly #notBeforeMs = new Map<string, number>();

  constructor(ports: ImagePorts) {
    this.#ports = ports;
  }

  /** The first command of a new version is always accepted, so that it can repair a state that cannot be saved. */
  refusal({ name, version }: CommandOf<"machineCommand">): QuorateError | undefined {
    const machine = this.#ports.host.store.machines.get(name);
    if (machine === undefined || this.#overdueBytes(machine) < maxOverdueBytes || version > machine.version)
      return undefined;
    const failure = machine.instance?.saveFailure;
    if (failure === undefined) {
      const message = `The machine "${name}" is waiting for its image to be replicated.`;
      return new QuorateError("OVERLOADED", message, { retryable: true });
    }
    const remedy = "Deploy a new version whose first command repairs the state.";
    return new QuorateError("STATE_MACHINE_FAILED", `${failure} It accepts no more commands. ${remedy}`);
  }

  /** Starts an image if one is due. If `isWanted`, any command since the last image makes one due. */
  check(name: string, leaderTerm: number, isWanted: boolean): void {
    const { host, clock, node } = this.#ports;
    const machine = host.store.machines.get(name);
    if (machine?.instance === undefined || machine.position === machine.logged.position) return;
    if (!isWanted && this.#overdueBytes(machine) < 0) return;
    if (clock.nowMs() < (this.#notBeforeMs.get(name) ?? Number.NEGATIVE_INFINITY)) return;
    // A disk that is only `low` still has room for the image.
    if (node.lowDisks().some(({ level }) => level !== "low")) return;
    const isSaved = takeImage(machine);
    this.#notBeforeMs.set(name, isSaved ? Number.POSITIVE_INFINITY : clock.nowMs() + retryMs);
    if (isSaved) void this.#write(name, leaderTerm, machine.base);
  }

  #overdueBytes({ position, logged }: HostedMachine): number {
    const { imageIntervalBytes } = this.#ports.host.store.thresholds;
    return position - logged.position - Math.max(imageIntervalBytes, logged.bytes);
  }

  /** Proposes one piece at a time, so that other writes wait for at most one piece. */
  async #write(name: string, leaderTerm: number, image: Image): Promise<void> {
    const { host, node, logger } = this.#ports;
    const header = { leaderTerm, name, position: image.position, bytes: bytesIn(image) };
    let offset = 0;
    try {
      for (const data of piecesOf(image, host.store.thresholds.imagePieceBytes)) {
        if (node.lowDisks().some(({ level }) => level === "exhausted")) break;
        const command = { kind: "machineImage", ...header, offset, data } as const;
        await node.propose(encodeProposal({ origin: { kind: "anonymous" }, command }));
        offset += data.length;
      }
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      logger.debug({ machine: name, code: error.code }, "An image failed. The next command retries it.");
    }
    this.#notBeforeMs.delete(name);
  }
}
