/** Asks every node for its status. */

import { QuorateError, within } from "@quorate/base";
import type { ClusterStatus } from "../api/cluster.ts";
import type { RequestOptions } from "../api/types.ts";
import { type CallContext, type CallTracker, callOptions } from "../rpc/context.ts";
import type { Router } from "../rpc/router.ts";
import { clusterStatus, type StatusReply } from "./health.ts";

/** How long `status` and `health` wait for unresponsive nodes by default. */
export const statusTimeoutMs = 1_000;

/**
 * Queries the known endpoints. If their responses list members that were not known before, queries those members too.
 */
export async function fetchClusterStatus(
  router: Router,
  calls: CallTracker,
  options: RequestOptions,
): Promise<ClusterStatus> {
  const contextOptions = callOptions({ timeoutMs: statusTimeoutMs, ...options }, statusTimeoutMs);
  return calls.run(contextOptions, async (context) => {
    const replies = new Map<string, StatusReply>();
    for (let wave = 0; wave < 2; wave += 1) {
      const remaining = router.endpointSet.all.filter((endpoint) => !replies.has(endpoint));
      const responses = await Promise.all(
        remaining.map((endpoint) => fetchNodeStatus(router, endpoint, context)),
      );
      for (const response of responses) replies.set(response.endpoint, response);
    }
    router.trim();
    if (context.ended?.kind === "aborted") {
      throw new QuorateError("ABORTED", "The request was aborted.", {
        cause: context.ended.reason,
      });
    }
    return clusterStatus([...replies.values()], router.endpointSet.members, router.clusterId);
  });
}

async function fetchNodeStatus(router: Router, endpoint: string, context: CallContext): Promise<StatusReply> {
  const response = await within(router.fetchStatus(endpoint), context);
  if (response?.kind === "answered") return { endpoint, status: response.status, problem: "" };
  const problem = response?.reason ?? `${endpoint} did not respond within ${context.timeoutMs} ms`;
  return { endpoint, status: undefined, problem };
}
