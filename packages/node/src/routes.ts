/**
 * The node's HTTP endpoints, served on the same port as peers and clients. They return 503 while the node
 * starts.
 *
 *     /healthz   liveness: the process responds
 *     /readyz    readiness: the operator may stop the next node
 *     /metrics   Prometheus metrics
 *     /ui        the dashboard, if it is enabled
 */
import { type Steps, scheduledSteps, type WorkQueue } from "@quorate/base";
import { metricsType } from "@quorate/client/internal";
import { type AuditLog, type Guard, notCaughtUp } from "@quorate/kv";
import { type AccessLevel, notReadyText, revokedDrainMs } from "@quorate/protocol";
import type { HttpRequest, HttpResponse, HttpRoutes } from "@quorate/transport";
import { Dashboard, type DashboardSources } from "./dashboard/dashboard.ts";
import { assetResponse, isMemberOrigin, pageResponse } from "./dashboard/page.ts";
import {
  groupsView,
  keysView,
  leasesView,
  messagesView,
  queuesView,
  runsView,
  schedulesView,
  sessionsView,
  shardsView,
  type View,
} from "./dashboard/views.ts";
import { type MetricSources, NodeMetrics } from "./http/metrics.ts";
import type { AlarmScan } from "./jobs/jobAlarms.ts";
import type { NodeControl } from "./nodeControl.ts";

type RouteSources = MetricSources &
  DashboardSources & { readonly node: Pick<NodeControl, "status">; readonly ui?: boolean | undefined };

interface Opened {
  readonly sources: RouteSources;
  readonly metrics: NodeMetrics;
  readonly dashboard: Dashboard;
  /** The queue for metrics. It gets as much processing time as one client connection. */
  readonly queue: WorkQueue;
}

/**
 * A route that returns keys or leases must also use the `Guard` to check that the caller may read those keys or leases.
 */
type Route =
  | {
      readonly access: "public";
      readonly method?: never;
      handle(node: Opened, request: HttpRequest): ReturnType<HttpRoutes>;
    }
  | {
      readonly access: AccessLevel;
      /** Default: GET. */
      readonly method?: "POST";
      handle(node: Opened, request: HttpRequest, guard: Guard): ReturnType<HttpRoutes>;
    };

const page: Route = { access: "public", handle: ({ sources }, request) => pageResponse(sources, request) };
const asset: Route = { access: "public", handle: (_node, { path }) => ({ queued: assetResponse(path) }) };

function view(access: AccessLevel, rows: View<unknown>): Route {
  return {
    access,
    handle: ({ dashboard }, request, guard) => ({ queued: dashboard.list(rows, request, guard) }),
  };
}

function action(
  access: AccessLevel,
  name: "transfer" | "breakLease" | "control" | "schedule" | "queue",
): Route {
  return {
    access,
    method: "POST",
    handle: ({ dashboard }, request, guard) => dashboard[name](request, guard),
  };
}

export const httpRoutes: ReadonlyMap<string, Route> = new Map(
  Object.entries<Route>({
    "/healthz": {
      access: "public",
      handle: ({ sources }) =>
        probe(sources.node.status().standing === "closed" ? "This node is closed." : undefined),
    },
    "/readyz": {
      access: "public",
      handle: ({ sources }) => probe(notReadyText(sources.raft.status().notReadyReason)),
    },
    "/metrics": {
      access: "monitor",
      handle: (node, request, guard) => ({
        queued: render(node, request, guard, function* () {
          return { status: 200, contentType: metricsType, body: yield* node.metrics.text() };
        }),
      }),
    },
    "/ui": page,
    "/ui/": page,
    "/ui/app.js": asset,
    "/ui/app.css": asset,
    "/ui/icon.svg": asset,
    "/ui/api/status": {
      access: "user",
      handle: ({ dashboard }, request, guard) => dashboard.status(request, guard),
    },
    "/ui/api/load": {
      access: "monitor",
      handle: ({ dashboard }, request, guard) => ({ queued: dashboard.load(request, guard) }),
    },
    "/ui/api/alarms": {
      access: "user",
      handle: ({ dashboard }, request, guard) => ({ queued: dashboard.alarms(request, guard) }),
    },
    "/ui/api/sessions": view("monitor", sessionsView),
    "/ui/api/keys": view("user", keysView),
    "/ui/api/leases": view("user", leasesView),
    "/ui/api/schedules": view("user", schedulesView),
    "/ui/api/runs": view("user", runsView),
    "/ui/api/groups": view("user", groupsView),
    "/ui/api/shards": view("user", shardsView),
    "/ui/api/queues": view("user", queuesView),
    "/ui/api/messages": view("user", messagesView),
    "/ui/api/schedule": action("user", "schedule"),
    "/ui/api/queue": action("user", "queue"),
    "/ui/api/transfer": action("admin", "transfer"),
    "/ui/api/break": action("admin", "breakLease"),
    "/ui/api/process": action("admin", "control"),
  }),
);

export class NodeRoutes {
  #node: Opened | undefined;

  /** Undefined while the node starts. */
  get audit(): AuditLog | undefined {
    return this.#node?.sources.server.access.audit;
  }

  /** Called once the node has started. */
  open(sources: RouteSources & { readonly alarms: AlarmScan }): void {
    // All open dashboards share a queue, which gets as much processing time as one client connection.
    const pages = { sources, queue: sources.raft.scheduler.queue("client") };
    const { alarms } = sources;
    this.#node = {
      sources,
      metrics: new NodeMetrics(sources, alarms),
      dashboard: new Dashboard(sources, alarms, (request, guard, make) =>
        render(pages, request, guard, make),
      ),
      queue: sources.raft.scheduler.queue("client"),
    };
  }

  /** Allows cross-origin calls from another member's dashboard, so that the page keeps working if that member fails. */
  isShared(origin: string, path: string): boolean {
    const sources = this.#node?.sources;
    return sources?.ui === true && path.startsWith("/ui/api/") && isMemberOrigin(sources, origin);
  }

  handle(request: HttpRequest): ReturnType<HttpRoutes> {
    const route = httpRoutes.get(request.path);
    const node = this.#node;
    if (route === undefined) return undefined;
    if (node === undefined) return textResponse(503, "This node is starting.");
    if (request.path.startsWith("/ui") && !node.sources.ui) {
      return textResponse(404, "The dashboard is not enabled on this node.");
    }
    const { method = "GET" } = route;
    if (request.method !== method) return textResponse(405, `Method not allowed. Use ${method}.`);
    // Prevents CSRF: a form cannot set this header, and a cross-origin script needs a preflight request to set it.
    if (method === "POST" && request.headers["x-requested-with"] !== "quorate") {
      return textResponse(403, "Send the header X-Requested-With: quorate.");
    }
    if (route.access === "public") return route.handle(node, request);
    const guard = node.sources.server.access.authenticate(request.caller);
    if ("code" in guard) {
      if (guard.code === "STARTING") return textResponse(503, guard.reason);
      return textResponse(401, `${guard.reason}\nSend the header Authorization: Bearer TOKEN.`);
    }
    const lacking = guard.lacks(route.access);
    if (lacking !== undefined) {
      // The user may have received the role in an entry that this node has not applied again since its restart.
      if (!node.sources.raft.hasCaughtUp) return textResponse(503, notCaughtUp().message);
      return textResponse(403, guard.deny(request.path, lacking).message);
    }
    request.authenticated();
    // The delay lets a waiting request receive its error. After that, unread responses are discarded.
    const stopListening = guard.onRevoked(() => {
      if (guard.lacks(route.access) !== undefined) {
        node.sources.clock.after(revokedDrainMs, request.disconnect);
      }
    });
    request.signal.addEventListener("abort", stopListening, { once: true });
    return countRequest(guard, request) ?? route.handle(node, request, guard);
  }
}

/** Counts the request towards its user's share until it ends. Returns a response if the share is used up. */
function countRequest({ account }: Guard, { maxLongPolls, signal }: HttpRequest): HttpResponse | undefined {
  if (account.share === 1) return undefined;
  const refusal = account.refusal("httpRequests", maxLongPolls);
  if (refusal !== undefined) return textResponse(503, `${refusal} Try again.`);
  account.add("httpRequests", 1);
  signal.addEventListener("abort", () => account.add("httpRequests", -1), { once: true });
  return undefined;
}

function probe(problem: string | undefined): HttpResponse {
  return problem === undefined ? textResponse(200, "ok") : textResponse(503, problem);
}

/**
 * Builds a response when the node's scheduler has time for it. Until the request ends, the response counts towards the
 * node's limit on unsent bytes.
 */
async function render(
  { sources, queue }: Pick<Opened, "sources" | "queue">,
  { signal, disconnect }: HttpRequest,
  { account }: Guard,
  make: () => HttpResponse | Steps<HttpResponse>,
): Promise<HttpResponse> {
  const { unsent } = sources.server;
  function* build(): Steps<HttpResponse> {
    const made = make();
    const response = "status" in made ? made : yield* made;
    const bytes = Buffer.byteLength(response.body);
    if (!unsent.hasRoom(0, bytes, account)) {
      return textResponse(503, "This node has too many unsent responses. Try again.");
    }
    const recipient = { disconnect, account };
    signal.addEventListener("abort", () => unsent.forget(recipient), { once: true });
    unsent.track(recipient, bytes);
    unsent.startPolling();
    return response;
  }
  const response = await scheduledSteps(queue, build(), () => signal.aborted);
  return response ?? textResponse(503, "The request was aborted.");
}

function textResponse(status: number, message: string): HttpResponse {
  return { status, contentType: "text/plain; charset=utf-8", body: `${message}\n` };
}
