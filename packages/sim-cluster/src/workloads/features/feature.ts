import type { ErrorCode } from "@quorate/base";
import type { StoreState } from "@quorate/kv/machine";
import type { SimulatedClient } from "../../cluster/client.ts";
import type { SimulatedCluster } from "../../cluster/cluster.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import type { NodeClocks } from "../nodeClocks.ts";
import type { actionWeights, WorkloadName } from "../operation.ts";
import type { LoggedCommand } from "../referenceStore.ts";

export interface FeatureContext {
  readonly cluster: SimulatedCluster;
  readonly clocks: NodeClocks;
  /** The state after the latest command. See `ReferenceStore`. */
  readonly store: StoreState;
  /** The true time. */
  nowMs(): number;
  /** Reports a violation of the workload's invariant unless `holds` is true. */
  assert(holds: boolean, message: string): void;
  /** Returns true if `timer` cannot have ended yet. Returns false if a clock fault may have shortened it. */
  isEarly(timer: Timer): boolean;
  /** Creates a client in a new process. Without a token, the client has full access. */
  connect(token?: string): SimulatedClient;
  until(condition: () => boolean): Promise<void>;
}

/** A timer of the cluster that started at the true time `sinceMs` or later. */
export interface Timer {
  readonly sinceMs: number;
  readonly forMs: number;
}

export interface Oracle {
  /** The codes of the errors that the actions may meet, apart from those that faults cause. */
  readonly expectedErrors?: readonly ErrorCode[];
  /** Updates the workload's own model, and compares the result and the store with it. */
  applied(logged: LoggedCommand): void;
  /** Called when all faults are healed. Resolves when no work of the workload is left. */
  finish(client: SimulatedClient): Promise<void>;
}

export type Action = (client: SimulatedClient, random: DeterministicRandom) => Promise<unknown>;

/** The workload of one feature of the store: its oracle, and a method for each of its actions. */
export type Feature<Name extends WorkloadName> = Oracle & Record<keyof (typeof actionWeights)[Name], Action>;
