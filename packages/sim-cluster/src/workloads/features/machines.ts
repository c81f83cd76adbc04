/** Runs an application-defined machine. Some nodes lack its code, as during a deploy, and depend on its images. */

import { errorText, silentLogger } from "@quorate/base";
import type { MachineDefinition } from "@quorate/client";
import { createMachineHost } from "@quorate/kv";
import { viewOf, writeContent } from "@quorate/kv/machine";
import { loadMachines } from "@quorate/node/internal";
import { decodeUtf8 } from "@quorate/protocol";
import type { SimulatedClient } from "../../cluster/client.ts";
import { hashNumber } from "../../environment/hash.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import type { LoggedCommand } from "../referenceStore.ts";
import type { Feature, FeatureContext } from "./feature.ts";

const rejection = "The command is rejected.";
const isRejected = (command: number): boolean => command % 5 === 0;

/** The state is a hash of all commands, so it shows any command that is lost, repeated or out of order. */
const chain: MachineDefinition<{ hash: number }, number, number, { hash(state: { hash: number }): number }> =
  {
    name: "chain",
    // The limit is in real time, and must not make a run depend on the load of the computer.
    timeoutMs: 60_000,
    initial: () => ({ hash: 0 }),
    apply(state, command) {
      state.hash = hashNumber(state.hash, command);
      if (isRejected(command)) throw new Error(rejection);
      return state.hash;
    },
    queries: { hash: ({ hash }) => hash },
  };

export class Machines implements Feature<"machines"> {
  readonly expectedErrors = ["UPGRADE_PENDING"] as const;
  /** The state before the first command, and after each command. */
  readonly #hashes = [0];
  readonly #results = new Map<number, number>();
  readonly #context: FeatureContext;
  #lastCommand = 0;

  constructor(context: FeatureContext) {
    this.#context = context;
    for (const [at, host] of context.cluster.hosts.entries()) host.machines = at === 2 ? [] : [chain];
  }

  async propose(client: SimulatedClient): Promise<void> {
    const { store } = this.#context;
    // Before version 2, a rejected command would leave its changes.
    do this.#lastCommand += 1;
    while (store.version < 2 && isRejected(this.#lastCommand));
    const command = this.#lastCommand;
    const result = await client
      .machine(chain)
      .propose(command)
      .catch((error: unknown) => {
        if (!errorText(error).includes(rejection)) throw error;
      });
    const expected = this.#results.get(command);
    this.#context.assert(result === expected, `command ${command} returns ${result} instead of ${expected}`);
  }

  async query(client: SimulatedClient): Promise<void> {
    const floor = this.#hashes.length - 1;
    const hash = await client.machine(chain).query("hash");
    this.#context.assert(
      this.#hashes.includes(hash, floor),
      `a query returns the stale or unknown state ${hash}`,
    );
  }

  /** Chooses the one node that lacks the code when it next starts. */
  async deploy(_client: SimulatedClient, random: DeterministicRandom): Promise<void> {
    const { hosts } = this.#context.cluster;
    const outdated = random.pick(hosts);
    for (const host of hosts) host.machines = host === outdated ? [] : [chain];
  }

  applied({ command, result }: LoggedCommand): void {
    if (command.kind !== "machineCommand" || result.kind !== "machineResult") return;
    const number = Number(decodeUtf8(command.data));
    this.#context.assert(!this.#results.has(number), `command ${number} is applied twice`);
    if (isRejected(number)) return;
    const hash = hashNumber(this.#hashes.at(-1) as number, number);
    this.#hashes.push(hash);
    this.#results.set(number, hash);
  }

  /** Every node must arrive at the right state from what it would write to a snapshot, even if it lacks the code. */
  async finish({ processClock: clock }: SimulatedClient): Promise<void> {
    const { cluster, assert, store } = this.#context;
    const code = await loadMachines([chain], silentLogger, clock);
    for (const { name, running } of cluster.hosts) {
      const own = running?.store?.host.store;
      if (!own || own.machines.get(chain.name)?.offset !== store.machines.get(chain.name)?.offset) continue;
      const copy = createMachineHost(own.supportedVersion, code);
      const restoration = copy.machine.restore();
      for (const chunk of writeContent(viewOf(own))) restoration.add(chunk);
      restoration.finish();
      const result = copy.runs.get(chain.name)?.query(0, "hash", [new Uint8Array(0)])?.[0];
      const hash = result?.kind === "machineResult" && Number(decodeUtf8(result.data));
      assert(
        hash === this.#hashes.at(-1),
        `the image and the commands on ${name} do not give the current state`,
      );
    }
  }
}
