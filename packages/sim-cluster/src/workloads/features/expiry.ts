/** Writes keys that have a TTL, that are attached to a session, or that must stay. */
import type { ClientCluster } from "@quorate/client/internal";
import type { CommandOf } from "@quorate/protocol";
import type { DeterministicRandom } from "../../environment/random.ts";
import type { LoggedCommand } from "../referenceStore.ts";
import type { Feature, FeatureContext, Timer } from "./feature.ts";

const keys = Array.from({ length: 12 }, (_, at) => `t/${at}`);
const ttlsMs = [1, 100, 400, 1_500];
/** A put stores 9, and an increment requires less than 10. As text, these numbers have the other order. */
const putCount = 9;
const maxCount = 10;

interface Ttl extends Timer {
  /** The TTL, less the outages that have counted towards it. */
  forMs: number;
  readonly revision: number;
  readonly writtenMs: number;
  /** The end on the key clock. It is set by the first reading that was taken after `revision`. */
  dueMs?: number;
}

export class Expiry implements Feature<"expiry"> {
  /** What ends each key that exists: its TTL, the end of the session with this id, or nothing. */
  readonly #ends = new Map<string, Ttl | number | undefined>();
  /** The value of each key that is in `ends`. */
  readonly #counts = new Map<string, number>();
  readonly #context: FeatureContext;
  /** The last reading. */
  #last = { clockMs: 0, wallMs: 0 };

  constructor(context: FeatureContext) {
    this.#context = context;
  }

  async put(client: ClientCluster, random: DeterministicRandom): Promise<void> {
    const ttlMs = random.pick(ttlsMs);
    await client.kv.put(
      random.pick(keys),
      putCount,
      random.pick([{ ttlMs }, { ttlMs }, { attached: true }, {}]),
    );
  }

  async increment({ kv }: ClientCluster, random: DeterministicRandom): Promise<void> {
    const key = random.pick(keys);
    await kv.txn({
      if: [{ key, is: "<", value: maxCount }],
      then: [{ increment: key, ttlMs: random.pick(ttlsMs) }],
    });
  }

  async remove({ kv }: ClientCluster, random: DeterministicRandom): Promise<void> {
    await kv.delete(random.pick(keys));
  }

  applied({ command, result, session, timeMs }: LoggedCommand): void {
    const { isEarly, nowMs, assert, store } = this.#context;
    const ends = this.#ends;
    const counts = this.#counts;
    const timer = (forMs?: number): Ttl | undefined =>
      forMs ? { sinceMs: nowMs(), forMs, revision: store.revision, writtenMs: timeMs } : undefined;
    const [op] = command.kind === "transaction" ? command.onSuccess : [];
    if (op?.kind === "increment" && result.kind === "transacted") {
      const count = ends.has(op.key) ? (counts.get(op.key) ?? 0) : 0;
      assert(
        result.succeeded === count < maxCount,
        `${count} < ${maxCount} is ${result.succeeded} for ${op.key}`,
      );
      counts.set(op.key, Math.min(count + 1, maxCount));
      if (!ends.has(op.key)) ends.set(op.key, timer(op.ttlMs));
    }
    if (command.kind === "delete" && result.kind === "deleted") ends.delete(command.key);
    if (command.kind === "put" && result.kind === "put" && keys.includes(command.key)) {
      ends.set(command.key, command.attached ? session : timer(command.ttlMs));
      counts.set(command.key, putCount);
    }
    if (command.kind === "advanceKeyClock") this.#countOutage(command);
    for (const [key, end] of ends) {
      const exists = store.pairs.has(key);
      if (typeof end === "number") {
        assert(exists === store.sessions.has(end), `${key} does not end with its session`);
      } else if (end === undefined) {
        assert(exists, `${key} has no TTL, but is gone`);
      } else if (!exists) {
        assert(!isEarly(end), `${key} expired after ${nowMs() - end.sinceMs} of ${end.forMs} ms`);
      } else if (command.kind === "advanceKeyClock" && command.revision >= end.revision) {
        end.dueMs ??= command.clockMs + end.forMs + 1;
        assert(store.keyTimers.clockMs < end.dueMs, `${key} outlives its TTL on the key clock`);
      }
      if (!exists) ends.delete(key);
    }
  }

  /**
   * An outage counts from the last reading, unless the key clock has counted it. For a timer that this reading starts,
   * it counts from the write.
   */
  #countOutage({ clockMs, revision, wallMs = 0, downUntilMs = 0 }: CommandOf<"advanceKeyClock">): void {
    const since = (fromMs: number): number => (fromMs === 0 ? 0 : Math.max(0, downUntilMs - fromMs));
    const uncountedMs = Math.max(0, since(this.#last.wallMs) - (clockMs - this.#last.clockMs));
    for (const end of this.#ends.values()) {
      if (typeof end !== "object" || end.revision > revision) continue;
      end.forMs -= end.dueMs === undefined ? since(end.writtenMs) : uncountedMs;
      if (end.dueMs !== undefined) end.dueMs -= uncountedMs;
    }
    this.#last = { clockMs, wallMs };
  }

  finish(): Promise<void> {
    return this.#context.until(() => [...this.#ends.values()].every((end) => typeof end !== "object"));
  }
}
