/** Runs the load in NestJS applications. Decorators are called as functions, because the build only erases types. */
import { type DynamicModule, Module, type Type } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Cron, Processor, QUORATE_CLUSTER, QuorateModule } from "@quorate/nestjs";
import type { Cluster, ConnectOptions } from "quorate";
import type { OnClose } from "../compare/job.ts";
import type { Workers } from "./workOperations.ts";

function application(quorate: DynamicModule, providers: Type[] = []) {
  class Application {}
  Module({ imports: [quorate], providers })(Application);
  return NestFactory.createApplicationContext(Application, { logger: ["fatal"] });
}

/** Returns the client that the module injects. */
export async function injectedCluster(connect: ConnectOptions): Promise<Cluster> {
  return (await application(QuorateModule.forRoot({ connect }))).get(QUORATE_CLUSTER);
}

export function decoratedWorkers(cluster: Cluster, onClose: OnClose): Workers {
  const start = async (providers: Type[]): Promise<void> => {
    const started = await application(QuorateModule.forRoot({ cluster }), providers);
    onClose(() => started.close());
  };
  return {
    process(name, concurrency, handler) {
      class Worker {
        process(message: { body: unknown }): void {
          handler(message);
        }
      }
      Processor(name, { concurrency })(Worker);
      return start([Worker]);
    },
    schedule: (names, cron, handler) =>
      start(
        names.map((name) => {
          class Service {
            run(): string {
              return handler();
            }
          }
          Cron(cron, { name })(Service.prototype, "run", {});
          return Service;
        }),
      ),
  };
}
