/** Clock nemeses. Each restarts a node under libfaketime and makes it the leader, because the leader expires leases. */
import { existsSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { metricsOf } from "../databases/quorate.ts";
import { poll, retry } from "../runner/recorder.ts";
import type { Environment } from "../runner/sandbox.ts";
import type { TestNode } from "../runner/testCluster.ts";
import { connectAdmin, type Fault, type FaultContext, type Nemesis, selectOne } from "./nemesis.ts";

function findLibrary(): string | undefined {
  if (process.platform !== "linux") return undefined;
  return [
    "/usr/lib",
    "/usr/lib64",
    "/usr/local/lib",
    ...readdirSync("/usr/lib").map((name) => `/usr/lib/${name}`),
  ]
    .map((folder) => join(folder, "faketime/libfaketimeMT.so.1"))
    .find((path) => existsSync(path));
}

const faketime: Omit<Nemesis, "inject"> = {
  scope: "nodes",
  missing: () => (findLibrary() === undefined ? "Linux and libfaketime (Debian: libfaketime)" : undefined),
};

async function withFakeClock(
  context: FaultContext,
  environment: Environment,
  observe: (node: TestNode) => Promise<Fault["effect"]>,
): Promise<Fault> {
  const node = selectOne(context);
  await node.child.stop("SIGTERM");
  node.start({
    ...environment,
    LD_PRELOAD: `${node.environment.LD_PRELOAD ?? ""} ${findLibrary()}`,
  });
  await context.cluster.healthy();
  await using admin = connectAdmin(context);
  await retry(`${node.id} to become the leader`, context.options.recoveryBound * 1_000, () =>
    admin.transferLeadership({ target: node.id }),
  );
  const effect = await observe(node);
  await node.child.stop("SIGTERM");
  node.start();
  return { targets: [node.id], effect };
}

/** Moves the wall clock forwards and backwards by up to a day. The node's HTTP Date header shows the effect. */
export const clockJump: Nemesis = {
  ...faketime,
  inject(context) {
    const file = join(context.sandbox.directory, "clock-offset");
    const setOffset = (offset: string): void => {
      writeFileSync(`${file}.new`, offset);
      renameSync(`${file}.new`, file);
    };
    setOffset("+0");
    const environment = {
      FAKETIME_TIMESTAMP_FILE: file,
      FAKETIME_NO_CACHE: "1",
      FAKETIME_DONT_FAKE_MONOTONIC: "1",
    };
    return withFakeClock(context, environment, async (node) => {
      const observed: string[] = [];
      for (const sign of context.random.shuffled(["+", "-"])) {
        const offset = `${sign}${context.random.between(60, 86_400)}`;
        setOffset(offset);
        await sleep(context.durationMs / 2);
        const hasJumped = async () => Math.abs((await wallClockOffset(node)) - Number(offset)) < 10;
        if (await poll(3_000, hasJumped)) observed.push(`${offset} s`);
      }
      return observed.length > 0 && `the wall clock was off by ${observed.join(", then ")}`;
    });
  },
};

/** Returns how many seconds the node's wall clock is ahead of this process's clock. */
async function wallClockOffset({ address }: TestNode): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${address.port}/healthz`, {
    signal: AbortSignal.timeout(10_000),
  });
  await response.text();
  return (Date.parse(response.headers.get("date") ?? "") - Date.now()) / 1_000;
}

/**
 * Changes the rate of all clocks of a node, including the monotonic clock. Leases are safe if the leader's clock is
 * slow by any amount, or fast by at most 2%. The effect is measured with the metric that reports how long the node has
 * been leader.
 */
export const clockDrift: Nemesis = {
  ...faketime,
  async inject(context) {
    const rate = context.random.pick([0.5, 0.8, 1.019, 1.5]);
    const fault = await withFakeClock(
      context,
      { FAKETIME: `+0 x${rate}`, FAKETIME_DONT_FAKE_MONOTONIC: "0" },
      async (node) => {
        const measured = await measureClockRate(node, context.durationMs);
        const matches = Math.abs(measured - rate) < Math.abs(1 - rate) / 2;
        return matches && `the monotonic clock ran at ${measured.toFixed(3)} times real time`;
      },
    );
    return rate > 1.02 ? { ...fault, exceedsClockBound: true } : fault;
  },
};

/** Counts only intervals in which the node stayed the leader. Returns NaN if there were none. */
async function measureClockRate({ address }: TestNode, durationMs: number): Promise<number> {
  const elapsed = { fake: 0, real: 0 };
  let previous = { fake: 0, real: 0, term: 0 };
  for (const end = performance.now() + durationMs; performance.now() < end; await sleep(200)) {
    const metric = await metricsOf(address, AbortSignal.timeout(10_000));
    const fake = metric("quorate_raft_leader_tenure_seconds") * 1_000;
    const current = { fake, real: performance.now(), term: metric("quorate_raft_term") };
    if (previous.fake > 0 && current.fake > 0 && current.term === previous.term) {
      elapsed.fake += current.fake - previous.fake;
      elapsed.real += current.real - previous.real;
    }
    previous = current;
  }
  return elapsed.fake / elapsed.real;
}
