import type { Run } from "../commandSpec.ts";
import { print } from "../textTable.ts";
import { connected, withFencedCluster } from "./connection.ts";

export const runUsage: Run = connected(async (cluster, [prefix = ""], options) => {
  const bytes = await cluster.namespace(prefix).usage();
  print(options, { bytes }, [bytes]);
});

export const runRemove: Run = connected(async (cluster, [prefix = ""], options) => {
  const namespace = cluster.namespace(prefix);
  const bytes = await namespace.usage();
  await namespace.remove();
  print(options, { bytes }, [bytes]);
}, withFencedCluster);
