import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { callNode, servicesOf, VirtualCall } from "./virtual.ts";

it("lists leases in the order of their expiry, although the leader reports them in several pages", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const ids = Array.from({ length: 1_100 }, (_, at) => at + 1);
    const grants = ids.map((id) =>
      new VirtualCall(servicesOf(world, "n1"), "LeaseGrant").request({
        ID: BigInt(id),
        TTL: 20_000 - 10 * id,
      }),
    );
    await world.until(() => grants.every(({ responses }) => responses.length > 0));
    const { responses } = await callNode(world, "n1", "LeaseLeases", {});
    expect(responses[0]?.leases?.map(({ ID }) => Number(ID))).toEqual(ids.toReversed());
  }));
