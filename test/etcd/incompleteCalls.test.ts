import { once } from "node:events";
import { connect } from "node:http2";
import { join } from "@quorate/node";
import { expect, it, onTestFinished, vi } from "vitest";
import { Connection } from "../../packages/etcd/src/server/connection.ts";

it("ends a call whose request stays incomplete for 30 s", async () => {
  const etcd = { listen: "http://127.0.0.1:0" };
  await using cluster = await join({ id: "a", memory: true, requestTimeoutMs: 60_000, etcd });
  const session = connect(cluster.node.etcdUrl as string);
  onTestFinished(() => session.destroy());
  using requests = vi.spyOn(Connection.prototype, "holdRequest");
  await once(session.request({ ":path": "/version" }).resume(), "close");
  const { clock } = (requests.mock.contexts[0] as Connection).ports.services.backend;
  const after = clock.after.bind(clock);
  using _ = vi.spyOn(clock, "after").mockImplementation((ms, fn) => after(ms === 30_000 ? 0 : ms, fn));
  const headers = { ":method": "POST", ":path": "/etcdserverpb.KV/Put", "content-type": "application/grpc" };
  const call = session.request(headers);
  call.write(Buffer.alloc(3));
  const [response] = await once(call, "response");
  expect(decodeURI(response["grpc-message"])).toBe("etcdserver: request timed out");
});
