import { Inject } from "@nestjs/common";
import type { ElectionOptions, LeadOptions, ProcessOptions, ScheduleOptions } from "quorate";
import { getQueueToken, misuse, QUORATE_CLUSTER } from "./options.ts";

/** The options of `cluster.schedule()`. Without `onError`, failures go to Nest's `Logger`. */
export interface CronOptions extends Omit<ScheduleOptions, "signal"> {
  /**
   * Identifies the job in the cluster. It has no default, because a name that follows the class would change with a
   * refactoring or a minifier, and a rolling deploy would then run the job under both names.
   */
  readonly name: string;
  /** If true, this replica does not run the job. Default: false. */
  readonly disabled?: boolean;
}

/** The options of `queue.process()`. Without `onError`, failures go to Nest's `Logger`. */
export interface ProcessorOptions extends Omit<ProcessOptions, "signal"> {}

/** The options of `cluster.election()`, and those of `lead()` that bound the work. */
export interface LeaderOnlyOptions
  extends ElectionOptions,
    Pick<LeadOptions, "maxAttempts" | "exitOnLossMs"> {
  /** Receives the error of each failed attempt, and whatever blocks the campaign. Default: use Nest's `Logger`. */
  readonly onError?: LeadOptions["onError"];
}

export type Declaration = { readonly name: string; readonly method: string | symbol } & (
  | { readonly kind: "Cron"; readonly cron: string; readonly options: Omit<CronOptions, "name"> }
  | { readonly kind: "Processor"; readonly options: ProcessorOptions }
  | { readonly kind: "LeaderOnly"; readonly options: LeaderOnlyOptions }
);

/** Declarations belong to the prototype, so they survive another decorator that replaces the method. */
const declarationsKey = "quorate:declarations";

/**
 * Calls the method with a `ScheduleRun` on one replica for each occurrence of the `cron` expression. See
 * `cluster.schedule()`. The application fails to start if the name is missing or taken, or if an option is invalid.
 */
export function Cron(cron: string, options: CronOptions): MethodDecorator {
  const { name, ...rest } = { ...options };
  return (target, method) => declare(target, { kind: "Cron", name, method, cron, options: rest });
}

/**
 * Makes the class a worker of the queue `name`. Every replica calls the class's `process` method with a `QueueMessage`
 * for each message that it receives. See `queue.process()`. The application fails to start if the queue has another
 * processor, or if an option is invalid.
 */
export function Processor(
  name: string,
  options: ProcessorOptions = {},
): (target: abstract new (...args: never) => { process(message: never): unknown }) => void {
  return (target) => declare(target?.prototype, { kind: "Processor", name, method: "process", options });
}

/**
 * Calls the method with a `Lease` and its `signal` each time this replica wins the election `name`. The method must
 * run until the signal aborts, which happens on a lost lease, a handover request and shutdown.
 *
 * If the method returns earlier, the replica resigns, reports an error and no longer campaigns. If it throws or
 * releases the lease, the replica campaigns again, as with `election.lead()`. The application fails to start if the
 * name is taken or an option is invalid.
 */
export function LeaderOnly(name: string, options: LeaderOnlyOptions = {}): MethodDecorator {
  return (target, method) => declare(target, { kind: "LeaderOnly", name, method, options });
}

/** Injects the `Cluster`. */
export function InjectCluster(): PropertyDecorator & ParameterDecorator {
  return Inject(QUORATE_CLUSTER);
}

/** Injects a `Queue`. The module must import `QuorateModule.registerQueue({ name })`. */
export function InjectQueue(name: string): PropertyDecorator & ParameterDecorator {
  return Inject(getQueueToken(name));
}

function declare(prototype: unknown, declaration: Declaration): void {
  if (typeof prototype !== "object" || prototype === null) {
    const place = declaration.kind === "Processor" ? "a class" : "a method that is not static";
    throw misuse(`@${declaration.kind}() must decorate ${place}, with experimentalDecorators enabled.`);
  }
  Reflect.defineMetadata(declarationsKey, [...ownDeclarations(prototype), declaration], prototype);
}

function ownDeclarations(prototype: object): readonly Declaration[] {
  return Reflect.getOwnMetadata(declarationsKey, prototype) ?? [];
}

/** Includes inherited declarations, unless a subclass decorates the same method again. */
export function declarationsOf(instance: object): readonly Declaration[] {
  const prototype: object | null = Object.getPrototypeOf(instance);
  if (prototype === null) return [];
  const own = ownDeclarations(prototype);
  const inherited = declarationsOf(prototype).filter(
    ({ method }) => !own.some((each) => each.method === method),
  );
  return [...own, ...inherited];
}
