/**
 * Handles `execute` requests. A request with a batch of commands is scheduled, admitted to the write window and
 * answered once. Each of its commands is checked on its own, so a malformed, denied or refused command fails alone.
 */

import { type Clock, QuorateError } from "@quorate/base";
import {
  asPrincipal,
  type Command,
  type CommandResult,
  commandSpecs,
  decodeBatch,
  decodeProposal,
  encodeProposal,
  isBatchable,
  maxBatchBytes,
  maxBatchCommands,
  maxBatchReceives,
  maxSessionTtlMs,
  needsTime,
  type Proposal,
  type ResponseBody,
  setsTtl,
  type WriteResponse,
} from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import { type Guard, permissionsChanged } from "../access/guard.ts";
import { writeCost } from "../costs/table.ts";
import type { WriteCost } from "../costs/weights.ts";
import { notLeader, unknownRequest } from "../errors.ts";
import { firstRevision } from "../firstRevision.ts";
import type { MachineHost } from "../stateMachine.ts";
import type { Leadership } from "../tasks/leadership.ts";
import { unknownWorkers } from "../tasks/queueLines.ts";
import type { RequestContext } from "./context.ts";
import { deadLetterRefusal } from "./deadLetters.ts";
import { diskRefusal } from "./diskSpace.ts";
import { MachineGate } from "./machines.ts";
import { WriteBatcher } from "./writeBatcher.ts";

interface WritePorts {
  readonly node: RaftNode<CommandResult>;
  readonly host: MachineHost;
  readonly leadership: Leadership;
  readonly clock: Clock;
  readonly failed: (error: QuorateError) => WriteResponse;
}

export interface WriteOptions {
  /**
   * The shortest allowed session TTL. It is four times the maximum election timeout, so that a session survives a
   * leader change.
   */
  readonly minSessionTtlMs: number;
  /** See `JoinOptions.minRevision`. */
  readonly minRevision?: number | undefined;
  /** See `NodeOptions.revisionFromClock`. */
  readonly revisionFromClock?: boolean | undefined;
}

interface Write {
  readonly proposal: Proposal;
  readonly bytes: Uint8Array;
  /** Undefined if the caller lacks a permission, as far as this node knows. */
  readonly cost: WriteCost | undefined;
}

type Outcome = CommandResult | QuorateError;

/** The weight of a command that is not proposed. It limits how many denials can wait for their confirmation. */
const refusalWeight = 1_024;

export class WriteRequests {
  readonly #ports: WritePorts;
  readonly #options: WriteOptions;
  readonly #batcher: WriteBatcher;
  readonly #machines: MachineGate;
  #preparing: Promise<unknown> | undefined;

  constructor(ports: WritePorts, options: WriteOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#batcher = new WriteBatcher(ports.clock, (data) => this.#propose(data));
    this.#machines = new MachineGate(ports);
  }

  /** Decodes the request only when its turn has come, so a queued request holds no more memory than it is charged. */
  handle(request: Uint8Array, context: RequestContext): void {
    let writes: readonly (Write | QuorateError)[] = [];
    let isBatch = false;
    context.write(
      () => {
        const parts = decodeBatch(request, maxBatchCommands, maxBatchBytes);
        isBatch = parts !== undefined;
        writes = (parts ?? [request]).map((bytes) => this.#check(bytes, isBatch, context.guard));
        if (writes.filter(isReceive).length > maxBatchReceives) writes = writes.map(tooManyReceives);
        return totalCost(writes);
      },
      (done, release) => {
        const outcomes = new Array<Outcome>(writes.length);
        let left = writes.length;
        writes.forEach((write, at) => {
          this.#submit(write, context, (outcome) => {
            outcomes[at] = outcome;
            left -= 1;
            if (left > 0) return;
            const command = write instanceof QuorateError ? undefined : write.proposal.command;
            const respond = (last: Outcome): void => done(this.#response(last));
            if (isBatch) done(this.#batchResponse(outcomes));
            else if (command?.kind !== "machineCommand") respond(outcome);
            else this.#machines.complete(command.name, outcome, respond);
            // The store's writes do not wait for a machine that has yet to run its command.
            release();
          });
        });
      },
    );
  }

  #check(given: Uint8Array, isInBatch: boolean, guard: Guard): Write | QuorateError {
    const { host } = this.#ports;
    const decoded = decodeProposal(given);
    if (decoded.version === Infinity) return this.#ifLeader(unknownRequest());
    if (decoded.kind === "malformed") return new QuorateError("INVALID_ARGUMENT", decoded.reason);
    const { proposal, principal } = decoded;
    if (principal !== undefined) return new QuorateError("INVALID_ARGUMENT", "A client cannot name a user.");
    if (guard.lacksToPropose(proposal) !== undefined) return { proposal, bytes: given, cost: undefined };
    const problem = this.#validate(proposal.command, isInBatch);
    if (problem !== undefined) return new QuorateError("INVALID_ARGUMENT", problem);
    const bytes = this.#versionRefusal(decoded.version) ?? this.#machines.admit(proposal, given);
    if (bytes instanceof QuorateError) return bytes;
    return { proposal, bytes, cost: writeCost(host.store, proposal.command, bytes.length) };
  }

  #versionRefusal(version: number): QuorateError | undefined {
    if (version <= this.#ports.host.store.version) return undefined;
    const upgrade = this.#ports.leadership.current?.ready?.upgrade;
    return upgrade === undefined ? notLeader() : upgrade.enable(version);
  }

  /** A follower redirects the client instead of refusing its command, because the follower's state may be outdated. */
  #ifLeader(refusal: QuorateError): QuorateError {
    return this.#ports.node.status().role === "leader" ? refusal : notLeader();
  }

  /**
   * Returns why a command is invalid, if it is. Checks that depend on node options belong here, because the
   * state machine must behave the same on all nodes.
   */
  #validate(command: Command, isInBatch: boolean): string | undefined {
    const { kind } = command;
    if (commandSpecs[kind].access === "internal") {
      return `Clients cannot submit the internal command ${kind}.`;
    }
    // This also keeps administrative commands from bypassing the audit log, which records whole requests.
    if (isInBatch && !isBatchable(command)) return `This ${kind} command cannot be part of a batch.`;
    const { minSessionTtlMs } = this.#options;
    const opensSession = kind === "openSession" || kind === "openAliasedSession";
    if (!opensSession || command.ttlMs >= minSessionTtlMs) return undefined;
    return (
      `A session's time to live must be from ${minSessionTtlMs} to ${maxSessionTtlMs} ms, but is ${command.ttlMs} ms. ` +
      "The minimum is four times the longest election timeout, so that sessions survive a leader change."
    );
  }

  #submit(
    write: Write | QuorateError,
    { guard, confirm }: RequestContext,
    settle: (outcome: Outcome) => void,
  ): void {
    if (write instanceof QuorateError) {
      settle(write);
      return;
    }
    const { host, node } = this.#ports;
    const { proposal, bytes, cost } = write;
    const { command } = proposal;
    if (cost === undefined) {
      // Check again before denying the command, because this node may not have applied a new permission yet.
      confirm(
        command.kind,
        () => guard.lacksToPropose(proposal),
        (error) => settle(error ?? permissionsChanged()),
      );
      return;
    }
    // Check the disks only now, because the writes that were ahead of this one may have filled them.
    const noSpace =
      diskRefusal(host.store, node, proposal, bytes.length) ?? deadLetterRefusal(host.store, command);
    if (noSpace !== undefined) {
      settle(this.#ifLeader(noSpace));
      return;
    }
    const stamped = needsTime(command) || setsTtl(command) ? this.#stamp(proposal) : bytes;
    this.#batcher.add(
      guard.principal === undefined ? stamped : asPrincipal(stamped, guard.principal),
      isBatchable(command) ? cost.weight : Infinity,
      settle,
    );
    if (command.kind === "sendMessage") this.#ports.leadership.current?.lines.proposed(command);
  }

  /** Adds what only the leader knows. Values that the client has set are replaced. */
  #stamp({ origin, command }: Proposal): Uint8Array {
    const { clock, leadership, node } = this.#ports;
    const completed =
      command.kind === "receiveMessages"
        ? { ...command, workers: leadership.current?.lines.workers(command.name) ?? unknownWorkers }
        : command;
    const timeMs = needsTime(command) ? clock.wallMs() : node.quorumTime().latestMs;
    return encodeProposal({ origin, command: completed, timeMs });
  }

  #response(outcome: Outcome): WriteResponse {
    if (outcome instanceof QuorateError) return this.#ports.failed(outcome);
    if (outcome.kind === "denied") return this.#ports.failed(permissionsChanged());
    return { kind: "executed", result: outcome };
  }

  /**
   * If a command may succeed when it is sent again, the whole request fails, so the client needs only one retry loop.
   * The session deduplicates the commands that have run. The client does not wait for an upgrade.
   */
  #batchResponse(outcomes: readonly Outcome[]): ResponseBody {
    const responses = outcomes.map((outcome) => this.#response(outcome));
    const failures = responses.filter((each) => each.kind === "failed").map((each) => each.failure);
    const failure = failures.find(({ retryable, code }) => retryable && code !== "UPGRADE_PENDING");
    if (failure === undefined) return { kind: "executedAll", responses };
    const hadNoEffect = failures.filter(({ outcome }) => outcome === "none").length === responses.length;
    return { kind: "failed", failure: { ...failure, outcome: hadNoEffect ? "none" : "unknown" } };
  }

  /** Proposes a command, after any preparation and after the commands that wait for it. */
  #propose(proposal: Uint8Array): Promise<{ readonly result: CommandResult }> {
    const { node } = this.#ports;
    if (this.#preparing === undefined && !this.#followsOutage && !this.#lacksRevision) {
      return node.propose(proposal);
    }
    this.#preparing ??= this.#prepare().finally(() => {
      this.#preparing = undefined;
    });
    return this.#preparing.then(() => node.propose(proposal));
  }

  get #followsOutage(): boolean {
    const { leadership, node } = this.#ports;
    return !node.hasRecentRead && (leadership.current?.holdsReads ?? true);
  }

  /** A store that lacks entries also looks new. `startRevision` then has no effect. */
  get #isNew(): boolean {
    return this.#options.revisionFromClock === true && this.#ports.host.store.revision === 0;
  }

  get #lacksRevision(): boolean {
    return this.#isNew || this.#ports.host.store.revision < (this.#options.minRevision ?? 0);
  }

  /**
   * After an outage, a command must not see the keys that expired in it. A read ends only once they are deleted.
   *
   * If the store is new, or if its revision is below `minRevision`, commits a higher revision. Every leader does this,
   * so no command gets a lower revision or fencing token, even after a leader change.
   */
  async #prepare(): Promise<void> {
    const { clock, node } = this.#ports;
    const { minRevision = 0 } = this.#options;
    if (this.#followsOutage) await node.readIndex();
    if (!this.#lacksRevision) return;
    const command = this.#isNew
      ? ({
          kind: "startRevision",
          revision: firstRevision(clock.wallMs(), minRevision),
          minRevision,
        } as const)
      : ({ kind: "bumpRevision", revision: minRevision } as const);
    await node.propose(encodeProposal({ origin: { kind: "anonymous" }, command }));
  }
}

function isReceive(write: Write | QuorateError): boolean {
  return !(write instanceof QuorateError) && write.proposal.command.kind === "receiveMessages";
}

function tooManyReceives(): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", `A batch may have at most ${maxBatchReceives} receives.`);
}

function totalCost(writes: readonly (Write | QuorateError)[]): WriteCost {
  const total = { weight: 0, responseBytes: 0 };
  for (const write of writes) {
    const cost = write instanceof QuorateError ? undefined : write.cost;
    total.weight += cost?.weight ?? refusalWeight;
    total.responseBytes += cost?.responseBytes ?? 0;
  }
  return total;
}
