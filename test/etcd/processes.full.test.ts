import { join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";
import { SupervisorProcess } from "../harness/real/supervisorProcess.ts";
import { until } from "../harness/real/waiting.ts";
import { RawClient } from "./client.ts";

const pair = { key: "aw==", value: "dg==" };

it("quorate cluster serves the etcd API on consecutive ports", async () => {
  const port = await freePortBlock(6);
  await using supervisor = new SupervisorProcess([
    "--ephemeral",
    "--base-port",
    `${port}`,
    "--etcd-base-port",
    `${port + 3}`,
  ]);
  await supervisor.ready();
  using first = new RawClient(`http://127.0.0.1:${port + 3}`);
  using last = new RawClient(`http://127.0.0.1:${port + 5}`);
  await until("a put succeeds", async () => (await first.call("Put", pair)).header);
  expect(
    await until("a read succeeds", async () => (await last.call("Range", pair, "json")).kvs),
  ).toMatchObject([pair]);
  await until("the URL is listed", async () =>
    JSON.stringify(await first.call("MemberList")).includes(last.url),
  );
});

it.for(["worker", "process"] as const)(
  "a node in a %s serves the etcd API until it is closed",
  async (isolation) => {
    await using cluster = await join({
      id: "a",
      memory: true,
      isolation,
      requestTimeoutMs: 30_000,
      etcd: { listen: "http://127.0.0.1:0" },
    });
    using client = new RawClient(cluster.node.etcdUrl as string);
    const { revision } = await cluster.kv.put("k", "v");
    expect((await client.call("Range", pair)).kvs).toMatchObject([{ ...pair, mod_revision: `${revision}` }]);
    await cluster.close();
    await expect(fetch(client.url)).rejects.toThrow();
  },
);
