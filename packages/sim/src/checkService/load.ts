/** The outside of a service: the hosts that it calls, and the load that it gets. */
import { errorText, invalidArgument, isRecord, propertiesOf, showValue } from "@quorate/base";
import { placeOf } from "../story/callSites.ts";
import type { Host, VirtualWorld } from "../virtualCluster/virtualWorld.ts";
import type { LoadContext, ResolvedServiceOptions } from "./options.ts";

/** How long the load waits for replicas that do not listen. */
const listenWithinMs = 5_000;

export function addHosts(world: VirtualWorld, { hosts = {} }: ResolvedServiceOptions, state: unknown): void {
  const record: unknown = typeof hosts === "function" ? hosts(state) : hosts;
  if (!isRecord(record) || "then" in record) {
    throw invalidArgument(`hosts must return an object, but returned ${showValue(record)}.`);
  }
  for (const [name, host] of Object.entries(record)) world.host(name, host as Host);
}

export function untilListening(world: VirtualWorld, replicas: readonly string[]): Promise<void> {
  let isLate = false;
  world.clock.after(listenWithinMs, () => (isLate = true));
  return world.until(() => isLate || replicas.every((name) => world.network.mainPorts.has(name)));
}

/** Starts the load. The returned function aborts it, and resolves when it has ended. */
export function startLoad(
  world: VirtualWorld,
  { load }: ResolvedServiceOptions,
  context: Pick<LoadContext<unknown>, "state" | "cluster">,
): () => Promise<void> {
  const { run } = world.test;
  const stopping = new AbortController();
  const { signal } = stopping;
  const ended = (async () => load?.({ ...context, fetch, signal }))().catch((error: unknown) => {
    const { name, code } = propertiesOf(error);
    if (!signal.aborted || (name !== "AbortError" && code !== "ABORTED")) run.fail(explained(error));
  });
  return async () => {
    stopping.abort();
    await ended;
  };
}

function explained(error: unknown): unknown {
  const { cause, message } = propertiesOf(error);
  if (message !== "fetch failed") return error;
  const place = placeOf(error);
  return invalidArgument(
    `A fetch() of load${place && ` at ${place}`} was rejected: ${errorText(cause)}. Faults break connections, so ` +
      "catch the error, and then retry or go on, as a real client would.",
  );
}
