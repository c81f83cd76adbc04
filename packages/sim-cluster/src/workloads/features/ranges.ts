/** Writes, deletes, lists and watches ranges of keys, so that the store packs, splits and merges its pages. */
import type { ClientCluster } from "@quorate/client/internal";
import { decodeUtf8 } from "@quorate/protocol";
import type { DeterministicRandom } from "../../environment/random.ts";
import type { LoggedCommand } from "../referenceStore.ts";
import type { Feature, FeatureContext } from "./feature.ts";

const keys = Array.from({ length: 48 }, (_, at) => `r/${at + 10}`);
const all = { from: "r/", to: "r0" };

/** `value` is undefined for a deletion. */
interface Change {
  readonly revision: number;
  readonly key: string;
  readonly value: unknown;
}

export class Ranges implements Feature<"ranges"> {
  readonly expectedErrors = ["COMPACTED", "OVERFLOW"] as const;
  readonly #changes: Change[] = [];
  readonly #context: FeatureContext;

  constructor(context: FeatureContext) {
    this.#context = context;
  }

  async fill({ kv }: ClientCluster, random: DeterministicRandom): Promise<void> {
    const chosen = random.shuffled(keys).slice(0, random.between(1, 8)).sort();
    const puts = chosen.map((put) => ({
      put,
      value: String(random.below(1_000)).repeat(random.pick([1, 1, 2, 12])),
    }));
    await kv.txn({ then: puts });
  }

  async remove({ kv }: ClientCluster, random: DeterministicRandom): Promise<void> {
    await kv.deleteRange(someRange(random));
  }

  async list(client: ClientCluster, random: DeterministicRandom): Promise<void> {
    const revision = random.happens(0.4) ? this.#recentRevision(random) : undefined;
    await this.#checkList(client, someRange(random), revision, random.happens(0.3));
  }

  /** Follows the changes from a past revision to the first change after the call. */
  async watch({ kv }: ClientCluster, random: DeterministicRandom): Promise<void> {
    const from = this.#recentRevision(random);
    if (from === undefined) return;
    const changes = this.#changes;
    const context = this.#context;
    const last = changes.length;
    let next = changes.findIndex(({ revision }) => revision === from);
    for await (const event of kv.watch(all, { from })) {
      const seen = format([{ ...event, value: event.kind === "put" ? event.entry.value : undefined }]);
      const expected = format(changes.slice(next, next + 1));
      context.assert(seen === expected, `a watch delivers ${seen} instead of ${expected}`);
      if (++next > last) return;
    }
  }

  async compact(client: ClientCluster, random: DeterministicRandom): Promise<void> {
    const revision = this.#recentRevision(random);
    if (revision !== undefined) await client.compact(revision);
  }

  async raise(client: ClientCluster, random: DeterministicRandom): Promise<void> {
    await client.raiseRevision(this.#context.store.revision + random.between(1, 20));
  }

  applied({ command, result }: LoggedCommand): void {
    if (command.kind !== "transaction" || result.kind !== "transacted") return;
    const { revision } = result;
    for (const op of command.onSuccess) {
      if (op.kind === "put" && keys.includes(op.key)) {
        this.#changes.push({ revision, key: op.key, value: decodeUtf8(op.value) });
      }
      if (op.kind === "deleteRange") {
        for (const { key } of this.#stateAt(revision, op.range)) {
          this.#changes.push({ revision, key, value: undefined });
        }
      }
    }
  }

  finish(client: ClientCluster): Promise<void> {
    return this.#checkList(client, all, undefined, false);
  }

  async #checkList(
    { kv }: ClientCluster,
    range: typeof all,
    past: number | undefined,
    isReversed: boolean,
  ): Promise<void> {
    const { assert, store } = this.#context;
    const floor = past ?? store.revision;
    const order = isReversed ? "descending" : "ascending";
    const options = past ? { revision: past } : {};
    const { entries, revision } = await kv.list(range, { ...options, order });
    const expected = this.#stateAt(past ?? revision, range);
    if (isReversed) expected.reverse();
    const seen = format(entries.map((entry) => ({ ...entry, revision: entry.modRevision })));
    assert(revision >= floor, `a list is at revision ${revision}, but ${floor} was applied before the call`);
    assert(
      seen === format(expected),
      `a list at revision ${revision} has ${seen} instead of ${format(expected)}`,
    );
    const first = past ?? store.revision;
    const count = await kv.count(range, options);
    const later = this.#changes.filter((change) => past === undefined && change.revision > first);
    const counts = [first, ...later.map((change) => change.revision)].map(
      (at) => this.#stateAt(at, range).length,
    );
    assert(
      counts.includes(count),
      `a count from revision ${first} on is ${count} instead of one of ${counts}`,
    );
  }

  #recentRevision(random: DeterministicRandom): number | undefined {
    return random.pick<Change | undefined>(this.#changes.slice(-60))?.revision;
  }

  #stateAt(upTo: number, { from, to }: typeof all): Change[] {
    const newest = new Map(
      this.#changes.filter(({ revision }) => revision <= upTo).map((each) => [each.key, each]),
    );
    return keys
      .flatMap((key) => newest.get(key) ?? [])
      .filter(({ key, value }) => value !== undefined && key >= from && key < to);
  }
}

function someRange(random: DeterministicRandom): typeof all {
  const first = random.below(keys.length);
  return { from: keys[first] as string, to: keys[first + random.pick([1, 6, 20, 48])] ?? all.to };
}

function format(changes: readonly Change[]): string {
  return `[${changes.map(({ key, value, revision }) => `${key}=${value}@${revision}`).join(" ")}]`;
}
