import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MachineDefinition } from "@quorate/client";
import { freePortBlock } from "quorate/internal/freePorts";
import { describe, expect, it } from "vitest";
import { call, Example, testDirectory } from "../harness/real/example.ts";
import { until } from "../harness/real/waiting.ts";
import { root } from "../tidy/repoFiles.ts";

const patient = { withinMs: 60_000 };

describe("the bank example", () => {
  type Bank = MachineDefinition<
    unknown,
    object,
    { balance: number },
    { balance(state: unknown, account: string): number }
  >;

  it("passes its property test", async () => {
    const check = new Example("bank/check.js", {}, ["5"]);
    expect(await check.exited, check.output).toBe(0);
  });

  it("applies each command once on three processes, through SIGKILL and a snapshot install", async () => {
    const bank: Bank = (await import(join(root, "examples/bank/bank.js"))).default;
    const base = await freePortBlock(3);
    const directory = testDirectory();
    const ids = ["a", "b", "c"];
    const endpoints = ids.map((_, at) => `ws://127.0.0.1:${base + at}`);
    const start = (at: number): Example =>
      new Example("bank/replica.js", {
        QUORATE_ID: `${ids[at]}`,
        QUORATE_ISOLATION: `${["worker", "process", "inline"][at]}`,
        QUORATE_PEERS: ids.map((id, index) => `${id}=${endpoints[index]}`).join(),
        QUORATE_DATA_DIR: join(directory, "{id}"),
        QUORATE_SNAPSHOTS_EVERY_ENTRIES: "20",
        QUORATE_SNAPSHOTS_TRAILING_ENTRIES: "0",
      });
    const metric = async (at: number, name: string): Promise<number> => {
      const text = await (await fetch(`http://127.0.0.1:${base + at}/metrics`)).text();
      return Number(new RegExp(`^${name}\\S* (\\d+)`, "m").exec(text)?.[1]);
    };
    let replicas = [0, 1, 2].map(start);
    await using client = connect({ endpoints, requestTimeoutMs: 60_000, sessionTtlMs: 120_000 });
    const ledger = client.machine(bank);
    const balances: number[] = [];
    const deposit = async (): Promise<void> => {
      for (let n = 0; n < 100; n += 1) {
        balances.push((await ledger.propose({ to: "ann", amount: 1 })).balance);
      }
    };

    const victim = ids.indexOf(
      await until("there is a leader", async () => (await client.status()).leader ?? false, patient),
    );
    const load = Promise.all([deposit(), deposit(), deposit(), deposit()]);
    await until("commands are applied", () => balances.length >= 20, patient);
    await replicas[victim]?.stop("SIGKILL");
    await load;
    await deposit();
    expect(balances.sort((a, b) => a - b)).toEqual(Array.from({ length: 500 }, (_, at) => at + 1));

    replicas[victim] = start(victim);
    await until(
      "the replica installs a snapshot",
      async () => (await metric(victim, "quorate_raft_snapshots_installed_total")) > 0,
      patient,
    );
    await Promise.all(replicas.map((replica) => replica.stop("SIGKILL")));
    replicas = [0, 1, 2].map(start);
    expect(await ledger.query("balance", "ann")).toBe(500);

    for (const [at, replica] of replicas.entries()) {
      replica.child.stdin.write('{"from": "ann", "to": "bob", "amount": 10}\n');
      await until(
        "the replica prints the result",
        () => replica.output.includes(`"balance":${10 * (at + 1)}}`),
        patient,
      );
    }
    for (const endpoint of endpoints) {
      await using one = connect({ endpoints: [endpoint] });
      const local = (): Promise<number> =>
        one.machine(bank).query("balance", "ann", { consistency: "local" });
      await until(`${endpoint} has the balance`, async () => (await local()) === 470);
    }
  });
});

describe("the service example", () => {
  it("has at most 15 lines of Quorate code", () => {
    const code = readFileSync(join(root, "examples/service/service.js"), "utf8");
    expect(code.match(/^(?! *\/).*\b(quorate|cluster|lease|retryable)\b/gm)?.length).toBeLessThanOrEqual(15);
  });

  it("starts three replicas, moves its job and stops", async () => {
    const port = await freePortBlock(4);
    const service = new Example("service/start.js", {
      PORT: `${port}`,
      QUORATE_DATA_DIR: join(testDirectory(), "{id}"),
    });
    await until(
      "the service is ready",
      async () => service.output.match(/^Replica/gm)?.length === 3 && call(port, "/ready"),
      patient,
    );
    await call(port, "/notes/1", { text: "hello" });
    await until("the report counts the note", async () => (await call(port, "/report")).notes === 1);
    const { by } = await call(port, "/report");
    process.kill(Number(new RegExp(`Replica ${by} \\(pid (\\d+)`).exec(service.output)?.[1]));
    await until("another replica reports", async () => (await call(port, "/report")).by !== by, patient);
    expect(await call(port, "/notes/1")).toEqual({ text: "hello" });
    expect(await service.stop("SIGTERM")).toBe(0);
  });
});
