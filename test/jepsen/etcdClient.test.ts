import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { request } from "@quorate/jepsen-lite/databases/etcdClient";
import { expect, it, onTestFinished } from "vitest";

it.each([
  ["INVALID_ARGUMENT", "no outcome, which makes the run invalid", 3, undefined],
  ["INTERNAL", "no outcome, which makes the run invalid", 13, undefined],
  ["UNAVAILABLE", "an unknown outcome", 14, "unknown"],
])("gives a put that fails with %s %s", async (_name, _result, code, outcome) => {
  const server = createServer((_request, response) => {
    response.writeHead(500, { connection: "close" }).end(JSON.stringify({ message: "Planted.", code }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const error = await request(port, "kv/put", {}, new AbortController().signal).catch((thrown) => thrown);
  expect(error.message).toContain("Planted.");
  expect(error.outcome).toBe(outcome);
});
