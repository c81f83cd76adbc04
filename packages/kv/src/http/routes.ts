/**
 * The node's HTTP endpoints, served on the same port as peers and clients. They return 503 while the node
 * starts.
 *
 *     /healthz   liveness: the process responds
 *     /readyz    readiness: the node can serve requests
 *     /metrics   Prometheus metrics
 *     /v1/watch  long-polling watch
 */
import { metricsText, metricsType } from "@quorate/client/internal";
import type { AccessLevel } from "@quorate/protocol";
import { type NodeStatus, scheduled, type WorkQueue } from "@quorate/raft";
import type { HttpRequest, HttpResponse, HttpRoutes } from "@quorate/transport";
import type { AuditLog } from "../server/access/audit.ts";
import type { Guard } from "../server/access/guard.ts";
import { type MetricSources, NodeMetrics } from "./metrics.ts";
import { handleWatch, type WatchSources } from "./watch.ts";

/** A node is not ready if its applied index is further behind the commit index than this. */
const maxLag = 10_000;

type RouteSources = MetricSources & WatchSources;

interface Opened {
  readonly sources: RouteSources;
  readonly metrics: NodeMetrics;
  /** The queue for all HTTP requests except health checks. It gets as much time as one client connection. */
  readonly queue: WorkQueue;
}

/** A route that returns keys or leases must also check their names with the guard. */
type Route =
  | { readonly access: "public"; handle(node: Opened): HttpResponse }
  | {
      readonly access: AccessLevel;
      handle(node: Opened, request: HttpRequest, guard: Guard): ReturnType<HttpRoutes>;
    };

export const httpRoutes: ReadonlyMap<string, Route> = new Map(
  Object.entries<Route>({
    "/healthz": { access: "public", handle: (node) => health(node, () => undefined) },
    "/readyz": { access: "public", handle: (node) => health(node, notReadyReason) },
    "/metrics": {
      access: "monitor",
      handle: (node, request) => ({
        queued: render(node, request, () => ({
          status: 200,
          contentType: metricsType,
          body: metricsText(node.metrics.gather()),
        })),
      }),
    },
    "/v1/watch": {
      access: "user",
      handle: (node, request, guard) =>
        handleWatch(node.sources, request, guard, (make) => render(node, request, make)),
    },
  }),
);

export class NodeRoutes {
  #node: Opened | undefined;

  /** Undefined while the node starts. */
  get audit(): AuditLog | undefined {
    return this.#node?.sources.server.access.audit;
  }

  /** Called once the node has started. */
  open(sources: RouteSources): void {
    this.#node = {
      sources,
      metrics: new NodeMetrics(sources),
      queue: sources.raft.scheduler.queue("client"),
    };
  }

  handle(request: HttpRequest): ReturnType<HttpRoutes> {
    const route = httpRoutes.get(request.path);
    const node = this.#node;
    if (route === undefined) return undefined;
    if (node === undefined) return textResponse(503, "This node is starting.");
    if (route.access === "public") return route.handle(node);
    const guard = node.sources.server.access.authenticate(request.caller);
    if ("code" in guard) {
      if (guard.code === "STARTING") return textResponse(503, guard.reason);
      return textResponse(401, `${guard.reason} Send the header Authorization: Bearer TOKEN.`);
    }
    const lacking = guard.lacks(route.access);
    if (lacking !== undefined) return textResponse(403, guard.deny(request.path, lacking).message);
    return route.handle(node, request, guard);
  }
}

function health({ sources }: Opened, check: (status: NodeStatus) => string | undefined): HttpResponse {
  const status = sources.raft.status();
  const reason = status.lifecycle === "closed" ? "This node is closed." : check(status);
  return reason === undefined ? textResponse(200, "ok") : textResponse(503, reason);
}

/** Renders a response within the node's time budget, and counts it as unsent until its request ends. */
function render(
  { sources, queue }: Opened,
  { signal, disconnect }: HttpRequest,
  make: () => HttpResponse,
): Promise<HttpResponse> {
  const { unsent } = sources.server;
  return scheduled(queue, () => {
    if (signal.aborted) return textResponse(503, "The request was aborted.");
    const response = make();
    const bytes = Buffer.byteLength(response.body);
    if (!unsent.hasRoom(0, bytes))
      return textResponse(503, "This node has too many unsent responses. Try again.");
    const recipient = { disconnect };
    signal.addEventListener("abort", () => unsent.forget(recipient), { once: true });
    unsent.track(recipient, bytes);
    unsent.startPolling();
    return response;
  });
}

function notReadyReason(status: NodeStatus): string | undefined {
  if (status.membership === "client") return undefined;
  if (status.notReadyReason !== undefined) return status.notReadyReason;
  if (status.membership === "none") return "This node is not a member of its cluster.";
  if (status.leader === undefined) return "This node has no leader.";
  if (status.isBehind) return "This node is receiving a snapshot.";
  const lag = status.commitIndex - status.appliedIndex;
  return lag > maxLag ? `This node has ${lag} committed entries still to apply.` : undefined;
}

function textResponse(status: number, message: string): HttpResponse {
  return { status, contentType: "text/plain; charset=utf-8", body: `${message}\n` };
}
