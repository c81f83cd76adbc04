/** A link that is slow but works costs only time. */
import type { Channel } from "@quorate/base";
import { resolveClientOptions } from "@quorate/client/internal";
import { defaultStoreLimits } from "@quorate/protocol";
import { connectClient } from "../../cluster/client.ts";
import { clientsHost } from "../../environment/network/network.ts";
import { errorMessage } from "../../environment/trace.ts";
import { runFor, type Simulation } from "../../setup.ts";
import { observeChannels } from "../../workloads/sentFrames.ts";
import { checkIdle } from "./checks.ts";
import { Deadline } from "./deadline.ts";
import { allNodes } from "./healthySet.ts";

/** Each link takes 1.25 s for the value, which exceeds the election timeout and the client's limit on silence. */
const bytesPerSecond = 64_000;
const valueBytes = 80_000;

/** All faults must be healed. */
export async function checkSlowLinks(simulation: Simulation): Promise<void> {
  const { cluster, history, world } = simulation;
  const { hosts } = cluster;
  if (!(await checkIdle(simulation, allNodes(simulation)))) return;
  const { withinMs } = new Deadline(simulation, allNodes(simulation));
  // The next connection would succeed, because a client waits longer after it has given one up.
  const close: Channel["close"] = (code, reason) => {
    if (code === "TIMED_OUT") {
      history.fail("slow links", `the client gave up a working connection: ${reason}`);
    }
  };
  const client = connectClient(world, world.process("slow"), {
    ...resolveClientOptions({ endpoints: hosts.map(({ address }) => address), requestTimeoutMs: withinMs }),
    host: clientsHost,
    wrap: (network) => observeChannels(network, { close }),
  });
  const { kv } = client;
  const leaders = history.leaders.size;
  let problem: string | undefined = `a put and a get took more than ${withinMs} ms`;
  world.trace.announce("fault", "all links become slow");
  for (const { name } of hosts) world.paths.bandwidths.set(name, bytesPerSecond);
  void client
    .setLimits(defaultStoreLimits)
    .then(() => kv.put("slow", new Uint8Array(valueBytes)))
    .then(() => kv.get("slow"))
    .then(() => undefined, errorMessage)
    .then((result) => (problem = result));
  await runFor(simulation, withinMs, () => problem === undefined || history.leaders.size > leaders);
  if (history.leaders.size > leaders) problem = "a large value caused an election";
  if (problem !== undefined && history.violations.length === 0) history.fail("slow links", problem);
  history.probe("checked slow links");
}
