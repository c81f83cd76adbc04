import { ConfigurableModuleBuilder, type DynamicModule } from "@nestjs/common";
import { ModulesContainer } from "@nestjs/core";
import { type Cluster, connect, join, type NodeCluster } from "quorate";
import { registeredQueues } from "./discovery.ts";
import { QuorateHealthIndicator } from "./health.ts";
import { clusterLogger, logFailure } from "./logging.ts";
import {
  checkModuleOptions,
  getQueueToken,
  misuse,
  QUORATE_CLUSTER,
  QUORATE_OPTIONS,
  type QuorateModuleAsyncOptions,
  type QuorateModuleOptions,
  type RegisterQueueOptions,
} from "./options.ts";
import { ScheduleRegistry, Workers } from "./workers.ts";

const { ConfigurableModuleClass } = new ConfigurableModuleBuilder<QuorateModuleOptions>({
  optionsInjectionToken: QUORATE_OPTIONS,
})
  .setFactoryMethodName("createQuorateOptions")
  .build();

/** The work has a module of its own, because its hooks and those of the cluster run at opposite ends. */
class QuorateWorkModule {}

/** Provides the cluster to the whole application, and runs the work that the decorators declare. */
// biome-ignore lint/complexity/noStaticOnlyClass: Nest identifies a module by its class.
export class QuorateModule {
  /**
   * Import this once, in the root module. The application fails to start with `INVALID_ARGUMENT` if the module is
   * imported twice, or if an option or a decorator is invalid. It also fails with the errors of `join()`.
   */
  static forRoot(options: QuorateModuleOptions): DynamicModule {
    return QuorateModule.forRootAsync({ useFactory: () => options });
  }

  /** Like `forRoot()`, but takes the options from other providers, such as a `ConfigService`. */
  static forRootAsync(options: QuorateModuleAsyncOptions): DynamicModule {
    if ((options?.useFactory ?? options?.useClass ?? options?.useExisting) === undefined) {
      throw misuse("QuorateModule.forRootAsync() needs useFactory, useClass or useExisting.");
    }
    const { imports = [], providers = [] } = ConfigurableModuleClass.registerAsync(options);
    const inject = [QUORATE_CLUSTER, QUORATE_OPTIONS, ModulesContainer];
    const work: DynamicModule = {
      module: QuorateWorkModule,
      providers: [{ provide: ScheduleRegistry, inject, useFactory: createWorkers }],
      exports: [ScheduleRegistry],
    };
    return {
      module: QuorateModule,
      global: true,
      imports: [...imports, work],
      providers: [
        ...providers,
        { provide: QUORATE_CLUSTER, inject: [QUORATE_OPTIONS, ModulesContainer], useFactory: openCluster },
        { provide: "QUORATE_SHUTDOWN", inject, useFactory: shutdownHook },
        {
          provide: QuorateHealthIndicator,
          inject: [QUORATE_CLUSTER],
          useFactory: (cluster: Cluster) => new QuorateHealthIndicator(cluster),
        },
      ],
      exports: [QUORATE_CLUSTER, QUORATE_OPTIONS, QuorateHealthIndicator, QuorateWorkModule],
    };
  }

  /**
   * Provides queues for `@InjectQueue()` to the importing module. Several modules may register one queue, but the
   * application fails to start with `INVALID_ARGUMENT` if their options differ.
   */
  static registerQueue(...queues: readonly RegisterQueueOptions[]): DynamicModule {
    const providers = queues.map((queue) => {
      const { name, ...options } = { ...queue };
      if (typeof name !== "string") {
        throw misuse("QuorateModule.registerQueue() needs { name } for each queue.");
      }
      const useFactory = async (cluster: Cluster, root: QuorateModuleOptions): Promise<unknown> => {
        try {
          return cluster.queue(name, options);
        } catch (error) {
          await shutdownHook(cluster, root).onApplicationShutdown();
          throw error;
        }
      };
      return { provide: getQueueToken(name), inject: [QUORATE_CLUSTER, QUORATE_OPTIONS], useFactory };
    });
    return {
      module: QuorateModule,
      providers: [...providers, { provide: registeredQueues, useValue: queues }],
      exports: providers,
    };
  }
}

function openCluster(options: QuorateModuleOptions, modules: ModulesContainer): Cluster | Promise<Cluster> {
  if ([...modules.values()].filter((module) => module.hasProvider(QUORATE_CLUSTER)).length > 1) {
    throw misuse("QuorateModule.forRoot() is imported more than once. Import it only in the root module.");
  }
  checkModuleOptions(options);
  if (options.connect !== undefined) return connect({ logger: clusterLogger, ...options.connect });
  if (options.join !== undefined) return join({ logger: clusterLogger, ...options.join });
  return options.cluster as Cluster;
}

function shutdownHook(cluster: Cluster, options: QuorateModuleOptions): { onApplicationShutdown(): unknown } {
  const { shutdownTimeoutMs: timeoutMs } = options;
  const close = (): Promise<void> => cluster.close(timeoutMs === undefined ? {} : { timeoutMs });
  return { onApplicationShutdown: () => (options.cluster === undefined ? close() : undefined) };
}

/**
 * Nest starts modules by decreasing distance from the root, and stops them in reverse. By default, it would destroy
 * the application's providers before it stops the work that uses them. These distances make the work start last and
 * stop first, and make the cluster outlast even the global modules.
 */
function createWorkers(cluster: Cluster, options: QuorateModuleOptions, modules: ModulesContainer): Workers {
  for (const module of modules.values()) {
    if (module.metatype === QuorateWorkModule) module.distance = -1;
    if (module.hasProvider(QUORATE_CLUSTER)) module.distance = Infinity;
  }
  (cluster as Partial<NodeCluster>).node?.closed.catch((error: unknown) =>
    logFailure("This replica runs no work and cannot use the cluster until it is restarted", error),
  );
  return new Workers(cluster, options, modules);
}
