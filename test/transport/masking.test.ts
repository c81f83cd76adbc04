import { once } from "node:events";
import http from "node:http";
import { createRequire } from "node:module";
import { type AddressInfo, connect, createServer } from "node:net";
import { afterEach, expect, it, onTestFinished, vi } from "vitest";
import { until } from "./harness.ts";
import { closeAll, dialled, listen, open } from "./tcp.ts";

afterEach(closeAll);

// 0.0.0.0 reaches this machine, but is not a loopback address.
it.each([
  ["127.0.0.1", false],
  ["0.0.0.0", true],
])("a plain connection to %s uses a random mask: %s", async (host, isMasked) => {
  const { network, port, accepted } = await listen({ allowedHosts: [host] });
  const seen: Buffer[] = [];
  const proxy = createServer((near) => {
    const far = connect(port, "127.0.0.1");
    near
      .on("data", (data) => seen.push(data))
      .pipe(far)
      .pipe(near);
    open.push(() => [near.destroy(), far.destroy()]);
  }).listen(0, "127.0.0.1");
  open.push(() => proxy.close());
  await once(proxy, "listening");
  const { channel } = await dialled(network, `ws://${host}:${(proxy.address() as AddressInfo).port}`);
  channel.send(Buffer.from("the payload"));
  await until(() => accepted[0]?.frames.length === 1, "the frame");
  expect(Buffer.concat(seen).includes("the payload")).toBe(!isMasked);
});

it("native code applies and removes a random mask", async ({ skip }) => {
  skip("websocketMask" in http, "ws uses the masking of this version of Node.js.");
  const transport = createRequire(new URL("../../packages/transport/", import.meta.url));
  const bufferutil = createRequire(transport.resolve("ws"))("bufferutil");
  // The package falls back to JavaScript if its binary does not load.
  expect(String(bufferutil.mask)).toContain("[native code]");
  const spies = [vi.spyOn(bufferutil, "mask"), vi.spyOn(bufferutil, "unmask")];
  onTestFinished(() => void vi.restoreAllMocks());
  const { network, port, accepted } = await listen({ allowedHosts: ["0.0.0.0"] });
  const { channel } = await dialled(network, `ws://0.0.0.0:${port}`);
  channel.send(Buffer.alloc(1_000));
  await until(() => accepted[0]?.frames.length === 1, "the frame");
  for (const spy of spies) expect(spy).toHaveBeenCalled();
});
