/** Runs scenarios. Servers and load generators start on first use, and keep running until the setup changes. */
import { spawnSync } from "node:child_process";
import { shareOfOneCore } from "../cpuTime.ts";
import { Peer, type PeerSpec } from "./peers.ts";
import type { Result, Results } from "./results.ts";
import type { Scenario } from "./scenarios.ts";
import { Servers, type Setup } from "./servers.ts";
import { fixedWarmUpSeconds, isLevel, maxWarmUpSeconds, sliceSeconds } from "./warmUp.ts";

const messageOf = (error: unknown): string => (error as Error).message.replace(/\s+/g, " ").slice(0, 500);

type Step = (name: string, work: (peer: Peer) => Promise<void>) => Promise<void>;

export class Runner {
  readonly #specs: Record<string, PeerSpec>;
  readonly #runs: number;
  readonly #seconds: number;
  readonly #warmUpFactor: number;
  readonly #versions = new Map<string, string>();
  readonly #peers = new Map<string, Peer>();
  #setup = "";

  constructor(specs: Record<string, PeerSpec>, runs: number, seconds: number, warmUpFactor: number) {
    this.#specs = specs;
    this.#runs = runs;
    this.#seconds = seconds;
    this.#warmUpFactor = warmUpFactor;
  }

  /** Fills in `result`. If a peer fails, its samples are discarded and the next scenario starts new servers for it. */
  async run(scenario: Scenario, result: Result, earlier: Results): Promise<void> {
    if (scenario.setup.name !== this.#setup) await this.stop();
    this.#setup = scenario.setup.name;
    const names = scenario.peers.filter((name) => this.#isAvailable(name, scenario, result, earlier));
    const step: Step = async (name, work) => {
      if (name in result.problems) return;
      try {
        await work(await this.#peer(name, scenario.setup));
      } catch (error) {
        result.problems[name] = `failed: ${messageOf(error)}`;
        delete result.samples[name];
        process.exitCode = 1;
        await this.stop(this.#peers.get(name)?.servers);
      }
    };
    for (const name of Object.keys(this.#specs).filter((each) => names.includes(each))) {
      await step(name, async ({ servers }) => void (await servers.findLeader()));
    }
    await warmUp(scenario, names, step, result, earlier, this.#warmUpFactor);
    for (const name of names) await step(name, settle);
    const runs = scenario.series ? 1 : Math.min(this.#runs, scenario.maxRuns ?? Infinity);
    for (let run = 0; run < runs; run += 1) {
      for (const name of run % 2 === 0 ? names : names.toReversed()) {
        await step(name, async (peer) => {
          for (let taken = 0; taken < (scenario.series ?? 1); taken += 1) {
            const sample = await scenario.measure(peer, scenario.seconds ?? this.#seconds, earlier);
            if (sample.value === Infinity) result.problems[name] = "never: it did not finish in time.";
            else result.samples[name] = [...(result.samples[name] ?? []), sample];
            process.stderr.write(".");
          }
          await settle(peer);
        });
      }
    }
    for (const name of names) await step(name, (peer) => peer.disconnect());
  }

  /** Stops the given servers and their load generators. Default: all. */
  async stop(servers?: Servers): Promise<void> {
    for (const [name, peer] of this.#peers) {
      if (servers !== undefined && peer.servers !== servers) continue;
      this.#peers.delete(name);
      await Promise.all([peer.stop(), peer.servers.stop()]);
    }
  }

  #isAvailable(name: string, scenario: Scenario, result: Result, earlier: Results): boolean {
    const spec = this.#specs[name];
    if (spec === undefined) return false;
    let reason = scenario.skip?.(earlier);
    if (scenario.setup.slow && spawnSync("strace", ["-V"]).error) reason = "strace is not installed.";
    try {
      if (!this.#versions.has(name)) this.#versions.set(name, spec.prepare());
      result.conditions.push(`${name}: ${this.#versions.get(name)}`);
    } catch (error) {
      const { code, path } = error as NodeJS.ErrnoException;
      reason = code === "ENOENT" ? `${path} is not installed.` : messageOf(error);
    }
    if (reason !== undefined) result.problems[name] = `skipped: ${reason}`;
    return reason === undefined;
  }

  async #peer(name: string, setup: Setup): Promise<Peer> {
    let peer = this.#peers.get(name);
    if (peer === undefined) {
      process.stderr.write(`(starting ${name}) `);
      const spec = this.#specs[name] as PeerSpec;
      const shared = [...this.#peers.values()].find(
        (other) =>
          other.spec.server === spec.server &&
          other.spec.checkout === spec.checkout &&
          other.spec.isControl === spec.isControl &&
          other.spec.join === spec.join &&
          other.spec.variant === spec.variant &&
          other.spec.keys === spec.keys,
      );
      peer = new Peer(
        spec,
        shared?.servers ?? new Servers(spec.server, spec.checkout, setup, spec.join, spec.variant),
      );
      this.#peers.set(name, peer);
      if (shared === undefined) await peer.servers.start();
    }
    await peer.preload(peer.spec.keys ?? setup.keys);
    return peer;
  }
}

/** Runs the load in turns, until the rate of each peer is level or its time is over. */
async function warmUp(
  { callers, feature, measure }: Scenario,
  names: readonly string[],
  step: Step,
  result: Result,
  earlier: Results,
  factor: number,
): Promise<void> {
  if (callers === undefined) return;
  const rates = new Map(names.map((name): [string, number[]] => [name, []]));
  const limits = new Map<string, number>();
  const isPending = (name: string): boolean => !(name in result.warmUpSeconds || name in result.problems);
  for (let turn = 1; names.some(isPending); turn += 1) {
    for (const [name, own] of rates) {
      // A warm peer still takes some turns, because a peer that idles becomes slow again.
      if (!isPending(name) && (feature || turn % 5 !== 0)) continue;
      await step(name, async (peer) => {
        const limit =
          limits.get(name) ?? factor * (feature ? fixedWarmUpSeconds(peer, feature) : maxWarmUpSeconds);
        limits.set(name, limit);
        const slice = Math.min(sliceSeconds, limit);
        own.push(Number((await measure(peer, slice, earlier)).perSecond));
        const seconds = own.length * slice;
        if (seconds >= limit || (!feature && isLevel(own, callers))) result.warmUpSeconds[name] ??= seconds;
      });
    }
  }
}

/** Waits up to 2 s for snapshots and compactions, which would slow down the next peer. */
async function settle({ servers }: Peer): Promise<void> {
  for (let check = 0; check < 40; check += 1) if ((await shareOfOneCore(servers.pids, 0.05)) < 30) return;
}
