import { Controller, Inject, Injectable, type ModuleMetadata, Scope } from "@nestjs/common";
import { deferred } from "@quorate/base";
import {
  Cron,
  InjectCluster,
  LeaderOnly,
  Processor,
  QUORATE_CLUSTER,
  QuorateHealthIndicator,
  QuorateModule,
  type QuorateModuleOptions,
  ScheduleRegistry,
} from "@quorate/nestjs";
import { type Cluster, join, QuorateError, type ScheduleRun } from "quorate";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { moduleOf, start } from "./application.ts";

const options = { join: { id: "test" } };
const root = () => QuorateModule.forRoot(options);

class Reports {
  @Cron("@yearly", { name: "report" })
  send(): string {
    return "sent";
  }
}

async function resultOf(metadata: ModuleMetadata): Promise<unknown> {
  const app = await start({ imports: [root()], ...metadata });
  onTestFinished(() => app.close());
  return (await app.get(ScheduleRegistry).get("report").trigger({ wait: true })).result;
}

describe("the configuration", () => {
  class Settings {
    createQuorateOptions = async (): Promise<QuorateModuleOptions> => options;
  }
  const imports = [moduleOf({ providers: [Settings], exports: [Settings] })];

  it.each([
    [
      "useFactory",
      { imports, inject: [Settings], useFactory: (from: Settings) => from.createQuorateOptions() },
    ],
    ["useClass", { useClass: Settings }],
    ["useExisting", { imports, useExisting: Settings }],
  ])("can come from %s", async (_, given) => {
    expect(await resultOf({ imports: [QuorateModule.forRootAsync(given)], providers: [Reports] })).toBe(
      "sent",
    );
  });

  it("leaves a given cluster open, and stops its own work", async () => {
    await using cluster = await join({ id: "test" });
    const app = await start({ imports: [QuorateModule.forRoot({ cluster })], providers: [Reports] });
    await app.get(ScheduleRegistry).get("report").trigger({ wait: true });
    await app.close();
    expect(await cluster.schedule("report").info()).toMatchObject({ runner: null });
  });

  it("logs that the work has ended if the embedded node stops on its own", async () => {
    await using real = await join({ id: "test" });
    const crash = deferred();
    const lines = [] as string[];
    const cluster = { ...real, node: { closed: crash.promise } };
    const app = await start({ imports: [QuorateModule.forRoot({ cluster })] }, lines);
    crash.reject(new QuorateError("NODE_CRASHED", "It crashed."));
    await app.close();
    expect(lines).toEqual([expect.stringMatching(/until it is restarted: It crashed/)]);
  });

  it("starts without a reachable cluster, and reports it as down", async () => {
    const connect = { endpoints: ["ws://127.0.0.1:1"] };
    const app = await start({ imports: [QuorateModule.forRoot({ connect })] });
    const indicator = app.get(QuorateHealthIndicator);
    expect((await indicator.isReady("q", { timeoutMs: 10 })).q.status).toBe("down");
    await app.close();
    const { problems } = (await indicator.isHealthy("q")).q;
    expect(problems).toEqual([{ code: "CLOSED", message: "The client was closed." }]);
    expect(problems.join()).toBe("CLOSED: The client was closed.");
  });

  it.each<[unknown, RegExp]>([
    [undefined, /exactly one/],
    [{ ...options, connect: {} }, /exactly one/],
    [{ ...options, secret: "s" }, /no option "secret"/],
    [{ cluster: Promise.resolve() }, /awaited result/],
    [{ ...options, workers: "false" }, /workers must be/],
    [{ ...options, shutdownTimeoutMs: -1 }, /shutdownTimeoutMs must be/],
  ])("rejects %j", async (given, message) => {
    await expect(start({ imports: [QuorateModule.forRoot(given as never)] })).rejects.toThrow(message);
  });

  it("rejects a second forRoot(), and a forRootAsync() without a source", async () => {
    await expect(start({ imports: [root(), moduleOf({ imports: [root()] })] })).rejects.toThrow(
      /more than once/,
    );
    expect(() => QuorateModule.forRootAsync({})).toThrow(QuorateError);
  });
});

describe("discovery", () => {
  it("starts a job once if its provider has aliases", async () => {
    const aliases = [
      { provide: "alias", useExisting: Reports },
      { provide: "same", inject: [Reports], useFactory: (reports: Reports) => reports },
    ];
    expect(await resultOf({ providers: [...aliases, Reports, { provide: "none", useValue: null }] })).toBe(
      "sent",
    );
  });

  it("finds the job of a factory's result, and calls the override of an inherited method", async () => {
    class Override extends Reports {
      override send = () => "overridden";
    }
    expect(await resultOf({ providers: [{ provide: "r", useFactory: () => new Override() }] })).toBe(
      "overridden",
    );
  });

  it("lets a subclass replace a declaration, and finds the job of a controller", async () => {
    @Controller()
    class Again extends Reports {
      @Cron("@monthly", { name: "report" })
      override send() {
        return "again";
      }
    }
    expect(await resultOf({ controllers: [Again] })).toBe("again");
  });

  it("applies wrappers above and below the decorator", async () => {
    const wrap = (text: string) => (_target: object, _key: string, descriptor: PropertyDescriptor) => {
      const inner = descriptor.value;
      descriptor.value = () => `${text} ${inner()}`;
    };
    class Wrapped {
      @wrap("above")
      @Cron("@yearly", { name: "report" })
      @wrap("below")
      send() {
        return "sent";
      }
    }
    expect(await resultOf({ providers: [Wrapped] })).toBe("above below sent");
  });

  it("rejects a static method", () => {
    expect(() => Cron("@daily", { name: "a" })(Reports, "send", {})).toThrow(/not static/);
  });
});

describe("a failed bootstrap", () => {
  function decorated(decorator: MethodDecorator): ModuleMetadata {
    class Bad {
      @decorator
      run() {}
    }
    return { providers: [Bad] };
  }
  function processor(...args: Parameters<typeof Processor>) {
    @Processor(...args)
    class Bad {
      process() {}
    }
    return Bad;
  }
  class Dependent {
    @Inject("request") request: unknown;
    @LeaderOnly("a")
    run() {}
  }
  @Injectable({ scope: Scope.TRANSIENT })
  class Transient extends Reports {}
  const request = { provide: "request", scope: Scope.REQUEST, useFactory: () => 1 };
  const queue = (maxAttempts: number) => QuorateModule.registerQueue({ name: "q", maxAttempts });

  it.each<[string, ModuleMetadata, RegExp]>([
    [
      "no name",
      decorated(Cron("@daily", undefined as never)),
      /@Cron\(\) on Bad.run in FeatureModule needs a name/,
    ],
    ["a bad expression", decorated(Cron("often", { name: "a" })), /Cannot start @Cron\(\) on Bad.run.*often/],
    ["a foreign option", decorated(Cron("@daily", { name: "a", utcOffset: 1 } as never)), /utcOffset/],
    [
      "a bad election",
      decorated(LeaderOnly("a", { ttlMs: 5_000, renewDeadlineMs: 6_000 })),
      /Bad.run.*renewDeadlineMs/,
    ],
    ["a bad limit", decorated(LeaderOnly("a", { maxAttempts: 0 })), /Bad.run.*maxAttempts/],
    ["a long name", decorated(LeaderOnly("a".repeat(5_000))), /Bad.run.*bytes/],
    ["a bad worker", { providers: [processor("q", { concurrency: 0 })] }, /Bad.process.*concurrency/],
    ["two workers", { providers: [processor("q"), processor("q")] }, /both have the name "q"/],
    ["a provider in two modules", { providers: [Reports] }, /in AppModule and .* in FeatureModule both/],
    ["a request-scoped dependency", { providers: [Dependent, request] }, /needs a singleton/],
    ["a transient provider", { providers: [Transient] }, /needs a singleton/],
    ["conflicting queues", { imports: [queue(1), queue(2)] }, /different options/],
    ["a bad queue", { imports: [queue(-1)] }, /maxAttempts/],
  ])("names the cause and closes the cluster: %s", async (_, metadata, message) => {
    let cluster: Cluster | undefined;
    const spy = { provide: "spy", inject: [QUORATE_CLUSTER], useFactory: (it: Cluster) => (cluster = it) };
    const starting = start({ imports: [root(), moduleOf(metadata)], providers: [Reports, spy] });
    await expect(starting).rejects.toThrow(message);
    await expect(starting).rejects.toBeInstanceOf(QuorateError);
    await expect(cluster?.kv.get("a")).rejects.toMatchObject({ code: "CLOSED" });
  });

  it("starts no work if another hook fails", async () => {
    await using cluster = await join({ id: "test" });
    const schedule = vi.spyOn(cluster, "schedule");
    const failing = {
      provide: "f",
      useValue: { onApplicationBootstrap: () => Promise.reject(new Error("no")) },
    };
    const starting = start({ imports: [QuorateModule.forRoot({ cluster })], providers: [Reports, failing] });
    await expect(starting).rejects.toThrow("no");
    expect(schedule).not.toHaveBeenCalled();
  });
});

it("stops the work before any provider is destroyed, and closes the cluster after the last hook", async () => {
  const events: string[] = [];
  class Hooks {
    @InjectCluster() cluster!: Cluster;
    onModuleDestroy = () => events.push("destroyed");
    onApplicationShutdown = () => this.cluster.kv.put("a", 1).then(() => events.push("wrote"));
  }
  class Job {
    @Cron("@yearly", { name: "report" })
    async run({ signal }: ScheduleRun) {
      events.push("started");
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
      events.push("stopped");
    }
  }
  const imports = [
    moduleOf({ providers: [Hooks] }, true),
    moduleOf({ imports: [QuorateModule.forRoot({ ...options, shutdownTimeoutMs: 1 })], providers: [Job] }),
  ];
  const app = await start({ imports, providers: [Hooks] });
  await app.get(ScheduleRegistry).get("report").trigger();
  await expect.poll(() => events, { interval: 5, timeout: 30_000 }).toEqual(["started"]);
  await app.close();
  expect(events).toEqual(["started", "stopped", "destroyed", "destroyed", "wrote", "wrote"]);
  await expect(app.get<Cluster>(QUORATE_CLUSTER).kv.get("a")).rejects.toMatchObject({ code: "CLOSED" });
});
