/**
 * The node's HTTP endpoints, served on the same port as peers and clients. They return 503 while the node
 * starts.
 *
 *     /healthz   liveness: the process responds
 *     /readyz    readiness: the node can serve requests
 *     /metrics   Prometheus metrics
 *     /v1/watch  long-polling watch
 *
 * The last two require the shared secret if one is configured.
 */
import { metricsText, metricsType } from "@quorate/client/internal";
import { hasFullAccess, type NodeStatus, scheduled, type WorkQueue } from "@quorate/raft";
import type { HttpRequest, HttpResponse, HttpRoutes } from "@quorate/transport";
import { type MetricSources, NodeMetrics } from "./metrics.ts";
import { handleWatch, type WatchSources } from "./watch.ts";

/** A node is not ready if it has more committed entries than this left to apply. */
const maxLag = 10_000;

type RouteSources = MetricSources & WatchSources;

interface Opened {
  readonly sources: RouteSources;
  readonly metrics: NodeMetrics;
  /** The queue for all HTTP requests except health checks. It gets as much time as one client connection. */
  readonly queue: WorkQueue;
}

export class NodeRoutes {
  #node: Opened | undefined;

  /** Called once the node has started. */
  open(sources: RouteSources): void {
    this.#node = {
      sources,
      metrics: new NodeMetrics(sources),
      queue: sources.raft.scheduler.queue("client"),
    };
  }

  handle(request: HttpRequest): ReturnType<HttpRoutes> {
    switch (request.path) {
      case "/healthz":
        return this.#health(() => undefined);
      case "/readyz":
        return this.#health(notReadyReason);
      case "/metrics":
        return this.#trusted(request, (node) => ({
          queued: render(node, request, () => ({
            status: 200,
            contentType: metricsType,
            body: metricsText(node.metrics.gather()),
          })),
        }));
      case "/v1/watch":
        return this.#trusted(request, (node) =>
          handleWatch(node.sources, request, (make) => render(node, request, make)),
        );
      default:
        return undefined;
    }
  }

  #health(check: (status: NodeStatus) => string | undefined): HttpResponse {
    if (this.#node === undefined) return textResponse(503, "This node is starting.");
    const status = this.#node.sources.raft.status();
    const reason = status.lifecycle === "closed" ? "This node is closed." : check(status);
    return reason === undefined ? textResponse(200, "ok") : textResponse(503, reason);
  }

  #trusted<T>({ caller }: HttpRequest, response: (node: Opened) => T): T | HttpResponse {
    if (!hasFullAccess(caller)) {
      return textResponse(
        401,
        "This endpoint requires the shared secret. Send the header Authorization: Bearer SECRET.",
      );
    }
    return this.#node === undefined ? textResponse(503, "This node is starting.") : response(this.#node);
  }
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
  if (status.notReadyReason !== undefined) return status.notReadyReason;
  if (status.leader === undefined) return "This node has no leader.";
  if (status.isBehind) return "This node is receiving a snapshot.";
  const lag = status.commitIndex - status.appliedIndex;
  return lag > maxLag ? `This node has ${lag} committed entries still to apply.` : undefined;
}

function textResponse(status: number, message: string): HttpResponse {
  return { status, contentType: "text/plain; charset=utf-8", body: `${message}\n` };
}
