/**
 * Assigns watches to hubs. A hub delivers one revision after another, so a user with many watches would delay all other
 * watches of its hub. Only the first few watches of each user therefore share a hub. The rest get a hub of their own,
 * whose work counts towards that user's processor time.
 */
import type { Steps } from "@quorate/base";
import type { ResponseBody } from "@quorate/protocol";
import type { Account } from "../access/accounts.ts";
import { type ServedWatch, WatchHub, type WatchHubPorts } from "./hub.ts";

/** Each hub adds work to every revision, so a user with at most this many watches does not get one. */
const maxSharedWatches = 32;

export class WatchHubs {
  readonly #ports: WatchHubPorts;
  readonly #shared: WatchHub;
  readonly #owned: Map<Account, WatchHub> = new Map();

  constructor(ports: WatchHubPorts) {
    this.#ports = ports;
    this.#shared = new WatchHub(ports);
  }

  get size(): number {
    return this.#all().reduce((sum, hub) => sum + hub.size, 0);
  }

  /** The live watches of the account have received everything up to this revision. */
  deliveredRevision(account: Account): number {
    const owned = this.#owned.get(account) ?? this.#shared;
    return Math.min(this.#shared.deliveredRevision, owned.deliveredRevision);
  }

  /** Starts the watch, and sets `watch.hub`. */
  begin(watch: ServedWatch): void {
    const { account } = watch;
    watch.hub = this.#shared;
    if (account.user !== undefined && account.held.watches > maxSharedWatches) {
      watch.hub = this.#owned.get(account) ?? new WatchHub(this.#ports, account);
      this.#owned.set(account, watch.hub);
    }
    watch.hub.begin(watch);
  }

  applied(): void {
    const newest = {};
    this.#shared.applied(newest);
    for (const [account, hub] of this.#owned) {
      if (hub.size === 0) this.#owned.delete(account);
      else hub.applied(newest);
    }
  }

  replaced(): void {
    for (const hub of this.#all()) hub.replaced();
  }

  *endSlow(): Steps {
    for (const hub of this.#all()) yield* hub.endSlow();
  }

  *endAll(body: ResponseBody): Steps {
    for (const hub of this.#all()) yield* hub.endAll(body);
  }

  stop(): void {
    for (const hub of this.#all()) hub.stop();
  }

  #all(): WatchHub[] {
    return [this.#shared, ...this.#owned.values()];
  }
}
