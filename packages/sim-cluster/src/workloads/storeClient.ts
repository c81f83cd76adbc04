import { type ClientSetup, connectClient, type SimulatedClient } from "../cluster/client.ts";
import type { SimulatedProcess } from "../environment/process.ts";
import type { World } from "../environment/world.ts";

/** Creates a client that may attach keys. Faults end its sessions, so it does not warn about each loss. */
export function connectStoreClient(
  world: World,
  process: SimulatedProcess,
  setup: ClientSetup,
): SimulatedClient {
  const client = connectClient(world, process, setup);
  client.onSessionLost(() => {});
  return client;
}
