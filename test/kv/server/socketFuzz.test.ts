/**
 * Random input on real sockets, in both directions. The runner fails on any uncaught exception or unhandled rejection.
 * An exception that the transport contained shows as an error in the log, which these tests also reject.
 */

import { connect as connectTcp } from "node:net";
import { type Channel, type Logger, type Network, QuorateError, silentLogger } from "@quorate/base";
import { connect } from "@quorate/client";
import { join } from "@quorate/node";
import { raftStatusOf } from "@quorate/node/internal";
import { encodeProposal, type Request } from "@quorate/protocol";
import { websocketNetwork } from "@quorate/transport";
import { clientHello, readResponses, requestFrames, responseFrames } from "@quorate/transport/links";
import fc from "fast-check";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterEach, describe, expect, it } from "vitest";
import { encodeFrame } from "../../../packages/transport/src/codec/frame.ts";
import { withPorts } from "../../harness/internals.ts";
import { hasFixedSeeds } from "../../harness/settings.ts";
import { proposals, requests, responses } from "../../protocol/arbitraries.ts";
import { authority, certificate, key } from "../../transport/certificates.ts";
import { until } from "../../transport/harness.ts";
import { messages } from "../../transport/messageArbitraries.ts";
import { closeAll, closeOf, dialOptions, secret, server, side, upgradeRequest } from "../../transport/tcp.ts";

const runs = { numRuns: 400 };
const errors: unknown[] = [];
const logger: Logger = { ...silentLogger, error: (fields, message) => errors.push([message, fields]) };
const listen = "ws://127.0.0.1:0";

afterEach(async () => {
  await closeAll();
  expect(errors.splice(0)).toEqual([]);
});

const bytes = fc.uint8Array().map((data) => Buffer.from(data).toString("latin1"));
const mostly = (...values: string[]) =>
  fc.oneof({ arbitrary: fc.constantFrom(...values), weight: 18 }, fc.string(), bytes);
const several = (part: fc.Arbitrary<string>) =>
  fc.array(part, { maxLength: 4 }).map((parts) => parts.join(""));
const concat = (...parts: fc.Arbitrary<string>[]) => fc.tuple(...parts).map((texts) => texts.join(""));
const words = (text: string) => mostly(...text.split(" "));

const headers = several(
  concat(
    fc.oneof(
      words("Host Origin Authorization Expect Content-Length Transfer-Encoding Upgrade Connection __proto__"),
      words("Key Version Protocol Extensions Accept").map((name) => `Sec-WebSocket-${name}`),
      words("-challenge -proof -nonce -refusal role protocol node __proto__").map(
        (name) => `x-quorate-${name}`,
      ),
    ),
    fc.constant(": "),
    fc.oneof(
      words("[ :: -1 5 1e99 chunked 100-continue websocket close ,, \xff"),
      mostly("", "0".repeat(32), "x".repeat(9_000)),
    ),
    fc.constant("\r\n"),
  ),
);
const requestLine = concat(
  mostly("GET ", "GET ", "GET ", "HEAD ", "POST ", "CONNECT ", "OPTIONS "),
  words("/ // * http:// /metrics /healthz /ui/api/keys?prefix= /ui/api/leases?cursor="),
  several(words("/ \\ [ ] @ : % %00 %ed%a0%80 .. # ? &exact &cursor= &prefix=")),
  mostly(" HTTP/1.1\r\nHost: localhost\r\n", " HTTP/1.0\r\n"),
);
const upgradeLines = words("client peer").map(
  (role) =>
    `${upgradeRequest.slice(0, -2)}x-quorate-role: ${role}\r\nx-quorate-protocol: ${clientHello().protocol}\r\n`,
);
const httpRequest = concat(fc.oneof(requestLine, upgradeLines), headers, mostly("\r\n"));

describe("a node", () => {
  it.each([
    ["no credentials", {}],
    ["a secret", { secret }],
    ["TLS", { secret, tls: { cert: certificate, key, ca: authority } }],
  ])("with %s survives random HTTP requests, upgrades and resets", async (name, options) => {
    const isTls = name === "TLS";
    await using cluster = await join({
      ui: true,
      memory: true,
      id: "a",
      listen: isTls ? "wss://127.0.0.1:0" : listen,
      logger,
      ...options,
    });
    await cluster.kv.put("k", 1);
    const statuses = new Set<string>();
    const input = concat(
      fc.constant(isTls ? "\x16\x03\x01\x00" : ""),
      httpRequest,
      fc.oneof(mostly(""), httpRequest),
    );
    for (const [text, ending] of fc.sample(fc.tuple(input, fc.nat(4)), runs)) {
      const socket = connectTcp(Number(new URL(cluster.node.address).port), "127.0.0.1").on(
        "error",
        () => {},
      );
      socket.once("data", (data) => statuses.add(data.toString("latin1", 9, 12)));
      // A node that checks the account cannot complete the upgrade of a caller that has already ended.
      const waits = ending === 1 && text.includes("x-quorate-protocol");
      const end = () => (ending === 0 ? socket.resetAndDestroy() : socket.end());
      if (waits) socket.once("data", end).setTimeout(300, end);
      socket.write(text, "latin1", () => waits || end());
      await closeOf(socket);
    }
    if (!isTls && hasFixedSeeds) {
      expect([...statuses]).toEqual(
        expect.arrayContaining(["400", "405", "secret" in options ? "401" : "101"]),
      );
    }
    await using client = connect({ endpoints: [cluster.node.address], ...options });
    expect((await client.kv.get("k"))?.value).toBe(1);
  });

  it("survives random requests and commands, intact or with one byte changed", async () => {
    await using cluster = await join({ id: "a", memory: true, listen, logger });
    await cluster.lease.acquire("x");
    const commands = proposals.map(
      (each): Request => ({
        id: 0,
        timeoutMs: 100,
        body: { kind: "execute", proposal: encodeProposal(each) },
      }),
    );
    // Membership requests would make the node dial random addresses.
    const others = requests.filter(
      ({ body }) => body.kind !== "joinCluster" && body.kind !== "changeMembers",
    );
    const network = websocketNetwork();
    let served = 0;
    for (const [batch, at, value] of fc.sample(
      fc.tuple(fc.array(fc.oneof(commands, others)), fc.nat(500), fc.nat(255)),
      runs,
    )) {
      const near = side((await network.dial(cluster.node.address, clientHello(), dialOptions)).channel);
      for (const frame of requestFrames(batch.map((request, id) => ({ ...request, id })))) {
        near.channel.send(Uint8Array.from(frame).fill(value, at, at + 1));
      }
      for (const frame of requestFrames([{ id: 1_000, timeoutMs: 5_000, body: { kind: "listMembers" } }])) {
        near.channel.send(frame);
      }
      const isServed = () =>
        near.frames.some((frame) => readResponses(frame)?.some(({ id }) => id === 1_000));
      await until(() => near.ends.length > 0 || isServed(), "a response or a close");
      if (isServed()) served += 1;
      near.channel.close("UNUSED", "done");
    }
    expect(served).toBeGreaterThan(runs.numRuns / 4);
    expect(cluster.node.status().role).toBe("leader");
  });
});

describe("random messages from a member", () => {
  // Raft trusts its members, so a node may stop if one of them contradicts its log.
  it("can stop the node, but not the process", async () => {
    const port = await freePortBlock(2);
    const peers = { a: `ws://127.0.0.1:${port}`, b: `ws://127.0.0.1:${port + 1}` };
    const options = { peers, memory: true, heartbeatMs: 10, electionTimeoutMs: { min: 30, max: 60 } };
    const batches = fc.array(fc.oneof(...Object.values(messages)), { minLength: 50, maxLength: 50 });
    for (const batch of fc.sample(batches, { ...runs, numRuns: runs.numRuns / 50 })) {
      const real = websocketNetwork({ logger });
      let link: Channel | undefined;
      const dial: Network["dial"] = async (address, hello, linkOptions) => {
        const result = await real.dial(address, hello, linkOptions);
        if (hello.role === "peer") link = result.channel;
        return result;
      };
      await using a = await join({ ...options, id: "a", ...withPorts({ network: real }) });
      await using _b = await join({ ...options, id: "b", ...withPorts({ network: { ...real, dial } }) });
      await until(() => a.node.status().leader !== undefined, "a leader");
      const { term } = raftStatusOf(a.node);
      // A node ignores messages from older terms.
      batch.sort((x, y) => ("term" in x ? x.term : 0) - ("term" in y ? y.term : 0));
      for (const message of batch) link?.send(encodeFrame(0, [message]));
      await until(
        () => raftStatusOf(a.node).term > term || a.node.status().standing === "closed",
        "an effect",
      );
    }
  });
});

describe("a client", () => {
  it.each([{}, { secret }])("rejects random HTTP responses (%j)", async (options) => {
    const status = words("100 101 200 302 401 503").map((code) => `HTTP/1.1 ${code} X\r\n`);
    const extra = mostly(
      "",
      "Connection: Upgrade\r\nUpgrade: websocket\r\n",
      `x-quorate--challenge: ${"0".repeat(32)}\r\n`,
    );
    let response = "";
    const port = await server((socket) => socket.once("data", () => socket.end(response, "latin1")));
    const network = websocketNetwork({ ...options, logger });
    for (response of fc.sample(concat(status, extra, headers, mostly("\r\n"), bytes), runs)) {
      await expect(network.dial(`ws://127.0.0.1:${port}`, {}, dialOptions)).rejects.toBeInstanceOf(
        QuorateError,
      );
    }
  });

  it("survives responses that do not match its requests", async () => {
    await using cluster = await join({ id: "a", memory: true, listen, logger });
    await cluster.kv.put("k", 0);
    const replacements = fc.sample(fc.tuple(fc.nat(3), responses), runs);
    const real = websocketNetwork({ logger });
    const corrupt = (frame: Uint8Array) =>
      responseFrames(
        (readResponses(frame) ?? []).map((response) => {
          const [draw, other] = replacements.pop() ?? [1, response];
          return draw === 0 ? { ...other, id: response.id } : response;
        }),
      );
    // Ignores the address, because random responses name random leaders.
    const dial: Network["dial"] = async (_address, hello, options) => {
      const result = await real.dial(cluster.node.address, hello, options);
      const open = result.channel.open.bind(result.channel);
      result.channel.open = (handlers) =>
        open({ ...handlers, frame: (frame) => corrupt(frame).map(handlers.frame) });
      return result;
    };
    const errors: unknown[] = [];
    const onError = (error: unknown): void => void errors.push(error);
    const work = async (name: string): Promise<void> => {
      for (let timeoutMs = 200; replacements.length > 0; ) {
        const left = replacements.length;
        await using client = connect({
          endpoints: [cluster.node.address],
          ...withPorts({ network: { ...real, dial } }),
          logger,
        });
        const options = { signal: AbortSignal.timeout(timeoutMs) };
        const results = await Promise.allSettled([
          client.kv.watch({ key: "k" }, options).next(),
          client.kv.put("k", 1, options),
          client.kv.get("k", options),
          client.status(options),
          client.election(name).lead((lease) => lease.proclaim(1, options), { ...options, onError }),
        ]);
        for (const result of results) if (result.status === "rejected") onError(result.reason);
        // On a busy computer, the clients would otherwise give up before any of them has connected.
        if (replacements.length === left) timeoutMs *= 2;
      }
    };
    await Promise.all([..."abcdefgh"].map(work));
    expect(errors.filter((error) => !(error instanceof QuorateError))).toEqual([]);
  });
});
