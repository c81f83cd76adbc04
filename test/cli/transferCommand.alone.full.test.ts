import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { describe, expect, it } from "vitest";
import { tally } from "../harness/real/history.ts";
import { Load } from "../harness/real/load.ts";
import { quorateCommand } from "../harness/real/nodeProcess.ts";
import { RealCluster } from "../harness/real/realCluster.ts";
import { expectDurable } from "../harness/real/verification.ts";

const runFile = promisify(execFile);

async function transfer(cluster: RealCluster, ...args: readonly string[]): Promise<string> {
  const env = { ...process.env, QUORATE_ENDPOINTS: cluster.endpoints.join(",") };
  const { stdout } = await runFile(process.execPath, [quorateCommand, "transfer", ...args], { env });
  return stdout;
}

describe("quorate transfer", () => {
  it("transfers leadership with or without a target, and no write fails", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const load = new Load({ clients: [await cluster.client()], prefix: "load/", perSecond: 100 });
    await load.progress(20);
    const first = await cluster.leader();
    const target = cluster.nodes.find(({ id }) => id !== first.id)?.id as string;
    const named = JSON.parse(await transfer(cluster, target, "--json")) as {
      leader: string;
      raftTerm: number;
    };
    expect(named).toMatchObject({ leader: target, raftTerm: expect.any(Number) });
    expect((await cluster.leader()).id).toBe(target);
    await load.progress(20);
    const [, leader, term] = /^(\w) leads in Raft term (\d+)\n$/.exec(await transfer(cluster)) ?? [];
    expect(leader).not.toBe(target);
    expect(Number(term)).toBeGreaterThan(named.raftTerm);
    expect((await cluster.leader()).id).toBe(leader);
    await load.progress(20);
    const records = await load.stop();
    expect(tally(records)).toMatchObject({ failed: 0, unknown: 0 });
    await expectDurable(cluster, records, "load/");
  });

  it("rejects a target that is not a voter, and keeps the leader", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const { id } = await cluster.leader();
    await expect(transfer(cluster, "nobody")).rejects.toMatchObject({
      code: 2,
      stderr: expect.stringContaining("nobody is not a voter of this cluster. The voters are a, b, c."),
    });
    expect((await cluster.leader()).id).toBe(id);
  });
});
