/** Starts and controls the client processes, and records their operations. */
import { EventEmitter, once } from "node:events";
import { join } from "node:path";
import type { NodeAddress } from "../database.ts";
import type { ErrorEvent, ObservationEvent, OperationEvent } from "../history.ts";
import type { RunOptions } from "./options.ts";
import { retry, withTimeout } from "./recorder.ts";
import type { Child } from "./sandbox.ts";
import type { RunContext, TestCluster } from "./testCluster.ts";

/** The argument of a client process. */
export interface ClientConfig {
  readonly name: string;
  readonly options: RunOptions;
  readonly origin: string;
  readonly nodes: readonly NodeAddress[];
  readonly services: Readonly<Record<string, string>>;
  /** The numbers of the workers that this process runs for each workload. */
  readonly workers: readonly number[];
  /** The mean pause between two operations of a worker. */
  readonly intervalMs: number;
}

/** A client responds to each command with `done`. */
export type ClientCommand =
  | { readonly kind: "setup" | "open" | "final" }
  | { readonly kind: "run"; readonly workloads: readonly string[] };

type WorkerOperation = Omit<OperationEvent, "process"> & { readonly worker: number };

export type ClientMessage =
  | WorkerOperation
  | ObservationEvent
  | ErrorEvent
  | {
      readonly kind: "holding";
      readonly workload: string;
      readonly worker: number;
      readonly holding: boolean;
    }
  | { readonly kind: "done" };

export interface Client {
  readonly name: string;
  readonly child: Child;
  /** The worker that holds a lease, by workload. */
  readonly leases: Map<string, number>;
}

const clientProcesses = 3;

export class Clients {
  /** The address of each workload's shared resource. */
  readonly services: Record<string, string> = {};
  readonly #run: RunContext;
  readonly #cluster: TestCluster;
  readonly #clients = new Set<Client>();
  /** Emits a client's name when it has finished a command, and a workload's name when its lease is acquired. */
  readonly #events = new EventEmitter();
  /** The Jepsen process number and the operation in flight, by worker. */
  readonly #processes = new Map<string, number>();
  readonly #inFlight = new Map<string, WorkerOperation>();
  /** The invocation time of the latest successful operation, by workload. */
  readonly #lastSuccess = new Map<string, number>();
  #nextProcess = 0;
  #nextClient = 0;

  constructor(run: RunContext, cluster: TestCluster) {
    this.#run = run;
    this.#cluster = cluster;
  }

  /** Starts the processes and sets up the workloads. No operations run yet. */
  async start(): Promise<void> {
    const [first] = Array.from({ length: clientProcesses }, () => this.#spawn());
    await this.#send(first as Client, { kind: "setup" });
    await this.#broadcast({ kind: "open" });
  }

  /** Runs only these workloads. Resolves when all other workloads have no operation in flight. */
  run(workloads: readonly string[]): Promise<void> {
    return this.#broadcast({ kind: "run", workloads });
  }

  finalReads(): Promise<void> {
    return this.#broadcast({ kind: "final" });
  }

  /** Starts a process in place of one that was killed. */
  async add(): Promise<void> {
    const client = this.#spawn();
    await this.#send(client, { kind: "open" });
    await this.#send(client, { kind: "run", workloads: this.#run.options.workload });
  }

  /** Returns the next client that acquires the workload's lease, or undefined after the timeout. */
  nextHolder(workload: string, timeoutMs: number): Promise<Client | undefined> {
    return once(this.#events, workload, { signal: AbortSignal.timeout(timeoutMs) }).then(
      ([client]) => client as Client,
      () => undefined,
    );
  }

  /** Waits until a new operation of every workload has succeeded. Rejects after the recovery bound. */
  progress(): Promise<void> {
    const { options, recorder } = this.#run;
    const since = recorder.now();
    return retry("operations to succeed", options.recoveryBound * 1_000, () => {
      const stalled = options.workload.filter((name) => (this.#lastSuccess.get(name) ?? 0) < since);
      if (stalled.length > 0) throw new Error(`no progress in ${stalled.join(", ")}.`);
    });
  }

  #spawn(): Client {
    const { options, recorder, sandbox, root } = this.#run;
    const index = this.#nextClient++;
    const name = `c${index + 1}`;
    const length = Math.ceil(3 / options.workload.length);
    const config: ClientConfig = {
      name,
      options,
      origin: String(recorder.origin),
      nodes: this.#cluster.addresses,
      services: this.services,
      workers: Array.from({ length }, (_, worker) => index * length + worker),
      intervalMs: (1_000 * clientProcesses * length * options.workload.length) / options.rate,
    };
    const script = join(root, "jepsen-lite/dist/runner/clientProcess.js");
    const child = sandbox.start(name, [process.execPath, script, JSON.stringify(config)], {}, true);
    const client: Client = { name, child, leases: new Map() };
    this.#clients.add(client);
    child.process.on("message", (message) => this.#receive(client, message as ClientMessage));
    child.process.once("close", () => {
      this.#clients.delete(client);
      for (const operation of this.#inFlight.values()) {
        if (operation.client !== name) continue;
        this.#recordOperation({ ...operation, time: recorder.now(), type: "info", error: "CLIENT_EXITED" });
      }
    });
    return client;
  }

  #receive(client: Client, message: ClientMessage): void {
    if (message.kind === "done") this.#events.emit(client.name);
    else if (message.kind === "operation") this.#recordOperation(message);
    else if (message.kind !== "holding") this.#run.recorder.record(message);
    else if (message.holding) {
      client.leases.set(message.workload, message.worker);
      this.#events.emit(message.workload, client);
    } else if (client.leases.get(message.workload) === message.worker) client.leases.delete(message.workload);
  }

  #recordOperation(operation: WorkerOperation): void {
    const { worker, ...event } = operation;
    const key = `${event.workload} ${worker}`;
    const process = this.#processes.get(key) ?? this.#nextProcess++;
    if (event.type === "info") this.#processes.delete(key);
    else this.#processes.set(key, process);
    const needsQuorum = this.#run.database.workloads[event.workload]?.required.includes(event.f);
    if (event.type === "ok" && needsQuorum) {
      this.#lastSuccess.set(event.workload, this.#inFlight.get(key)?.time ?? 0);
    }
    if (event.type === "invoke") this.#inFlight.set(key, operation);
    else this.#inFlight.delete(key);
    this.#run.recorder.record({ ...event, process });
  }

  async #broadcast(command: ClientCommand): Promise<void> {
    await Promise.all([...this.#clients].map((client) => this.#send(client, command)));
  }

  async #send({ name, child }: Client, command: ClientCommand): Promise<void> {
    child.process.send(command);
    const response = Promise.race([once(this.#events, name), child.exited]);
    await withTimeout(
      `${name} to finish "${command.kind}"`,
      this.#run.options.recoveryBound * 2_000,
      response,
    );
    if (!child.running) throw new Error(`Client ${name} exited during "${command.kind}".`);
  }
}
