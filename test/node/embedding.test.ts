/** A node inside an application: failing callbacks, host names, and a network that comes up late. */

import { type Clock, type Network, QuorateError, systemClock } from "@quorate/base";
import { connect } from "@quorate/client";
import { join } from "@quorate/node";
import { memoryNetwork } from "@quorate/transport";
import { freePortBlock } from "quorate/internal/freePorts";
import { describe, expect, it, vi } from "vitest";
import { joinInline, withPorts } from "../harness/internals.ts";
import { overTcp } from "../transport/tcp.ts";

const listen = "ws://127.0.0.1:0";

function fail(): never {
  throw new Error("application bug");
}

describe.each([
  ["throws", fail],
  ["rejects", async () => fail()],
])("a callback that %s", (_name, fn) => {
  it("as a logger causes one warning per cluster object and nothing else", async () => {
    using warnings = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    const logger = { debug: fn, info: fn, warn: fn, error: fn };
    await using cluster = await join({ id: "a", memory: true, listen, logger });
    const client = connect({ endpoints: [cluster.node.address], logger });
    await client.kv.put("k", 1);
    await client.close();
    expect((await cluster.kv.get("k"))?.value).toBe(1);
    expect(warnings).toHaveBeenCalledTimes(2);
  });

  it("as a Raft event listener stops only the node", async () => {
    await using cluster = await joinInline({ id: "a" });
    cluster.raft.observe(fn);
    await expect(cluster.node.closed).rejects.toThrow(/application bug/);
  });
});

describe("join()", () => {
  it("rejects an incomplete logger", async () => {
    await expect(join({ id: "a", logger: { info() {} } as never })).rejects.toThrow("logger.debug must be");
  });

  it("serves its advertised host name and allowedHosts", async () => {
    const port = await freePortBlock(1);
    await using _cluster = await join({
      id: "a",
      memory: true,
      listen: `ws://127.0.0.1:${port}`,
      peers: { a: "ws://a.test:1" },
      allowedHosts: ["b.test"],
    });
    for (const [host, status] of Object.entries({ "a.test": 200, "b.test": 200, "c.test": 403 })) {
      expect(await overTcp(port, `GET /metrics HTTP/1.1\r\nHost: ${host}\r\n\r\n`)).toMatch(
        `HTTP/1.1 ${status}`,
      );
    }
  });

  it("waits for the listen address", async () => {
    const network = memoryNetwork();
    const late = vi.fn<Network["listen"]>((address, accept) => network.listen(address, accept));
    late.mockRejectedValueOnce(new QuorateError("UNAVAILABLE", "Not yet.", { retryable: true }));
    await using _cluster = await join({
      id: "a",
      memory: true,
      listen,
      ...withPorts({ network: { ...network, listen: late } }),
    });
    expect(late).toHaveBeenCalledTimes(2);
  });

  it("stops waiting after 30 s, or if it is aborted", async () => {
    const options = { id: "a", memory: true, listen: "ws://192.0.2.1:0", insecure: true };
    await expect(join({ ...options, signal: AbortSignal.timeout(50) })).rejects.toMatchObject({
      code: "ABORTED",
    });
    const real = systemClock();
    let nowMs = 0;
    const clock: Clock = {
      ...real,
      nowMs: () => nowMs,
      after: (delayMs, fn) => {
        nowMs += delayMs;
        return real.after(0, fn);
      },
    };
    await expect(join({ ...options, ...withPorts({ clock }) })).rejects.toMatchObject({
      code: "UNAVAILABLE",
      retryable: true,
    });
    expect(nowMs).toBe(30_000);
  });
});
