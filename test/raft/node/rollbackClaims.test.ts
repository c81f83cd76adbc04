/** False claims in handshakes, by a process that holds the peer secret. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import type { Accept, Hello } from "@quorate/base";
import type { LogStore, NodeId } from "@quorate/raft";
import { inspectDirectory, openDirectory } from "@quorate/storage";
import { memoryNetwork } from "@quorate/transport/links";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { runRebuild } from "../../../packages/cli/src/commands/maintenance.ts";
import { peerVersions } from "../../../packages/transport/src/codec/hello.ts";
import { dialOptions } from "../../transport/tcp.ts";
import { addressOf, type Running, random, runNode, untilWithin } from "./memoryNode.ts";

const until = untilWithin(20_000);
const names = ["a", "b", "c"];
const nodes = new Map<string, Running & { log: LogStore }>();
const at = (name: string) => nodes.get(name) as Running & { log: LogStore };
let network = memoryNetwork();
let dir = "";

async function restart(...ids: string[]): Promise<void> {
  for (const id of ids) {
    await nodes.get(id)?.stop();
    const log = await openDirectory(`${dir}/${id}`, { nodeId: id as NodeId, random });
    const options = { heartbeatMs: 10, electionTimeoutMinMs: 40, electionTimeoutMaxMs: 80 };
    nodes.set(id, { ...(await runNode(network, log, names, { options })), log });
  }
}

/** Waits until the nodes serve linearizable reads. */
async function serving(...ids: string[]): Promise<void> {
  const reads = () => Promise.all(ids.map((id) => at(id).node.readIndex()));
  await expect.poll(reads, { timeout: 20_000, interval: 10 }).toBeDefined();
}

function forgedHello(node: string, to: string, address = addressOf(node)): Hello {
  return {
    role: "peer",
    protocol: `${peerVersions.min}-${peerVersions.max}`,
    node,
    to,
    address,
    cluster: at(to).node.status().clusterId ?? "",
    incarnation: nodes.get(node)?.log.identity.incarnation ?? "0".repeat(16),
    "run-id": "0".repeat(16),
    "boot-count": "1000000",
    sequence: "1000000000",
  };
}

const accuse: Accept = () => ({ kind: "refuse", code: "ROLLED_BACK", reason: "False claim." });
const accused = (id: string) =>
  until("the claim", () =>
    at(id)
      .node.status()
      .warnings.find((each) => each.code === "REFUSED_BY_PEER" && each.reason.includes("False claim")),
  );

/** Stops a, and restarts b while an impostor listens at the address of a. */
async function suspendB(): Promise<void> {
  await at("a").stop();
  const impostor = await network.listen(addressOf("a"), accuse);
  await restart("b");
  await accused("b");
  await impostor.close();
}

beforeEach(async () => {
  network = memoryNetwork();
  dir = mkdtempSync(`${tmpdir()}/quorate-claims-`);
  await restart(...names);
  await serving(...names);
  await until("all links", () => names.every((id) => at(id).log.peerWatermarks.size === 2) || undefined);
});

afterEach(async () => {
  await Promise.all([...nodes.values()].map((node) => node.stop()));
  nodes.clear();
  rmSync(dir, { recursive: true });
});

describe("a hello with huge counters in another member's name", () => {
  it("does not keep that member from restarting, even if it advertises the impostor's address", async () => {
    await at("b").stop();
    const address = addressOf("z");
    const impostor = await network.listen(address, () => ({
      kind: "accept",
      hello: forgedHello("b", "a", address),
      opened: () => {},
    }));
    for (const id of ["a", "c"]) {
      await network.dial(addressOf(id), forgedHello("b", id, address), dialOptions);
      await until("the link", () =>
        at(id)
          .node.status()
          .peers.find((peer) => peer.address === address && peer.connected),
      );
    }
    await impostor.close();
    await restart(...names);
    await serving(...names);
  });
});

describe("a false report of a rollback", () => {
  it("is ignored if the reporter is no member, or has accepted this run", async () => {
    await network.listen(addressOf("z"), accuse);
    await network.dial(addressOf("b"), forgedHello("z", "b"), dialOptions);
    await accused("b");
    await at("a").stop();
    await network.listen(addressOf("a"), accuse);
    await accused("c");
    await serving("b", "c");
  });

  it("suspends a node across restarts until the real member accepts it", async () => {
    await suspendB();
    await restart("b");
    await expect(at("b").node.readIndex()).rejects.toThrow("suspended");
    await restart("a");
    await serving(...names);
    expect(at("b").node.status().warnings).toEqual([]);
    await restart("b");
    await serving("b");
  });

  it("can be dismissed if the member never returns", async () => {
    await suspendB();
    await at("b").stop();
    expect((await inspectDirectory(`${dir}/b`)).startupOutcome).toBe("suspended");
    await expect(runRebuild([`${dir}/b`], { "dismiss-rollback": true })).rejects.toThrow(
      "Nothing was changed",
    );
    using write = vi.spyOn(process.stdout, "write").mockReturnValue(true);
    await runRebuild([`${dir}/b`], { "dismiss-rollback": true, confirm: "b" });
    expect(write).toHaveBeenCalledWith(expect.stringContaining("Dismissed the report"));
    await restart("b");
    await serving("b", "c");
  });
});
