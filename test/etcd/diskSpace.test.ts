import fs from "node:fs";
import { join } from "@quorate/node";
import { raftStatusOf } from "@quorate/node/internal";
import { expect, it, onTestFinished, vi } from "vitest";
import { toMessage } from "../harness/notices.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { base64, RawClient } from "./client.ts";

it("a low disk refuses puts, lists an alarm and shows in the metrics, but allows locks and cleanup", async () => {
  let freeBytes = 2 ** 30;
  const statfs = vi
    .spyOn(fs, "statfs")
    .mockImplementation(((_: string, done: (...args: unknown[]) => void) =>
      setImmediate(done, null, { bsize: 1, blocks: 2 ** 31, bavail: freeBytes })) as never);
  onTestFinished(() => statfs.mockRestore());
  await using node = await join({
    id: "a",
    listen: "ws://127.0.0.1:0",
    dataDir: temporaryDirectory(),
    etcd: { listen: "http://127.0.0.1:0" },
    requestTimeoutMs: 30_000,
  });
  using client = new RawClient(node.node.etcdUrl as string);
  const call = (method: Parameters<RawClient["call"]>[0], body: object) => client.call(method, body, "json");
  const setFree = (bytes: number, level: string): Promise<void> => {
    freeBytes = bytes;
    return vi.waitFor(() => expect(raftStatusOf(node.node).disk?.level).toBe(level), { timeout: 30_000 });
  };
  const key = base64("k");
  const other = base64("other");
  const { revision } = await node.kv.put("k", 1);

  await setFree(80 * 2 ** 20, "tight");
  expect((await node.health()).warnings.map(toMessage).join()).toContain("will soon refuse");
  await setFree(40 * 2 ** 20, "low");
  expect(await call("Put", { key: other })).toMatchObject({
    code: 8,
    message: "etcdserver: mvcc: database space exceeded",
  });
  expect((await call("Alarm", {})).alarms).toMatchObject([{ alarm: "NOSPACE" }]);
  const metrics = await fetch(`${node.node.address.replace("ws", "http")}/metrics`);
  expect(await metrics.text()).toContain(`quorate_disk_free_bytes ${40 * 2 ** 20}\n`);
  for (const [method, body] of [
    ["LeaseGrant", { ID: "7", TTL: "60" }],
    ["Put", { key: base64("lock/7"), lease: "7" }],
    ["LeaseRevoke", { ID: "7" }],
    ["DeleteRange", { key }],
    ["Compact", { revision: String(revision) }],
  ] as const) {
    expect(await call(method, body), method).toHaveProperty("header");
  }

  await setFree(2 ** 30, "ok");
  expect(await call("Put", { key: other })).toHaveProperty("header");
  expect((await call("Alarm", {})).alarms ?? []).toEqual([]);
});
