import { websocketNetwork } from "@quorate/transport";
import { memoryNetwork } from "@quorate/transport/internal";
import { freePortBlock } from "quorate/internal/freePorts";
import { describe, it } from "vitest";
import { type NetworkUnderTest, networkConformance } from "./conformance.ts";
import { deadline } from "./harness.ts";

/** Returns an address at which nothing listens. */
const deadAddress = async (): Promise<string> => `ws://127.0.0.1:${await freePortBlock(1)}`;

const subjects: Record<string, () => Promise<NetworkUnderTest>> = {
  "the memory network": async () => ({
    network: memoryNetwork(),
    listenAddress: "ws://a:0",
    deadAddress: "ws://nobody:1",
    until: deadline,
  }),
  "the WebSocket network": async () => ({
    network: websocketNetwork(),
    listenAddress: "ws://127.0.0.1:0",
    deadAddress: await deadAddress(),
    until: deadline,
  }),
  "the WebSocket network with a peer secret": async () => ({
    network: websocketNetwork({ secret: "correct horse battery staple" }),
    listenAddress: "ws://127.0.0.1:0",
    deadAddress: await deadAddress(),
    until: deadline,
  }),
};

for (const [name, make] of Object.entries(subjects)) {
  describe(name, () => {
    for (const each of networkConformance) {
      it(each.name, async () => each.run(await make()));
    }
  });
}
