import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { afterEach, expect, it } from "vitest";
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
