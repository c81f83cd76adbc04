/** Asks every node for its status. */

import { QuorateError, within } from "@quorate/base";
import type { RequestOptions } from "@quorate/client-base";
import type { ClusterStatus } from "../api/cluster.ts";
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
    const asked = new Map<string, Promise<StatusReply>>();
    const ask = (endpoint: string): Promise<StatusReply> => {
      const reply = asked.get(endpoint) ?? fetchNodeStatus(router, endpoint, context);
      asked.set(endpoint, reply);
      return reply;
    };
    const known = router.endpointSet.all;
    // Ask a new member as soon as it is known, because a silent node may use up all of the time.
    const askNewMembers = (): void => void router.endpointSet.all.map(ask);
    await Promise.all(known.map((endpoint) => ask(endpoint).then(askNewMembers)));
    const replies = await Promise.all([...new Set([...known, ...router.endpointSet.all])].map(ask));
    router.trim();
    if (context.ended?.kind === "aborted") {
      throw new QuorateError("ABORTED", "The request was aborted.", {
        cause: context.ended.reason,
      });
    }
    return clusterStatus(replies, router.endpointSet.members, router.clusterId);
  });
}

async function fetchNodeStatus(router: Router, endpoint: string, context: CallContext): Promise<StatusReply> {
  const response = await within(router.fetchStatus(endpoint), context);
  if (response?.kind === "answered") return { endpoint, status: response.status, problem: "" };
  const problem = response?.reason ?? `${endpoint} did not respond within ${context.timeoutMs} ms`;
  return { endpoint, status: undefined, problem };
}
