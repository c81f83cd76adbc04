/**
 * Measures what a fence costs a write, and what running work costs the rest of its process. Each row has its own
 * process, and the rows of a table take turns. Two processes with the same code can differ for as long as they run, so
 * each series has new ones. Ratios are medians of all rounds.
 *
 *   pnpm bench fence [series]
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { Agent, createServer, get } from "node:http";
import type { AddressInfo } from "node:net";
import { fileURLToPath } from "node:url";
import { type Cluster, connect, type FencedOptions, join } from "quorate";
import { median } from "./compare/results.ts";
import { startNodes } from "./localNodes.ts";

const callers = 64;
const turnMs = 250;
const warmUpRounds = 8;
const rounds = 8;
const value = "x".repeat(256);

/** Each function calls `serve` in the situation that its row names. */
const situations = {
  "no work": (_, serve) => serve(),
  "explicit fence": async (cluster, serve) => serve({ fence: await cluster.lock("explicit").acquire() }),
  "inside run()": (cluster, serve) => cluster.lock("inside").run(() => serve()),
  "beside run()": (cluster, serve) =>
    Promise.all([cluster.lock("beside").run(() => new Promise(() => {})), serve()]),
} satisfies Record<string, (cluster: Cluster, serve: (options?: FencedOptions) => Promise<void>) => unknown>;

type Situation = keyof typeof situations;

/** Returns how often `callers` concurrent loops have called `operation` in one turn. */
async function repeat(operation: (serial: number) => Promise<unknown>): Promise<number> {
  const endMs = performance.now() + turnMs;
  let count = 0;
  const loop = async (): Promise<void> => {
    while (performance.now() < endMs) await operation(count++);
  };
  await Promise.all(Array.from({ length: callers }, loop));
  return count;
}

/** Answers each message with its CPU time, after a turn of puts if the message asks for one. */
async function application(situation: Situation, endpoints: readonly string[]): Promise<void> {
  process.on("disconnect", () => process.exit());
  const cluster = endpoints.length > 0 ? connect({ endpoints }) : await join({ id: "a" });
  const server = createServer(async (_, response) => {
    for (let step = 0; step < 5; step += 1) await Promise.resolve();
    response.end(value);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  await situations[situation](cluster, async (options?: FencedOptions) => {
    const put = (serial: number): Promise<unknown> => cluster.kv.put(`key/${serial % 1_000}`, value, options);
    const { port } = server.address() as AddressInfo;
    for (let puts = 0; ; ) {
      const { user, system } = process.cpuUsage();
      process.send?.({ port, puts, cpuUs: user + system });
      const [request] = await once(process, "message");
      puts = request === "put" ? await repeat(put) : 0;
    }
  });
}

interface Report {
  readonly port: number;
  readonly puts: number;
  readonly cpuUs: number;
}

async function ask(child: ChildProcess, request: "put" | "report"): Promise<Report> {
  child.send(request);
  return (await once(child, "message"))[0];
}

const agent = new Agent({ keepAlive: true });

/** Returns the time for one operation in microseconds, as CPU time of the application and as elapsed time. */
async function turn(child: ChildProcess, isHttp: boolean): Promise<[cpuUs: number, elapsedUs: number]> {
  const { port, cpuUs } = await ask(child, "report");
  const request = async (): Promise<unknown> =>
    once((await once(get({ host: "127.0.0.1", port, agent }), "response"))[0].resume(), "end");
  const startMs = performance.now();
  const requests = isHttp ? await repeat(request) : 0;
  const after = await ask(child, isHttp ? "report" : "put");
  const count = requests + after.puts;
  return [(after.cpuUs - cpuUs) / count, (1_000 * (performance.now() - startMs)) / count];
}

interface Row {
  readonly name: string;
  readonly turns: number[][];
}

async function series(rows: readonly Row[], endpoints: readonly string[], isHttp: boolean): Promise<void> {
  const running = await Promise.all(
    rows.map(async ({ name, turns }) => {
      const child = fork(fileURLToPath(import.meta.url), ["application", name, ...endpoints]);
      await once(child, "message");
      return { child, turns };
    }),
  );
  for (let round = -warmUpRounds; round < rounds; round += 1) {
    for (const { child, turns } of round % 2 === 0 ? running : running.toReversed()) {
      const times = await turn(child, isHttp);
      if (round >= 0) turns.push(times);
    }
  }
  for (const { child } of running) child.disconnect();
}

async function table(title: string, endpoints: readonly string[], isHttp: boolean): Promise<void> {
  const names = isHttp ? ["no work", "beside run()"] : Object.keys(situations);
  const rows = names.map((name): Row => ({ name, turns: [] }));
  for (let left = Number(process.argv[2] ?? 5); left > 0; left -= 1) await series(rows, endpoints, isHttp);
  const cell = (turns: readonly number[][], at: number): string => {
    const ratios = turns.map((times, round) => Number(times[at]) / Number(rows[0]?.turns[round]?.[at]));
    return `${median(turns.map((times) => Number(times[at]))).toFixed(1)} (${median(ratios).toFixed(2)}×)`;
  };
  console.log(`\n| ${title} | CPU of the application (µs) | Elapsed (µs) |\n| --- | ---: | ---: |`);
  for (const { name, turns } of rows) console.log(`| ${name} | ${cell(turns, 0)} | ${cell(turns, 1)} |`);
}

const [role, situation, ...endpoints] = process.argv.slice(2);
if (role === "application") {
  await application(situation as Situation, endpoints);
} else {
  console.log(`Node.js ${process.version}, ${callers} callers`);
  const nodes = await startNodes();
  await table("Put to three nodes", nodes.endpoints, false).finally(() => nodes.stop());
  await table("Put to an embedded node in memory", [], false);
  await table("HTTP request with five awaits", [], true);
  agent.destroy();
}
