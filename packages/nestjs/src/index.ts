/**
 * Run the cron jobs, queue workers and leader-only work of a NestJS application across its replicas.
 *
 * **Stability: Stable.**
 *
 * @module
 */

export {
  Cron,
  type CronOptions,
  InjectCluster,
  InjectQueue,
  LeaderOnly,
  type LeaderOnlyOptions,
  Processor,
  type ProcessorOptions,
} from "./decorators.ts";
export { QuorateHealthIndicator, type QuorateHealthResult } from "./health.ts";
export { QuorateModule } from "./module.ts";
export {
  getQueueToken,
  QUORATE_CLUSTER,
  QUORATE_OPTIONS,
  type QuorateModuleAsyncOptions,
  type QuorateModuleOptions,
  type QuorateOptionsFactory,
  type RegisterQueueOptions,
} from "./options.ts";
export { ScheduleRegistry } from "./workers.ts";
