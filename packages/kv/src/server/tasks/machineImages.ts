/**
 * Writes the saved state of an application-defined machine to the log. Runs only on the leader.
 *
 * Every node stores a machine's commands until it has a later image. A node that cannot run the machine cannot
 * take an image itself, so the leader's images bound its memory. They also let a node continue after a command
 * that it could not complete. If all members run the machine, the log needs no image.
 */

import { type Clock, type Logger, QuorateError } from "@quorate/base";
import type { CommandOf, CommandResult } from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import { bytesIn, type Image, piecesOf } from "../../machine/index.ts";
import { type MachineRun, maxOverdueBytes } from "../machines/machineRun.ts";
import type { MachineHost } from "../stateMachine.ts";
import { proposeOwn, type TermScope } from "./termScope.ts";

interface ImagePorts {
  readonly node: Pick<RaftNode<CommandResult>, "propose" | "lowDisks">;
  readonly host: Pick<MachineHost, "store" | "runs">;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** An image is needed `regularly` if a member cannot run the machine, and `now` if a quorum cannot. */
type ImageNeed = "never" | "regularly" | "now";

/** The pause after a state could not be saved, because each attempt examines the whole state. */
const retryMs = 5_000;

export class MachineImages {
  readonly #ports: ImagePorts;
  readonly #scope: TermScope;
  /** The earliest time of the next attempt for each machine. It is infinite while an image is being written. */
  readonly #notBeforeMs = new Map<string, number>();
  /** The offset of each machine since which a member has needed images. */
  readonly #neededSince = new Map<string, number>();

  constructor(ports: ImagePorts, scope: TermScope) {
    this.#ports = ports;
    this.#scope = scope;
  }

  neededSince(name: string): number | undefined {
    return this.#neededSince.get(name);
  }

  /** Starts an image if one is due. */
  check(name: string, need: ImageNeed): void {
    const { host, clock, node } = this.#ports;
    const machine = host.store.machines.get(name);
    const run = host.runs.get(name);
    if (need === "never") this.#neededSince.delete(name);
    if (need === "never" || machine === undefined || run === undefined || run.offset < 0) return;
    const { offset, logged } = machine;
    if (!this.#neededSince.has(name)) this.#neededSince.set(name, offset);
    if (
      offset - logged.offset <
      (need === "now" ? 1 : Math.max(host.store.thresholds.imageIntervalBytes, logged.bytes))
    ) {
      return;
    }
    if (clock.nowMs() < (this.#notBeforeMs.get(name) ?? -Infinity)) return;
    // A disk that is only `low` still has room for the image.
    if (node.lowDisks().some(({ level }) => level !== "low")) return;
    void this.#take(name, run, offset);
  }

  async #take(name: string, run: MachineRun, offset: number): Promise<void> {
    const { host, clock } = this.#ports;
    this.#notBeforeMs.set(name, Infinity);
    await run.takeImage();
    const image = host.store.machines.get(name)?.base;
    if (image !== undefined && image.offset >= offset) await this.#write(name, image);
    else this.#notBeforeMs.set(name, clock.nowMs() + retryMs);
  }

  /** Proposes one piece at a time, so that other writes wait for at most one piece. */
  async #write(name: string, image: Image): Promise<void> {
    const { host, node } = this.#ports;
    const { leaderTerm } = this.#scope;
    const header = { leaderTerm, name, offset: image.offset, bytes: bytesIn(image) };
    let pieceOffset = 0;
    for (const data of piecesOf(image, host.store.thresholds.imagePieceBytes)) {
      if (this.#scope.ended || node.lowDisks().some(({ level }) => level === "exhausted")) break;
      const command = { kind: "machineImage", ...header, pieceOffset, data } as const;
      // The next command retries a failed image.
      if ((await proposeOwn(this.#ports, command)) !== "applied") break;
      pieceOffset += data.length;
    }
    this.#notBeforeMs.delete(name);
  }
}

/**
 * Refuses a command while an image is overdue. Only a leader has `images`, but a candidate accepts commands too. The
 * first command of a new version is always accepted, so that it can repair a state that cannot be saved.
 */
export function imageRefusal(
  { store, runs }: ImagePorts["host"],
  { name, version }: CommandOf<"machineCommand">,
  images: MachineImages | undefined,
): QuorateError | undefined {
  const machine = store.machines.get(name);
  const run = runs.get(name);
  if (machine === undefined || run === undefined || version > machine.version) return undefined;
  const isLate = (since: number): boolean => machine.offset - since >= run.intervalBytes + maxOverdueBytes;
  // The last commands may have repaired the state.
  if (isLate(machine.base.offset) && !run.isTakingImage) void run.takeImage();
  const logged = Math.max(machine.logged.offset, images?.neededSince(name) ?? Infinity);
  if (!isLate(Math.min(machine.base.offset, logged))) return undefined;
  const failure = run.isTakingImage ? undefined : run.saveFailure;
  if (failure === undefined) {
    const message = `The machine "${name}" is waiting for its image to be saved or replicated.`;
    return new QuorateError("OVERLOADED", message, { retryable: true });
  }
  const remedy = "Deploy a new version whose first command repairs the state.";
  return new QuorateError("STATE_MACHINE_FAILED", `${failure} It accepts no more commands. ${remedy}`);
}
