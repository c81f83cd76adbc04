/** Sends the commands and requests into which the etcd services translate leases. */
import type { ClientCluster } from "@quorate/client/internal";
import type { DeterministicRandom } from "../../environment/random.ts";
import type { LoggedCommand } from "../referenceStore.ts";
import type { Feature, FeatureContext, Timer } from "./feature.ts";

const aliases = [1n, 2n, 3n, 4n];
const keys = Array.from({ length: 10 }, (_, at) => `e/${at}`);
const ttlMs = 2_000;

export class EtcdLeases implements Feature<"etcdLeases"> {
  /** `timer` began with the grant, or when the latest confirmed keep-alive was sent. */
  readonly #leases = new Map<bigint, { readonly session: number; timer: Timer; hasExpired?: true }>();
  readonly #leaseOfKey = new Map<string, bigint>();
  readonly #context: FeatureContext;

  constructor(context: FeatureContext) {
    this.#context = context;
  }

  async grant({ raw }: ClientCluster, random: DeterministicRandom): Promise<void> {
    await raw.execute({ kind: "openAliasedSession", alias: random.pick(aliases), ttlMs });
  }

  async attach({ raw }: ClientCluster, random: DeterministicRandom): Promise<void> {
    const put = {
      kind: "put",
      format: "text",
      value: new Uint8Array(0),
      alias: random.pick(aliases),
    } as const;
    const onSuccess = random
      .shuffled(keys)
      .slice(0, random.between(1, 4))
      .map((key) => ({ ...put, key }));
    await raw.execute({ kind: "transaction", compares: [], onSuccess, onFailure: [] });
  }

  async keepAlive({ raw }: ClientCluster, random: DeterministicRandom): Promise<void> {
    const { isEarly, nowMs, assert } = this.#context;
    const lease = this.#leases.get(random.pick(aliases));
    if (lease === undefined) return;
    const timer = { sinceMs: nowMs(), forMs: ttlMs };
    const response = await raw.request({ kind: "keepAlive", session: lease.session });
    if (response.kind !== "keptAlive" || !response.alive) return;
    assert(
      !(lease.hasExpired && isEarly(timer)),
      `a keep-alive confirms the expired session ${lease.session}`,
    );
    if (timer.sinceMs > lease.timer.sinceMs) lease.timer = timer;
  }

  async revoke({ raw, sessions }: ClientCluster, random: DeterministicRandom): Promise<void> {
    const alias = random.pick(aliases);
    const lease = this.#leases.get(alias);
    if (lease !== undefined && random.happens(0.3)) await sessions.close(lease.session, { force: true });
    else await raw.execute({ kind: "closeAliasedSession", alias });
  }

  async publish({ raw }: ClientCluster, random: DeterministicRandom): Promise<void> {
    const node = random.pick(this.#context.cluster.hosts).name;
    await raw.execute({ kind: "publishEtcdUrl", node, url: random.pick(["", `http://${node}:2379`]) });
  }

  applied(logged: LoggedCommand): void {
    const { isEarly, nowMs, assert, store } = this.#context;
    const { command, result } = logged;
    this.#record(logged);
    for (const [alias, lease] of this.#leases) {
      const isRevoked =
        (command.kind === "closeAliasedSession" && command.alias === alias && result.kind === "done") ||
        (command.kind === "forceCloseSession" &&
          command.session === lease.session &&
          result.kind === "sessionClosed");
      if (!isRevoked && store.aliases.get(alias) === lease.session) continue;
      this.#leases.delete(alias);
      if (isRevoked) continue;
      lease.hasExpired = true;
      assert(
        !isEarly(lease.timer),
        `lease ${alias} expired ${nowMs() - lease.timer.sinceMs} ms after a renewal`,
      );
    }
    for (const [key, alias] of this.#leaseOfKey) {
      assert(store.pairs.has(key) === this.#leases.has(alias), `${key} does not end with its lease`);
      if (!this.#leases.has(alias)) this.#leaseOfKey.delete(key);
    }
  }

  finish(): Promise<void> {
    return this.#context.until(() => this.#leases.size === 0);
  }

  #record({ command, result }: LoggedCommand): void {
    const { nowMs, assert } = this.#context;
    if ("alias" in command && result.kind === "rejected") {
      assert(
        this.#leases.has(command.alias) === (result.reason === "aliasExists"),
        `${command.kind} is wrongly refused`,
      );
    }
    if (command.kind === "openAliasedSession" && result.kind === "sessionOpened") {
      assert(!this.#leases.has(command.alias), `lease ${command.alias} is granted twice`);
      this.#leases.set(command.alias, { session: result.session, timer: { sinceMs: nowMs(), forMs: ttlMs } });
    }
    if (command.kind !== "transaction" || result.kind !== "transacted") return;
    for (const op of command.onSuccess) {
      if (op.kind === "put" && op.alias) this.#leaseOfKey.set(op.key, op.alias);
    }
  }
}
