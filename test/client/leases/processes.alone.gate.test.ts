/**
 * Pauses, blocks and kills real lease holders. All processes use the host's monotonic clock, so the test can
 * detect whether the old holder passed a check after the new one did.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Cluster } from "@quorate/client";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { pause, until } from "../../harness/real/waiting.ts";
import { isNightly } from "../../harness/settings.ts";
import { root } from "../../tidy/repoFiles.ts";

const ttlMs = 1_500;
/** The nightly run uses five rounds. */
const rounds = isNightly ? 5 : 1;
const program = join(root, "test", "harness", "real", "leaseHolder.js");

interface Line {
  readonly kind: "waiting" | "held" | "over" | "releasing";
  readonly atMs: number;
  readonly lastMs: number;
  readonly term: number;
  readonly reason: string;
}

class Holder {
  readonly process: ChildProcess;
  readonly #lines: Line[] = [];
  #log = "";

  constructor(cluster: RealCluster, name: string, failureDetector: string) {
    const args = [program, cluster.endpoints.join(","), name, String(ttlMs), failureDetector];
    this.process = spawn(process.execPath, args, { stdio: ["pipe", "pipe", "pipe"] });
    const { stdout, stderr } = this.process;
    if (stdout !== null) {
      createInterface({ input: stdout }).on("line", (line) => this.#lines.push(JSON.parse(line) as Line));
    }
    stderr?.on("data", (chunk: Buffer) => {
      this.#log += chunk.toString();
    });
  }

  waitFor(kind: Line["kind"]): Promise<Line> {
    return until(`the holder reports "${kind}"`, () => {
      if (this.#log !== "") throw new Error(this.#log);
      return this.#lines.find((line) => line.kind === kind);
    });
  }

  command(line: string): void {
    this.process.stdin?.write(`${line}\n`);
  }

  signal(name: NodeJS.Signals): void {
    this.process.kill(name);
  }

  end(): void {
    this.process.kill("SIGKILL");
  }
}

let cluster: RealCluster;
let client: Cluster;
const holders: Holder[] = [];

beforeAll(async () => {
  cluster = await RealCluster.start({ size: 3 });
  client = await cluster.client();
}, 60_000);

afterAll(async () => {
  for (const holder of holders) holder.end();
  await cluster[Symbol.asyncDispose]();
});

/** Starts a holder and a waiter. */
async function pair(name: string, failureDetector?: string): Promise<readonly [Holder, Holder]> {
  const first = start(name, failureDetector);
  await first.waitFor("held");
  const second = start(name);
  await until("the second process is queued", async () => (await client.lease.get(name))?.waiting === 1);
  return [first, second];
}

function start(name: string, failureDetector = "witness"): Holder {
  const holder = new Holder(cluster, name, failureDetector);
  holders.push(holder);
  return holder;
}

async function expectNoOverlap(first: Holder, second: Holder): Promise<void> {
  const held = await first.waitFor("held");
  const next = await second.waitFor("held");
  const over = await first.waitFor("over");
  expect(next.term).toBeGreaterThan(held.term);
  expect(over.lastMs).toBeLessThan(next.atMs);
  first.end();
  second.end();
}

describe("a lease holder", () => {
  it("never overlaps with its successor if it is paused past its deadline", async () => {
    for (let round = 0; round < rounds; round += 1) {
      const [first, second] = await pair(`stopped/${round}`);
      first.signal("SIGSTOP");
      await second.waitFor("held");
      first.signal("SIGCONT");
      await expectNoOverlap(first, second);
    }
  }, 120_000);

  it("fails its first check after its event loop was blocked for three TTLs", async () => {
    for (let round = 0; round < rounds; round += 1) {
      const [first, second] = await pair(`blocked/${round}`);
      first.command(`block ${3 * ttlMs}`);
      await expectNoOverlap(first, second);
      expect((await first.waitFor("over")).reason).toBe("stalled");
    }
  }, 120_000);

  it("loses its lease by expiry after it is killed without a witness", async () => {
    const tookMs: number[] = [];
    for (let round = 0; round < rounds; round += 1) {
      const [first, second] = await pair(`killed/${round}`, "ttl");
      const atMs = Number(process.hrtime.bigint()) / 1e6;
      first.end();
      tookMs.push((await second.waitFor("held")).atMs - atMs);
      second.end();
    }
    expect((await (await cluster.client()).lease.history("killed/0"))[0]?.end).toBe("expired");
    expect(Math.min(...tookMs)).toBeGreaterThan(ttlMs / 2);
  }, 120_000);

  it("never overlaps with its successor if it is paused while the leader is killed", async () => {
    for (let round = 0; round < rounds; round += 1) {
      const [first, second] = await pair(`leaderless/${round}`);
      first.signal("SIGSTOP");
      await pause((ttlMs * round) / rounds);
      const leader = await cluster.leader();
      await leader.kill();
      leader.start();
      await second.waitFor("held");
      first.signal("SIGCONT");
      await expectNoOverlap(first, second);
      await cluster.healthy();
    }
  }, 180_000);
});

describe("a lease that is released", () => {
  it("goes to the next waiter without waiting for an expiry", async () => {
    const [first, second] = await pair("released");
    first.command("release");
    await second.waitFor("held");
    expect((await (await cluster.client()).lease.history("released"))[0]?.end).toMatch(/^(released|closed)$/);
  }, 120_000);
});
