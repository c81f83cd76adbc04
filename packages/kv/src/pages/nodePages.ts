/**
 * The pages of a node, on the port where peers and clients connect: whether it lives, whether it serves, and what it
 * can be watched by. Made when somebody asks; until the node runs, every page says that it starts.
 *
 *     /healthz   the process serves                  for whoever would restart it
 *     /readyz    requests are served from here       for whoever would send it some
 *     /metrics   for Prometheus
 *     /v1/watch  changes of keys, waited for (watchPage.ts)
 *
 * The last two ask for the shared secret where there is one.
 */
import { metricsText, metricsType } from "@quorate/client/internal";
import { type NodeStatus, scheduled, type WorkQueue } from "@quorate/raft";
import type { Page, PageRequest, Pages } from "@quorate/transport";
import { type MetricSources, NodeMetrics } from "./nodeMetrics.ts";
import { type WatchPageSources, watchPage } from "./watchPage.ts";

/** Entries that a node may be behind the commit index and still count as ready. */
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

  /** From now on, of this node. */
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
      return words(401, "This is for those who know the shared secret: authorization: Bearer SECRET.");
    }
    return this.#node === undefined ? words(503, "This node is starting.") : page(this.#node);
  }
}

/** Makes a page within the node's time budget, and counts it as an unsent response until its request ends. */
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
  if (status.leader === undefined) return "This node knows no leader.";
  if (status.isBehind) return "This node is being sent a snapshot.";
  const lag = status.commitIndex - status.appliedIndex;
  return lag > maxLag ? `This node has ${lag} committed entries still to apply.` : undefined;
}

function words(status: number, sentence: string): Page {
  return { status, contentType: "text/plain; charset=utf-8", body: `${sentence}\n` };
}
