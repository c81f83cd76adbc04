import { readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { type Listener, systemClock, systemRandom } from "@quorate/base";
import type { NodeId, PeerHello } from "@quorate/raft";
import { createTransport, type PeerTransport, websocketNetwork } from "@quorate/transport";
import { afterEach, describe, expect, it } from "vitest";
import { deadline, heartbeat, member, nodeSide, type TransportEvents, until } from "./harness.ts";
import { closeAll, open } from "./tcp.ts";

afterEach(closeAll);

interface Member {
  readonly hello: PeerHello;
  readonly events: TransportEvents;
  readonly transport: PeerTransport;
  readonly listener: Listener;
  stop(): Promise<void>;
}

async function start(name: string, address = "ws://127.0.0.1:0", bootCount = 1): Promise<Member> {
  const network = websocketNetwork();
  const clock = systemClock();
  const transport = createTransport({ network, clock, random: systemRandom() });
  const listener = await network.listen(address, (hello) => transport.accept(hello));
  const shown: PeerHello = {
    member: member(name),
    clusterId: undefined,
    runId: String(bootCount).padStart(16, "0"),
    bootCount,
    sequence: 1,
    address: listener.address,
    priority: 1,
    supportedVersion: 1,
  };
  const side = nodeSide(
    () => shown,
    () => undefined,
  );
  transport.start(side.handlers);
  const stop = async (): Promise<void> => {
    await Promise.all([transport.close(), listener.close()]);
  };
  open.push(stop);
  return { hello: shown, events: side.events, transport, listener, stop };
}

function connectAll(members: readonly Member[]): void {
  const targets = members.map(({ hello }) => ({
    nodeId: hello.member.slice(0, 1) as NodeId,
    addresses: [hello.address],
  }));
  for (const { transport } of members) transport.setPeers(targets);
}

describe("three members over WebSockets", () => {
  it("connect, exchange frames, and reconnect after a restart", async () => {
    const a = await start("a");
    const b = await start("b");
    const c = await start("c");
    connectAll([a, b, c]);
    await until(() => [a, b, c].every(({ events }) => events.connected.length === 2), "all links");
    for (let i = 0; i < 100; i += 1) a.transport.send(b.hello.member, [heartbeat(i)]);
    await until(() => b.events.received.length === 100, "all frames");
    expect(b.events.received.flatMap(({ messages }) => messages)).toEqual(
      Array.from({ length: 100 }, (_, i) => heartbeat(i)),
    );

    await c.stop();
    await until(() => a.events.lost.length === 2 && b.events.lost.length === 2, "the loss of c");
    expect(a.events.lost).toEqual(
      Array.from({ length: 2 }, () => ({ peer: c.hello.member, cause: "remote" })),
    );
    const again = await start("c", c.hello.address, 2);
    connectAll([a, b, again]);
    await until(
      () => a.events.connected.length === 3 && again.events.connected.length === 2,
      "the links to c",
    );
    again.transport.send(a.hello.member, [heartbeat(7)]);
    await until(() => a.events.received.at(-1)?.from === c.hello.member, "a frame of c");
    await deadline(Promise.all([a.stop(), b.stop(), again.stop()]));
  });
});

describe("the links entry point", () => {
  it("does not load ws, directly or indirectly", () => {
    const events = new Set<string>();
    const packages = new Set<string>();
    const visit = (file: string): void => {
      if (events.has(file)) return;
      events.add(file);
      // Type imports load nothing.
      const code = readFileSync(file, "utf8").replace(/^import type [^;]*;/gm, "");
      for (const [, name] of code.matchAll(/(?: from |\brequire\()"([^"]+)"/g)) {
        if (name?.startsWith(".")) visit(resolve(dirname(file), name));
        else packages.add(name ?? "");
      }
    };
    visit(fileURLToPath(new URL("../../packages/transport/src/links.ts", import.meta.url)));
    expect([...packages].sort()).toEqual([
      "@quorate/base",
      "@quorate/base/options",
      "@quorate/base/pure",
      "@quorate/protocol",
      "@quorate/raft",
      "@quorate/raft/types",
      "msgpackr/index-no-eval",
      "node:crypto",
      "node:zlib",
    ]);
  });
});
