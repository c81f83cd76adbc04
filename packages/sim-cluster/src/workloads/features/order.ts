/** Numbers the writes of each client, and does not wait for one before it calls the next. */
import type { ClientCluster } from "@quorate/client/internal";
import type { DeterministicRandom } from "../../environment/random.ts";
import type { LoggedCommand } from "../referenceStore.ts";
import type { Feature, FeatureContext } from "./feature.ts";

const key = "o/latest";

export class Order implements Feature<"order"> {
  /** The client of each call. */
  readonly #callers: ClientCluster[] = [];
  /** The latest call of each client that has run. */
  readonly #latest = new Map<ClientCluster | undefined, number>();
  readonly #context: FeatureContext;

  constructor(context: FeatureContext) {
    this.#context = context;
  }

  /** Some calls give up while they are in flight. */
  async burst(client: ClientCluster, random: DeterministicRandom): Promise<void> {
    const put = () =>
      client.kv.put(key, this.#value(client, 4), { timeoutMs: random.pick([5, 100, 3_000, 3_000]) });
    await Promise.all(Array.from({ length: random.between(1, 3) }, put));
  }

  /** The condition fails, so that the value fills the links and the log, but not every snapshot. */
  async large(client: ClientCluster, random: DeterministicRandom): Promise<void> {
    const value = this.#value(client, random.pick([4_000, 16_000, 70_000]));
    const refused = client.kv.put(key, value, { ifRevision: 2 ** 52 }).catch((error) => {
      if (error.code !== "CONFLICT") throw error;
    });
    await Promise.all([refused, this.burst(client, random)]);
  }

  #value(client: ClientCluster, bytes: number): Buffer {
    const value = Buffer.alloc(bytes);
    value.writeUInt32BE(this.#callers.push(client) - 1);
    return value;
  }

  applied({ command, result }: LoggedCommand): void {
    if (command.kind !== "put" || command.key !== key || result.kind !== "put") return;
    const call = Buffer.from(command.value).readUInt32BE();
    const latest = this.#latest.get(this.#callers[call]) ?? -1;
    this.#context.assert(call > latest, `call ${call} took effect after call ${latest} of the same client`);
    this.#latest.set(this.#callers[call], call);
  }

  async finish(): Promise<void> {}
}
