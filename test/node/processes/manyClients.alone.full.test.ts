/** A node without credentials looks up the account of every new connection. */
import { connect } from "@quorate/client";
import { expect, it } from "vitest";
import { RealCluster } from "../../harness/real/realCluster.ts";

it("serves 1,000 clients that connect at once, without an election", async () => {
  await using cluster = await RealCluster.start({ size: 3 });
  const terms = async (): Promise<number[]> => (await cluster.agree(["a", "b", "c"])).map(({ term }) => term);
  await (await cluster.client()).kv.put("key", "value");
  const before = await terms();
  // All clients share this process, which needs seconds to open their connections.
  const options = { endpoints: cluster.endpoints, requestTimeoutMs: 60_000 };
  const clients = Array.from({ length: 1_000 }, () => connect(options));
  await using _ = {
    [Symbol.asyncDispose]: async () => void (await Promise.all(clients.map((client) => client.close()))),
  };
  const values = await Promise.all(clients.map(async ({ kv }) => (await kv.get("key"))?.value));
  expect(values).toEqual(Array(1_000).fill("value"));
  expect(await terms()).toEqual(before);
});
