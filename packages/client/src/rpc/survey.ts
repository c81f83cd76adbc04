/**
 * Lets a new client look at all of its endpoints before it uses one, because the old nodes of a restored or rebuilt
 * cluster may have returned. A running client knows which of the two clusters it has used, but a new one does not.
 */
import { type Clock, deferred, isSameLineage, QuorateError, withTimeout } from "@quorate/base";
import type { ReportedStatus } from "@quorate/protocol";
import type { Connection } from "./connection.ts";

/** How long a round waits for further nodes after the first one, unless a node reports another cluster. */
const othersWaitMs = 100;

interface SurveyPorts {
  readonly clock: Clock;
  /** Rejects after the dial timeout. */
  connect(endpoint: string): Promise<Connection>;
  /** Resolves with undefined if the node does not respond. */
  statusOf(endpoint: string): Promise<ReportedStatus | undefined>;
}

export type SurveyResult =
  /** The result is `undecided` if no node responds, or only one of two clusters has loaded its data. */
  | { readonly kind: "undecided" | "oneCluster" }
  | {
      readonly kind: "newest";
      readonly endpoint: string;
      readonly status: ReportedStatus;
      /** Set if an older cluster has a leader. */
      readonly conflict?: QuorateError;
    };

/** Never rejects. */
export async function surveyClusters(
  ports: SurveyPorts,
  endpoints: readonly string[],
): Promise<SurveyResult> {
  let reached = await connectToAll(ports, endpoints);
  // An application that blocks the event loop while it starts makes a round time out, although the nodes respond.
  if (reached.length > 0 && reached.length < endpoints.length) reached = await connectToAll(ports, endpoints);
  if (reached.length === 0) return { kind: "undecided" };
  const related = reached.filter((one) => reached.some((other) => isRelated(one, other)));
  if (related.length === 0) return { kind: "oneCluster" };
  const replies = await Promise.all(
    related.map(async ({ endpoint }) => {
      const status = await ports.statusOf(endpoint);
      // Until a node has loaded its data, it reports 0 as its term and its revision.
      return status === undefined || status.term === 0 ? [] : [{ endpoint, status }];
    }),
  );
  // A restore or rebuild starts above the revisions of all earlier clusters.
  const [newest, ...others] = replies.flat().sort((a, b) => b.status.revision - a.status.revision);
  const older = others.filter(({ status }) => status.clusterId !== newest?.status.clusterId);
  if (newest === undefined || older.length === 0) return { kind: "undecided" };
  const rival = older.find(({ status }) => status.leader !== "");
  if (rival === undefined) return { kind: "newest", ...newest };
  const message =
    `The endpoints belong to two clusters of the same origin, and both could grant the same lock. ${newest.endpoint} ` +
    `is in the newer cluster ${newest.status.clusterId}, which a restore or rebuild created. ${rival.endpoint} is in ` +
    `the older cluster ${rival.status.clusterId}. Stop the older cluster, or list only the endpoints of one.`;
  return { kind: "newest", ...newest, conflict: new QuorateError("WRONG_CLUSTER", message) };
}

/** Returns true if the connections lead to two clusters of the same origin. */
export function isRelated(one: Connection, other: Connection): boolean {
  return one.clusterId !== other.clusterId && isSameLineage(one.clusterId, other.clusterId);
}

async function connectToAll(
  ports: SurveyPorts,
  endpoints: readonly string[],
): Promise<readonly Connection[]> {
  const reached: Connection[] = [];
  const first = deferred();
  const all = Promise.allSettled(
    endpoints.map(async (endpoint) => {
      reached.push(await ports.connect(endpoint));
      first.resolve();
    }),
  );
  await Promise.race([first.promise, all]);
  await withTimeout(ports.clock, othersWaitMs, all);
  if (reached.some(({ seesOtherCluster }) => seesOtherCluster)) await all;
  return reached;
}
