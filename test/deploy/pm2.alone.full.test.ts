/** Three embedded replicas under PM2, with the configuration and the shutdown code of the guide. */
import { copyFileSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { connect } from "@quorate/client";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";
import { codeBlocksOf } from "../docs/codeBlocks.ts";
import { testDirectory } from "../harness/real/example.ts";
import { Pm2 } from "../harness/real/pm2.ts";
import { pause, until } from "../harness/real/waiting.ts";
import { root } from "../tidy/repoFiles.ts";

const rounds = 10;
const patient = { withinMs: 60_000 };
const kinds = ["step", "run", "message"];

/** Follows the guide's code. Each kind of work has consecutive numbers, and an effect outside the cluster. */
const jobs = `
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const record = (event, value) => appendFileSync(new URL("events", import.meta.url), event + " " + value + "\\n");
let isStopping = false;
process.on("SIGINT", () => (isStopping = true));
process.on("exit", (code) => record("exit", code));
// PM2 handles rejections itself, so one would not show in the exit code.
process.on("unhandledRejection", (error) => record("rejection", error.code));

async function work(kind, number, durationMs) {
  await sleep(durationMs);
  record(kind, number);
  if (isStopping) record("drained", kind);
}

cluster.schedule("runs", "* * * * * *", (run) => work("run", run.scheduledMs / 1_000, 900), { missed: "all" });
cluster.queue("messages").process(({ body }) => work("message", body, 900));
record("start", process.pid);
await cluster.election("steps").lead(async (lease) => {
  for (let step = (await lease.lastCheckpoint()) ?? 0; !lease.signal.aborted; step += 1) {
    await work("step", step, 500);
    await lease.checkpoint(step + 1);
  }
});
`;

function writeProject(directory: string): void {
  const guide = "docs/guide/embedding.md";
  const blocks = codeBlocksOf(guide, readFileSync(`${root}/${guide}`, "utf8"));
  const shutdown = blocks.find(({ text }) => text.includes("process.exit()"))!;
  writeFileSync(`${directory}/service.js`, shutdown.text + jobs);
  writeFileSync(`${directory}/package.json`, '{ "type": "module" }');
  writeFileSync(`${directory}/events`, "");
  copyFileSync(`${root}/examples/service/ecosystem.config.cjs`, `${directory}/ecosystem.config.cjs`);
  symlinkSync(`${root}/node_modules`, `${directory}/node_modules`);
}

function faultsOf(numbers: readonly number[]): { repeated: number[]; dropped: number[] } {
  const first = Math.min(...numbers);
  const all = Array.from({ length: Math.max(...numbers) - first }, (_, at) => first + at);
  return {
    repeated: numbers.filter((number, at) => numbers.indexOf(number) !== at),
    dropped: all.filter((number) => !numbers.includes(number)),
  };
}

// Without `--parallel`, PM2 stops two instances, and then the third while those two start.
it.each(["restart service", "restart service --parallel 3", "reload service", "reload service --parallel 1"])(
  "repeats and drops no work, and exits with code 0, in ten rounds of pm2 %s",
  { timeout: 900_000 },
  async (command) => {
    const directory = testDirectory();
    const port = await freePortBlock(4);
    writeProject(directory);
    const recorded = (event: string): string[] =>
      readFileSync(`${directory}/events`, "utf8").match(new RegExp(`(?<=^${event} ).*`, "gm")) ?? [];
    const pm2 = new Pm2(directory, port);
    await pm2.run("start", "ecosystem.config.cjs");

    const endpoints = [1, 2, 3].map((offset) => `ws://127.0.0.1:${port + offset}`);
    await using cluster = connect({ endpoints, requestTimeoutMs: 60_000, sessionTtlMs: 60_000 });
    const queue = cluster.queue("messages");
    let sent = 0;
    let isSending = true;
    // This rate keeps one worker busy. The others are idle, and would be the first to stop.
    const sending = (async () => {
      for (; isSending; await pause(900)) await queue.send(sent++);
    })();

    try {
      for (let round = 0; round <= rounds; round += 1) {
        if (round > 0) await pm2.run(...command.split(" "));
        await until("all replicas have started", () => recorded("start").length >= 3 * (round + 1), patient);
        for (const [kind, count] of kinds.map((each) => [each, recorded(each).length] as const)) {
          await until(`a ${kind} ends in round ${round}`, () => recorded(kind).length > count, patient);
        }
      }
    } finally {
      isSending = false;
      await sending;
    }
    // A message whose acknowledgement was lost is repeated before the queue is empty.
    await expect
      .poll(() => queue.stats(), { timeout: patient.withinMs })
      .toMatchObject({ ready: 0, delayed: 0, inFlight: 0, dead: 0 });
    await cluster.close();
    await pm2.run("stop", "service");

    for (const kind of kinds) {
      expect.soft(faultsOf(recorded(kind).map(Number)), kind).toEqual({ repeated: [], dropped: [] });
    }
    expect.soft(new Set(recorded("message")).size).toBe(sent);
    expect.soft(new Set(recorded("drained")), "the work in flight at a stop").toEqual(new Set(kinds));
    expect.soft(recorded("rejection"), "unhandled rejections").toEqual([]);
    expect.soft(recorded("exit"), "exit codes").toEqual(Array(3 * (rounds + 1)).fill("0"));
    expect.soft(pm2.log().match(/.*(SIGKILL|exited with code \[[1-9]).*/g)).toBeNull();
  },
);
