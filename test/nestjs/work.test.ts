/** Runs several replicas of an application in virtual time. */
import type { OnApplicationBootstrap, Provider } from "@nestjs/common";
import {
  Cron,
  InjectQueue,
  LeaderOnly,
  Processor,
  QuorateHealthIndicator,
  QuorateModule,
  type QuorateModuleOptions,
  ScheduleRegistry,
} from "@quorate/nestjs";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import type { Lease, Queue, QueueMessage, ScheduleRun } from "quorate";
import { describe, expect, it } from "vitest";
import { staying } from "../harness/simulated/leases.ts";
import { expectWarnings } from "../harness/warnings.ts";
import { start } from "./application.ts";

type StartReplica = (
  name: string,
  providers: Provider[],
  options?: QuorateModuleOptions,
) => ReturnType<typeof start>;

function inWorld(test: (world: VirtualWorld, replica: StartReplica, lines: string[]) => Promise<void>) {
  return () =>
    virtualCluster({ nodes: 1, seed: 1 }, (world) => {
      const lines: string[] = [];
      const replica: StartReplica = (name, providers, options) => {
        const root = QuorateModule.forRoot({ cluster: world.connect(name), ...options });
        const queue = QuorateModule.registerQueue({ name: "mail", maxAttempts: 2 });
        return start({ imports: [root, queue], providers }, lines);
      };
      return test(world, replica, lines);
    });
}

function job(work: (run: ScheduleRun) => unknown, disabled = false) {
  class Job {
    @Cron("* * * * * *", { name: "tick", disabled })
    run(run: ScheduleRun) {
      return work(run);
    }
  }
  return Job;
}

function leader(work: (lease: Lease, signal: AbortSignal) => unknown, options = {}) {
  class Sweeper {
    @LeaderOnly("sweeper", options)
    run(lease: Lease, signal: AbortSignal) {
      return work(lease, signal);
    }
  }
  return Sweeper;
}

describe("@Cron()", () => {
  it(
    "runs each occurrence once, on a replica that has workers and has not disabled the job",
    inWorld(async (world, replica) => {
      const runs: [string, string][] = [];
      const of = (name: string, disabled = false) => [job(({ id }) => void runs.push([name, id]), disabled)];
      const web = await replica("web", of("web"), { workers: false });
      await replica("off", of("off", true));
      const a = await replica("a", of("a"));
      await world.until(() => runs.length === 2);
      await replica("b", of("b"));
      await a.close();
      await world.until(() => runs.length === 4);
      expect(runs.map(([name]) => name)).toEqual(["a", "a", "b", "b"]);
      expect(new Set(runs.map(([, id]) => id)).size).toBe(4);
      const record = await web.get(ScheduleRegistry).get("tick").trigger({ wait: true });
      expect(record.status).toBe("completed");
    }),
  );

  it(
    "logs a failure, and lets a run finish within shutdownTimeoutMs",
    inWorld(async (world, replica, lines) => {
      let runs = 0;
      const work = async (run: ScheduleRun) => {
        if (++runs === 1) throw new Error("no paper");
        await world.sleep(8_000);
        run.check();
      };
      const app = await replica("a", [job(work)], { shutdownTimeoutMs: 10_000 });
      await world.until(() => runs === 2);
      await app.close();
      expect(lines).toEqual([expect.stringMatching(/^The schedule "tick" failed on tick@2030.*: no paper$/)]);
      expect((await app.get(ScheduleRegistry).get("tick").info())?.totals.completed).toBe(1);
    }),
  );
});

it(
  "an application that bootstraps twice, as a hybrid one does, starts its work once",
  inWorld(async (world, replica, lines) => {
    let running = 0;
    @Processor("mail", { concurrency: 1 })
    class Mailer {
      async process() {
        running += 1;
        await world.sleep(2_000);
      }
    }
    const app = await replica("a", [job(() => {}), Mailer]);
    await app.get<unknown, OnApplicationBootstrap>(ScheduleRegistry).onApplicationBootstrap();
    const queue = world.connect("b").queue("mail");
    await Promise.all([queue.send(1), queue.send(2)]);
    await world.sleep(1_000);
    expect({ running, lines }).toEqual({ running: 1, lines: [] });
    await app.close();
  }),
);

it(
  "@Processor() handles the messages of an injected queue, with the queue's options",
  inWorld(async (world, replica, lines) => {
    const handled: string[] = [];
    class Producer {
      @InjectQueue("mail") queue!: Queue<string>;
    }
    @Processor("mail", { concurrency: 2 })
    class Mailer {
      process({ body }: QueueMessage<string>) {
        handled.push(body);
        if (body === "bad") throw new Error("bounced");
      }
    }
    const { queue } = (await replica("web", [Producer, Mailer], { workers: false })).get(Producer);
    await Promise.all([queue.send("good"), queue.send("bad")]);
    await world.sleep(500);
    expect(handled).toEqual([]);
    await replica("a", [Mailer]);
    await world.sleep(4_000);
    expect(handled).toEqual(["good", "bad", "bad"]);
    expect(await queue.stats()).toMatchObject({ ready: 0, delayed: 0, dead: 1 });
    expect(lines).toEqual(Array(2).fill(expect.stringMatching(/queue "mail" failed on .*: bounced/)));
  }),
);

describe("@LeaderOnly()", () => {
  it(
    "leads until a shutdown or a lost lease aborts its signal",
    inWorld(async (world, replica, lines) => {
      const terms: AbortSignal[] = [];
      const providers = [leader(staying(({ signal }) => terms.push(signal)))];
      const a = await replica("a", providers);
      await world.until(() => terms.length === 1);
      await replica("b", providers);
      await (await replica("c", providers)).close();
      await world.sleep(3_000);
      expect(terms.map(({ aborted }) => aborted)).toEqual([false]);
      await a.close();
      await world.sleep(500);
      expect(terms.map(({ aborted }) => aborted)).toEqual([true, false]);
      expect(lines).toEqual([]);
      world.pause("b", 20_000);
      await world.until(() => terms.length === 3);
      expect(terms.map(({ aborted }) => aborted)).toEqual([true, true, false]);
    }),
  );

  it(
    "resigns for good, and logs the remedy, if the method returns before its signal aborts",
    inWorld(async (world, replica, lines) => {
      let calls = 0;
      await replica("a", [leader(() => ++calls)]);
      await world.sleep(5_000);
      expect(calls).toBe(1);
      expect(lines[0]).toMatch(/^The election "sweeper" failed: .* Keep working until lease.signal aborts/);
      expect(await world.connect("b").election("sweeper").candidates()).toEqual([]);
    }),
  );

  it(
    "campaigns again after a failure, up to maxAttempts, and the replica stays healthy",
    inWorld(async (world, replica, lines) => {
      let calls = 0;
      const work = () => Promise.reject(new Error(`failure ${++calls}`));
      const indicator = (await replica("a", [leader(work, { maxAttempts: 3 })])).get(QuorateHealthIndicator);
      await world.sleep(500);
      expect([calls, (await indicator.isHealthy("q")).q.status]).toEqual([1, "up"]);
      await world.sleep(6_000);
      expect(calls).toBe(3);
      expect(lines[0]).toBe('The election "sweeper" failed: failure 1');
      expect((await indicator.isHealthy("q")).q.status).toBe("up");
      expect((await indicator.isReady("q")).q.status).toBe("up");
    }),
  );

  it(
    "campaigns again soon after the method has released its lease",
    inWorld(async (world, replica, lines) => {
      let calls = 0;
      const app = await replica("a", [leader((lease) => lease.release().then(() => calls++))]);
      await world.until(() => calls === 1);
      await world.sleep(90);
      expect(calls).toBe(1);
      await world.until(() => calls === 2);
      await app.close();
      expect(lines).toEqual([]);
    }),
  );

  it(
    "pauses after a failure even if the method has released its lease",
    inWorld(async (world, replica) => {
      let calls = 0;
      const work = (lease: Lease) => lease.release().then(() => Promise.reject(new Error(`${++calls}`)));
      await replica("a", [leader(work)]);
      await world.until(() => calls === 1);
      await world.sleep(490);
      expect(calls).toBe(1);
      await world.until(() => calls === 2);
    }),
  );

  it(
    "survives an onError that throws or hangs",
    inWorld(async (world, replica) => {
      expectWarnings(/CALLBACK_FAILED: The onError callback failed/);
      let calls = 0;
      const onError = () => (calls === 1 ? Promise.reject(new Error("worse")) : new Promise(() => {}));
      await replica("a", [leader(() => Promise.reject(new Error(`${++calls}`)), { onError })]);
      await world.until(() => calls === 3);
    }),
  );

  it(
    "does not let a method that ignores its signal block the shutdown",
    inWorld(async (world, replica, lines) => {
      let calls = 0;
      const app = await replica("a", [leader(() => new Promise(() => calls++))]);
      await world.until(() => calls === 1);
      await app.close();
      expect(lines).toEqual([
        expect.stringMatching(/still running/),
        expect.stringMatching(/did not stop in time/),
      ]);
    }),
  );
});
