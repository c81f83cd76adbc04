/** The link between the leader n1 and the voter n2 is broken, while all other links work. */
import { expect, it, vi } from "vitest";
import { statusLines } from "../../../packages/cli/src/commands/status.ts";
import { type Replicas, withReplicas } from "../../harness/simulated/autopilot.ts";

/**
 * Drops the dials of `diallers` to the other node, as a firewall would. A cut in one direction cannot do this, because
 * it also stops the handshakes of the other node. Returns a function that repairs the link.
 */
async function breakLink(fleet: Replicas, diallers: string): Promise<() => void> {
  await fleet.lead("n1");
  const { network } = fleet.stage.world;
  const request = network.request.bind(network);
  const firewall = vi.spyOn(network, "request").mockImplementation((attempt, outcome) => {
    if (!diallers.includes(attempt.host) || attempt.address !== fleet.host(otherOf(attempt.host)).address) {
      request(attempt, outcome);
    }
  });
  fleet.unreachable.add("n2");
  // The restart ends the open connections.
  fleet.kill("2");
  await fleet.deploy("2");
  return () => firewall.mockRestore();
}

const otherOf = (name: string): string => (name === "n1" ? "n2" : "n1");

async function healthOf(fleet: Replicas, name: string): Promise<string> {
  const { problems, warnings } = await fleet.node(name).health();
  return [...problems, ...warnings].map(({ code, message }) => `${code} ${message}`).join("\n");
}

it.for([
  { diallers: "n2 n1", nodes: "123", members: "123" },
  { diallers: "n1", nodes: "123", members: "123" },
  { diallers: "n2", nodes: "123", members: "123" },
  { diallers: "n2 n1", nodes: "1234", members: "134" },
  { diallers: "n1", nodes: "1234", members: "134" },
  { diallers: "n2", nodes: "1234", members: "134+2" },
])(
  "names the link that $diallers cannot dial, and keeps the members $members",
  ({ diallers, nodes, members }) =>
    withReplicas({ nodes, members: "123.*" }, async (fleet, world) => {
      const original = fleet.members;
      const repair = await breakLink(fleet, diallers);
      await fleet.write("n1");
      await fleet.until(() => fleet.members === members);
      const { configurationIndex } = fleet.node("n1").raft.status();
      await world.sleep(25_000);
      expect(fleet.node("n1").raft.status().configurationIndex).toBe(configurationIndex);

      const isEvicted = !members.includes("2");
      const addresses = diallers.split(" ").map((name) => fleet.host(otherOf(name)).address);
      const link = `cannot reach .* at (${addresses.join("|")})`;
      const health = await healthOf(fleet, "n2");
      expect(health).toMatch(new RegExp(`${isEvicted ? "NODE_NOT_READY" : "LINK_BROKEN"} .*${link}`));
      if (diallers === "n2") expect(health).toMatch(/NODE_NOT_READY .*cannot reach its leader/);
      expect(statusLines(await fleet.node("n3").status()).join("\n")).toMatch(new RegExp(link));
      if (isEvicted) {
        expect(await healthOf(fleet, "n3")).toMatch(
          /MEMBER_EVICTED .*removed n2, .* n1 could not reach it at ws:/,
        );
      }

      repair();
      await fleet.reaches(original);
      await fleet.until(() => fleet.node("n2").raft.status().notReadyReason === undefined);
      // The leader notices at its next check.
      await world.sleep(500);
      expect(await healthOf(fleet, "n3")).toBe("");
    }),
);

it("reports no broken link to a member that announced its stop, and nothing after its removal", () =>
  withReplicas({ nodes: "1234", members: "123+4", deadAfterMs: 10_000 }, async (fleet, world) => {
    await fleet.stop("3");
    await world.sleep(8_000);
    expect(await healthOf(fleet, "n1")).not.toContain("LINK_BROKEN");
    await fleet.reaches("124");
    await world.sleep(1_000);
    expect(await healthOf(fleet, "n1")).toBe("");
  }));

it("gives a new node no warning except that it is joining", () =>
  withReplicas({ nodes: "123" }, async (fleet, world) => {
    await fleet.deploy("4");
    const seen = new Set<string>();
    world.always("the warnings are recorded", () => {
      const { standing, warnings } = fleet.node("n4").raft.status();
      for (const { code } of warnings) seen.add(`${standing} ${code}`);
      return true;
    });
    await fleet.reaches("123+4");
    expect([...seen]).toEqual(["joining JOINING", "added JOINING", "unconfirmed JOINING"]);
  }));

it("ends the warning about an evicted node that returns as a plain client", () =>
  withReplicas({ nodes: "12345", members: "123+45" }, async (fleet, world) => {
    fleet.kill("5");
    await fleet.deploy("6");
    await fleet.reaches("123+46");
    expect(await healthOf(fleet, "n1")).toContain("MEMBER_EVICTED");
    await fleet.deploy("5");
    await fleet.reaches("123+46");
    await world.sleep(500);
    expect(await healthOf(fleet, "n1")).toBe("");
  }));
