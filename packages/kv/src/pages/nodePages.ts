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
import { type NodeStatus, scheduled, type WorkQueue } from "@quorate/raft";
import type { Page, PageRequest, Pages } from "@quorate/transport";
import { type MetricSources, NodeMetrics } from "./nodeMetrics.ts";
import { type WatchPageSources, watchPage } from "./watchPage.ts";

/** A node is not ready if it has more committed entries than this left to apply. */
const maxLag = 10_000;

type PageSources = MetricSources & WatchPageSources;

interface Opened {
  readonly sources: PageSources;
  readonly metrics: NodeMetrics;
  /** All HTTP requests together get the share of one client connection. Health checks bypass it. */
  readonly queue: WorkQueue;
}

export class NodePages {
  #node: Opened | undefined;

  /** Called once the node has started. */
  open(sources: PageSources): void {
    this.#node = {
      sources,
      metrics: new NodeMetrics(sources),
      queue: sources.raft.scheduler.queue("client"),
    };
  }

  answer(request: PageRequest): ReturnType<Pages> {
    switch (request.path) {
      case "/healthz":
        return this.#health(() => undefined);
      case "/readyz":
        return this.#health(whyNotReady);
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
          watchPage(node.sources, request, (make) => render(node, request, make)),
        );
      default:
        return undefined;
    }
  }

  #health(why: (status: NodeStatus) => string | undefined): Page {
    if (this.#node === undefined) return words(503, "This node is starting.");
    const status = this.#node.sources.raft.status();
    const reason = status.standing === "closed" ? "This node is closed." : why(status);
    return reason === undefined ? words(200, "ok") : words(503, reason);
  }

  #trusted<T>({ isTrusted }: PageRequest, page: (node: Opened) => T): T | Page {
    if (!isTrusted) {
      return words(401, "This endpoint requires the shared secret. Send the header Authorization: Bearer SECRET.");
    }
    return this.#node === undefined ? words(503, "This node is starting.") : page(this.#node);
  }
}

/** Renders a response within the node's time budget, and counts it as unsent until its request ends. */
function render(
  { sources, queue }: Opened,
  { signal, disconnect }: PageRequest,
  make: () => Page,
): Promise<Page> {
  const { unsent } = sources.server;
  return scheduled(queue, () => {
    if (signal.aborted) return words(503, "The request was aborted.");
    const page = make();
    const bytes = Buffer.byteLength(page.body);
    if (!unsent.hasRoom(0, bytes)) return words(503, "This node has too many unsent responses. Try again.");
    const recipient = { disconnect };
    signal.addEventListener("abort", () => unsent.forget(recipient), { once: true });
    unsent.track(recipient, bytes);
    unsent.startPolling();
    return page;
  });
}

function whyNotReady(status: NodeStatus): string | undefined {
  if (status.waitsFor !== undefined) return status.waitsFor;
  if (status.leader === undefined) return "This node has no leader.";
  if (status.isBehind) return "This node is receiving a snapshot.";
  const lag = status.commitIndex - status.appliedIndex;
  return lag > maxLag ? `This node has ${lag} committed entries still to apply.` : undefined;
}

function words(status: number, sentence: string): Page {
  return { status, contentType: "text/plain; charset=utf-8", body: `${sentence}\n` };
}
