/** The options of the module, and its injection tokens. */
import type { ConfigurableModuleAsyncOptions } from "@nestjs/common";
import { type Cluster, type connect, type join, type QueueOptions, QuorateError } from "quorate";

/** The token of the `Cluster`. */
export const QUORATE_CLUSTER = "QUORATE_CLUSTER";

/** The token of the `QuorateModuleOptions`. A test can override it to run the application on another cluster. */
export const QUORATE_OPTIONS = "QUORATE_OPTIONS";

/** Returns the token of a queue that `QuorateModule.registerQueue()` provides. */
export function getQueueToken(name: string): string {
  return `QUORATE_QUEUE:${name}`;
}

/** Set exactly one of `connect`, `join` and `cluster`. */
export interface QuorateModuleOptions {
  /** Connects to a running cluster. The default `logger` writes to Nest's `Logger`. */
  readonly connect?: Parameters<typeof connect>[0] | undefined;
  /** Runs a node in this process. The default `logger` writes to Nest's `Logger`. */
  readonly join?: Parameters<typeof join>[0] | undefined;
  /** Uses an existing client, such as one of a virtual cluster. The module does not close it. */
  readonly cluster?: Cluster | undefined;
  /** If false, this replica runs no decorated work. It can still send messages and trigger jobs. Default: true. */
  readonly workers?: boolean | undefined;
  /**
   * How long running work may continue at shutdown, up to a day. The module then aborts the work's signals, and waits
   * at most 2 s more. Default: 5,000.
   */
  readonly shutdownTimeoutMs?: number | undefined;
}

/** The provider that `useClass` or `useExisting` names. */
export interface QuorateOptionsFactory {
  createQuorateOptions(): QuorateModuleOptions | Promise<QuorateModuleOptions>;
}

/** Set one of `useFactory` (with `inject`), `useClass` and `useExisting`. `imports` lists the modules they need. */
export interface QuorateModuleAsyncOptions
  extends ConfigurableModuleAsyncOptions<QuorateModuleOptions, "createQuorateOptions"> {}

/** The options apply to the injected queue and to the `@Processor()` of the same name. */
export interface RegisterQueueOptions extends QueueOptions {
  readonly name: string;
}

const maxShutdownTimeoutMs = 86_400_000;

/** Checks only the module's own options. `connect()` and `join()` check theirs. */
export function checkModuleOptions(options: QuorateModuleOptions | undefined): void {
  const { connect, join, cluster, workers = true, shutdownTimeoutMs = 0, ...others } = options ?? {};
  if ([connect, join, cluster].filter((source) => source !== undefined).length !== 1) {
    throw misuse("QuorateModule needs exactly one of the options connect, join and cluster.");
  }
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) {
    throw misuse(
      `QuorateModule has no option "${unknown}". Put the options of a client inside connect or join.`,
    );
  }
  if (cluster !== undefined && typeof cluster?.schedule !== "function") {
    throw misuse("The option cluster must be the result of connect(), or the awaited result of join().");
  }
  if (typeof workers !== "boolean") {
    throw misuse(`The option workers must be true or false, but has type ${typeof workers}.`);
  }
  if (
    !Number.isInteger(shutdownTimeoutMs) ||
    shutdownTimeoutMs < 0 ||
    shutdownTimeoutMs > maxShutdownTimeoutMs
  ) {
    throw misuse(`The option shutdownTimeoutMs must be an integer from 0 to ${maxShutdownTimeoutMs}.`);
  }
}

export function misuse(message: string): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", message);
}
