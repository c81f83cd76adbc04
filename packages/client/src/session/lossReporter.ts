/**
 * Reports that the client has lost its session and the attached keys. The report goes to the log, `health()`,
 * and either the listeners or a process warning.
 */

import { type Clock, callListener, invalidArgument, type Logger, showValue } from "@quorate/base";
import { formatKey, type Warn } from "@quorate/client-base/internal";
import {
  type ByteString,
  type Command,
  type CommandResult,
  type KeyRange,
  maxKeysPerSession,
  recipeKey,
  recipeRoot,
  type TransactionOp,
  type TransactionOpResult,
  textOfByteString,
} from "@quorate/protocol";
import type { SessionLostEvent } from "../api/cluster.ts";
import { asPartOf, noWork } from "../enclosingWork.ts";

/** How long `health()` warns about a lost session. The warning stays longer while `#missing` contains any key. */
const warningMs = 60_000;

export class SessionLossReporter {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #warn: Warn;
  readonly #listeners: Set<(event: SessionLostEvent) => unknown> = new Set();
  readonly #attached: Set<ByteString> = new Set();
  /**
   * Attached keys that are sequence keys or have a TTL. The application is not expected to write them again after the
   * session is lost.
   */
  readonly #temporary: Set<ByteString> = new Set();
  /** Keys that were attached to a lost session, and that this client has not written or deleted since. */
  readonly #missing: Set<ByteString> = new Set();
  #last: { readonly message: string; readonly atMs: number } | undefined;

  constructor(clock: Clock, logger: Logger, warn: Warn) {
    this.#warn = warn;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Returns a function that removes the listener. */
  subscribe(listener: (event: SessionLostEvent) => unknown): () => void {
    if (typeof listener !== "function") {
      throw invalidArgument("The listener of onSessionLost() must be a function.");
    }
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Tracks which keys are attached. `hasEnded` is true if the session that sent the command was lost before the
   * response arrived.
   */
  recordWrite(command: Command, result: CommandResult, hasEnded: boolean): void {
    for (const op of appliedOps(command, result)) {
      if (op.kind === "deleteRange") this.#forgetRange(op.range);
      if (op.kind !== "put" && op.kind !== "delete") continue;
      this.#missing.delete(op.key);
      if (op.kind === "put" && op.keepSession) continue;
      this.#attached.delete(op.key);
      this.#temporary.delete(op.key);
      if (op.kind !== "put" || !op.attached) continue;
      const isTemporary = "sequential" in op || "expiry" in op || "ttlMs" in op;
      if (!isTemporary) addBounded(hasEnded ? this.#missing : this.#attached, op.key);
      else if (!hasEnded) addBounded(this.#temporary, op.key);
    }
  }

  #forgetRange({ from, to }: KeyRange): void {
    for (const keys of [this.#attached, this.#temporary, this.#missing]) {
      for (const key of keys) if (key >= from && (to === "" || key < to)) keys.delete(key);
    }
  }

  report(session: number, reason: SessionLostEvent["reason"]): void {
    const keys = Object.freeze([...this.#attached, ...this.#temporary].map(textOfByteString));
    for (const key of this.#attached) addBounded(this.#missing, key);
    this.#attached.clear();
    this.#temporary.clear();
    const message = `Session ${session} was lost (${reason}), along with its attached keys and leases.`;
    this.#last = { message, atMs: this.#clock.nowMs() };
    this.#logger.warn({ session, reason, attachedKeys: keys.length }, message);
    // Recipes handle the loss of their keys, except for an attached barrier.
    const own = keys.filter((key) => !key.startsWith(recipeRoot) || key.startsWith(recipeKey("barrier", "")));
    if (this.#listeners.size === 0 && own.length > 0) {
      this.#warn(
        "QUORATE_KEYS_LOST",
        `Session ${session} was lost (${reason}), which deleted ${own.length} attached key(s), such as ` +
          `${showValue(own[0])}. Write them again in a listener of cluster.onSessionLost().`,
      );
    }
    for (const listener of [...this.#listeners]) {
      asPartOf(noWork, () => callListener("onSessionLost", () => listener({ session, reason, keys })));
    }
  }

  /** Returns the warnings for `health()`. */
  warnings(): readonly string[] {
    if (this.#last === undefined) return [];
    const { message, atMs } = this.#last;
    const [key] = this.#missing;
    if (key === undefined) return this.#clock.nowMs() - atMs < warningMs ? [message] : [];
    const more = this.#missing.size > 1 ? ` and ${this.#missing.size - 1} more` : "";
    return [`${message} This client has not recreated the following keys: ${formatKey(key)}${more}.`];
  }
}

function appliedOps(
  command: Command,
  result: CommandResult | TransactionOpResult,
): readonly (Command | TransactionOp)[] {
  if (command.kind === "transaction" && (result.kind === "transacted" || result.kind === "nested")) {
    return (result.succeeded ? command.onSuccess : command.onFailure).flatMap((op, at) => {
      const done = result.results[at];
      if (op.kind === "transaction" && done !== undefined) return appliedOps(op, done);
      if ("keepSession" in op) return [];
      return done?.kind === "created" ? { ...op, key: done.key } : op;
    });
  }
  return result.kind === "put" || result.kind === "deleted" ? [command] : [];
}

/**
 * Adds `key`. If the set then exceeds `maxKeysPerSession`, drops the oldest key. The limit is needed because this
 * client does not notice when another client deletes a key, so the set could grow forever.
 */
function addBounded(keys: Set<ByteString>, key: ByteString): void {
  keys.add(key);
  if (keys.size > maxKeysPerSession) keys.delete(keys.values().next().value as ByteString);
}
