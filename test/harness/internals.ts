/** Reaches the parts of a client or node that the public API hides. */
import type { PortOptions } from "@quorate/client/internal";
import type { JoinOptions } from "@quorate/node";
import type { AssembledNode } from "@quorate/node/internal";
import { checkNodeOptions, type JoinSettings } from "../../packages/node/src/options.ts";
import { runNode } from "../../packages/node/src/runNode.ts";

/** Spread the result into the options of `connect()` or `join()`, whose types lack these. */
export function withPorts(ports: PortOptions): object {
  return ports;
}

/** Like `join()` with inline isolation, but also returns the node's parts. */
export function joinInline(options: JoinOptions & PortOptions): Promise<AssembledNode> {
  return runNode(checkNodeOptions("join", { ...options, isolation: "inline" }) as JoinSettings);
}
