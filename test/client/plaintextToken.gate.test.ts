import dns from "node:dns";
import { connect } from "@quorate/client";
import { join } from "@quorate/node";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterEach, expect, it, vi } from "vitest";
import { connectionOptions } from "../../packages/cli/src/commands/connection.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { closeAll, open, secret, tcpProxy } from "../transport/tcp.ts";

afterEach(closeAll);

it("a token needs TLS, loopback or the client's own permission", async () => {
  const endpoints = ["ws://127.0.0.1:1", "ws://node.example:1"];
  for (const env of [{}, { QUORATE_INSECURE: "true" }, { QUORATE_ALLOW_PLAINTEXT_TOKEN: "false" }]) {
    expect(() => connect({ endpoints, token: "t", env })).toThrow(
      expect.objectContaining({
        code: "INVALID_ARGUMENT",
        message: expect.stringMatching(/^ws:..node.example:1 .* plain text.*wss:.*allowPlaintextToken/),
      }),
    );
  }
  for (const options of [
    { endpoints, secret },
    { endpoints: ["ws://localhost:1", "ws://[::1]:1", "wss://node.example:1"], token: "t" },
    { endpoints, token: "t", env: { QUORATE_ALLOW_PLAINTEXT_TOKEN: "true" } },
    {
      endpoints,
      ...connectionOptions({ "allow-plaintext-token": true }, { QUORATE_TOKEN: "t" }).credentials,
    },
  ]) {
    await connect(options).close();
  }
});

it("a client on loopback reaches the other members through a relay, unless it may dial them", async () => {
  // The name stands for another machine.
  const { lookup } = dns;
  const spy = vi.spyOn(dns, "lookup");
  spy.mockImplementation((_, ...rest) => Reflect.apply(lookup, dns, ["127.0.0.1", ...rest]));
  open.push(() => spy.mockRestore());
  const seen: Buffer[] = [];
  const port = await freePortBlock(2);
  const proxies = await Promise.all([0, 1].map((n) => tcpProxy(port + n, (data) => seen.push(data))));
  const peers = Object.fromEntries(proxies.map((proxy, n) => [`n${n}`, `ws://node.example:${proxy.port}`]));
  const local = [0, 1].map((n) => `ws://127.0.0.1:${port + n}`);
  const nodes = await Promise.all(
    local.map((listen, n) =>
      join({ id: `n${n}`, listen, peers, secret, isolation: "inline", dataDir: temporaryDirectory() }),
    ),
  );
  open.push(() => Promise.all(nodes.map((node) => node.close())));
  const token = await nodes[0]!.users.add("app", { roles: ["admin"], timeoutMs: 30_000 });
  const wasSent = (): boolean => Buffer.concat(seen).includes(`Bearer ${token}`);

  for (const endpoint of local) {
    await using client = connect({ endpoints: [endpoint], token, requestTimeoutMs: 30_000 });
    await client.kv.increment("writes");
  }
  expect(await nodes[0]!.kv.get("writes")).toMatchObject({ value: 2 });
  expect(wasSent()).toBe(false);

  await using allowed = connect({ endpoints: Object.values(peers), token, allowPlaintextToken: true });
  await allowed.kv.get("writes");
  expect(wasSent()).toBe(true);
});
