/** The methods that an isolated node and its host (the application) offer each other. */

import type { Hello, Logger, Refusal } from "@quorate/base";
import type { ClusterMetrics, ClusterOptions } from "@quorate/client/internal";
import type { JobState } from "@quorate/protocol";
import type { DepartureOptions } from "../lifecycle.ts";
import type { JoinSettings } from "../options.ts";
import type { WordedStatus } from "../status/observable.ts";
import type { Encoded } from "./link.ts";

export interface Started {
  readonly id: string;
  readonly address: string;
  readonly etcdUrl: string | undefined;
  readonly client: ClusterOptions;
}

export type NodeMethods = {
  start(options: Omit<JoinSettings, "logger">): Promise<Started>;
  /** Accepts a connection from the host's client. The connection uses channel `id` of the link. */
  accept(id: number, hello: Hello): { readonly kind: "accept"; readonly hello: Hello } | Refusal;
  /** Reports the metrics of the host's client, so that the node can include them in `/metrics`. */
  metrics(metrics: ClusterMetrics): void;
  setJobState(state: JobState): void;
  close(departure: DepartureOptions): Promise<void>;
};

export type HostMethods = {
  log(level: keyof Logger, fields: readonly (readonly [string, Encoded])[], message: string): void;
  status(status: WordedStatus): void;
  /** See `NodePorts.stopClient`. */
  stopClient(reason: string, hasFailed: boolean): Promise<void>;
  /** Reports that `node.closed` has settled. The host then ends the thread or process. */
  stopped(error?: Encoded): void;
};
