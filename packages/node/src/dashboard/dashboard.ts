/** Answers the requests of the dashboard. The node does work for the dashboard only while a page is open. */

import { invalidArgument, onAbort, QuorateError, type Steps } from "@quorate/base";
import type { ClusterStatus, NodeReport } from "@quorate/client";
import { type ClientCluster, deleteDeadLetter } from "@quorate/client/internal";
import { type Guard, notCaughtUp, publicWarningCodes } from "@quorate/kv";
import {
  type AccessLevel,
  type ByteString,
  mayRead,
  mayWrite,
  prefixRange,
  type Requirement,
  recipeKey,
  singleKeyRange,
  textOfByteString,
} from "@quorate/protocol";
import { nodeIdOf } from "@quorate/raft";
import type { HttpRequest, HttpResponse } from "@quorate/transport";
import type { AssembledNode } from "../assembleNode.ts";
import type { MetricSources } from "../http/metrics.ts";
import type { AlarmScan } from "../jobs/jobAlarms.ts";
import type { JobAlarms, Load, Member, Page, ProcessAction, Status } from "./browser/model.ts";
import { processSupervision } from "./supervision.ts";
import { maxCandidates, readRows, type View, type ViewRequest } from "./views.ts";

export type DashboardSources = MetricSources & Pick<AssembledNode, "status" | "local" | "node">;
type Render = (
  request: HttpRequest,
  guard: Guard,
  make: () => HttpResponse | Steps<HttpResponse>,
) => Promise<HttpResponse>;

/** The node queries the members' status at most once in this interval. All open pages share the result. */
const statusIntervalMs = 400;
const statusTimeoutMs = 1_000;
/** Limits the concurrent actions of a user, because each one opens its own client. */
const maxActions = 4;
const processActions: readonly ProcessAction[] = [
  "kill",
  "pause",
  "resume",
  "restart",
  "isolate",
  "reconnect",
];
const maxShownAlarms = 50;
const maxShownPrefixes = 100;

export class Dashboard {
  readonly #sources: DashboardSources;
  readonly #render: Render;
  #round: { readonly status: Promise<ClusterStatus>; readonly atMs: number } | undefined;
  readonly #alarms: AlarmScan;
  /** The user of each action that is in progress. */
  readonly #actions: (string | undefined)[] = [];

  constructor(sources: DashboardSources, alarms: AlarmScan, render: Render) {
    this.#alarms = alarms;
    this.#sources = sources;
    this.#render = render;
  }

  async status(request: HttpRequest, guard: Guard): Promise<HttpResponse> {
    const atMs = this.#sources.clock.nowMs();
    if (this.#round === undefined || atMs - this.#round.atMs > statusIntervalMs) {
      this.#round = { atMs, status: this.#sources.status({ timeoutMs: statusTimeoutMs }) };
    }
    return this.#round.status.then(
      (cluster) =>
        this.#render(
          request,
          guard,
          () => denial(request, guard, "user") ?? json(statusOf(this.#sources, cluster, guard)),
        ),
      failure,
    );
  }

  load(request: HttpRequest, guard: Guard): Promise<HttpResponse> {
    return this.#read(request, guard, "monitor", loadOf(this.#sources));
  }

  alarms(request: HttpRequest, guard: Guard): Promise<HttpResponse> {
    return this.#read(request, guard, "user", jobAlarmsOf(this.#alarms, guard));
  }

  list(view: View<unknown>, request: HttpRequest, guard: Guard): Promise<HttpResponse> {
    const { query } = request;
    const { host, clock } = this.#sources;
    const prefix = byteStringOfText(query.get("prefix") ?? "");
    // A cursor omits the prefix. It therefore cannot leave the range, and a long prefix is not sent twice.
    const cursor = Buffer.from(query.get("cursor") ?? "", "base64url").toString("latin1");
    const range = prefixRange(view.root === undefined ? "" : view.root + prefix);
    const selected = query.has("exact") ? singleKeyRange(range.from) : range;
    const asked: ViewRequest = {
      prefix: range.from,
      query,
      host,
      nowMs: clock.wallMs(),
      mayWrite: (key) => guard.lacks([mayWrite(key)]) === undefined,
    };
    function* page(): Steps<Page<unknown>> {
      const rest = selected === range &&
        cursor !== "" && { [view.isDescending ? "to" : "from"]: range.from + cursor };
      const { rows, next } = yield* readRows(host.store, view, { ...selected, ...rest }, asked);
      const isHiding = rows.length === 0 && cursor === "" && prefix !== "" && query.has("filtered");
      return {
        rows,
        next: next && Buffer.from(next.slice(range.from.length), "latin1").toString("base64url"),
        elsewhere: isHiding ? yield* prefixesWithRows(view, asked, guard) : [],
        nowMs: clock.wallMs(),
      };
    }
    return this.#read(request, guard, view.root === undefined ? "monitor" : [mayRead(range)], page());
  }

  transfer(request: HttpRequest, guard: Guard): Promise<HttpResponse> {
    const { query, signal } = request;
    return this.#act(request, guard, (cluster) =>
      cluster.transferLeadership({ target: query.get("node") ?? "", signal }),
    );
  }

  /** Breaks only the grants that the page has shown, and returns how many of them were still held. */
  breakLease(request: HttpRequest, guard: Guard): Promise<HttpResponse> {
    const { query, signal } = request;
    const terms = query.get("terms")?.split(",", maxCandidates) ?? [];
    return this.#act(request, guard, async ({ lease }) => {
      const name = query.get("name") ?? "";
      const breaks = terms.map((term) => lease.break(name, { ifTerm: Number(term), signal }));
      return (await Promise.all(breaks)).filter((wasHeld) => wasHeld).length;
    });
  }

  schedule(request: HttpRequest, guard: Guard): Promise<HttpResponse> {
    const { query, signal } = request;
    return this.#act(request, guard, (cluster) => {
      const schedule = cluster.schedule(query.get("name") ?? "");
      const action = chosen(query, ["trigger", "pause", "resume", "cancel", "retry"]);
      const run = query.get("run") ?? "";
      if (action === "cancel") return schedule.cancel(run, { signal });
      if (action === "retry") return schedule.retry(run, { signal });
      return action === "trigger" ? schedule.trigger({ signal }) : schedule[action]({ signal });
    });
  }

  queue(request: HttpRequest, guard: Guard): Promise<HttpResponse> {
    const { query, signal } = request;
    return this.#act(request, guard, (cluster) => {
      const queue = cluster.queue(query.get("name") ?? "");
      const id = query.get("id");
      const action = chosen(query, ["pause", "resume", "redrive", "delete"]);
      if (action === "delete") return deleteDeadLetter(cluster.raw, queue.name, id ?? "");
      return queue[action]({ signal, ...(id !== null && { id }) });
    });
  }

  control({ query, signal }: HttpRequest, guard: Guard): HttpResponse {
    const supervision = processSupervision();
    if (supervision === undefined) {
      return text(404, 'The dashboard can control only processes that were started by "quorate cluster".');
    }
    const states = supervision.states();
    const node = query.get("node") ?? "";
    const action = processActions.find((each) => each === query.get("action"));
    if (action === undefined || !Object.hasOwn(states, node)) return text(400, "Unknown node or action.");
    if (states[node]?.phase === "failed") {
      return text(409, 'This node has failed. See the output of "quorate cluster".');
    }
    if (action === "pause" && process.platform === "win32") {
      return text(409, "Windows cannot pause a process.");
    }
    const isLast = !Object.entries(states).some(([id, { phase }]) => id !== node && phase === "running");
    if (isLast && (action === "kill" || action === "pause")) {
      return text(409, "One node must keep running to serve the dashboard.");
    }
    this.#sources.server.access.audit.record(guard.actor, `${action}Process`, { node }, "requested");
    // Run the action only after the request has ended, because the action may kill or pause this node.
    onAbort(signal, () => supervision.control(node, action));
    return json(true);
  }

  /**
   * Checks the caller's permission and runs `steps`. Then checks the permission again, because it may have been revoked
   * between two steps.
   */
  async #read(
    request: HttpRequest,
    guard: Guard,
    required: AccessLevel | readonly Requirement[],
    steps: Steps<unknown>,
  ): Promise<HttpResponse> {
    const denied = denial(request, guard, required);
    if (denied !== undefined) return denied;
    if (!this.#sources.raft.hasCaughtUp) return failure(notCaughtUp());
    return this.#render(request, guard, function* () {
      const result = yield* steps;
      return denial(request, guard, required) ?? json(result);
    });
  }

  /** Sends the action with the caller's identity, so the leader checks the permission and writes the audit record. */
  async #act(
    { caller }: HttpRequest,
    guard: Guard,
    action: (cluster: ClientCluster) => Promise<unknown>,
  ): Promise<HttpResponse> {
    const user = guard.principal?.user;
    if (this.#actions.filter((each) => each === user).length >= maxActions) {
      return text(503, "Too many actions are in progress. Try again.");
    }
    const cluster = this.#sources.local.clientFor(caller);
    this.#actions.push(user);
    try {
      return json((await action(cluster)) ?? null);
    } catch (error) {
      return failure(error);
    } finally {
      await cluster.close();
      this.#actions.splice(this.#actions.indexOf(user), 1);
    }
  }
}

function chosen<const Action>(query: URLSearchParams, actions: readonly Action[]): Action {
  const action = actions.find((each) => each === query.get("action"));
  if (action === undefined) throw invalidArgument(`The action must be one of ${actions.join(", ")}.`);
  return action;
}

function byteStringOfText(text: string): ByteString {
  return Buffer.from(text).toString("latin1");
}

/** Returns the prefixes of the user's roles. Those with write permission come first, because they hold its jobs. */
function prefixesOf({ store }: DashboardSources["host"], guard: Guard): ByteString[] {
  const { users, roles } = store.access;
  const own = users.get(guard.principal?.user ?? "")?.roles ?? [];
  const permissions = own.flatMap((role) => roles.get(role)?.permissions ?? []).slice(0, maxShownPrefixes);
  const writable = permissions.filter(({ access }) => access === "write");
  return [...new Set([...writable, ...permissions].map(({ prefix }) => prefix))];
}

/** Returns the widest prefixes that the user may read, and under which `view` has a row. */
function* prefixesWithRows(view: View<unknown>, asked: ViewRequest, guard: Guard): Steps<string[]> {
  const rangeOf = (prefix: ByteString) => prefixRange((view.root ?? "") + prefix);
  const isReadable = (prefix: ByteString) => guard.lacks([mayRead(rangeOf(prefix))]) === undefined;
  // The first item may be the hidden folder of internal keys.
  const start = { ...view, pageSize: 2 };
  const found: ByteString[] = [];
  for (const prefix of isReadable("") ? [""] : prefixesOf(asked.host, guard)) {
    const range = rangeOf(prefix);
    const { rows } = yield* readRows(asked.host.store, start, range, { ...asked, prefix: range.from });
    if (rows.length > 0) found.push(prefix);
  }
  return found.filter(isReadable).map(textOfByteString);
}

function* jobAlarmsOf(scan: AlarmScan, guard: Guard): Steps<JobAlarms> {
  const found = yield* scan.read(maxShownAlarms, guard);
  const alarms = found.alarms.map(({ kind, name, message, error }) => {
    const key = byteStringOfText(kind === "lead" ? name : recipeKey(kind, name));
    return { kind, name, message, error, isReadable: guard.lacks([mayRead(prefixRange(key))]) === undefined };
  });
  return { ...found, alarms };
}

/** Returns one line for each warning, with the nodes that report it. */
export function warningLines(nodes: readonly Pick<NodeReport, "id" | "warnings">[]): string[] {
  const lines = new Map<string, { readonly ids: Set<string | null>; readonly message: string }>();
  for (const { id, warnings } of nodes) {
    for (const { code, message } of warnings) {
      // All nodes describe the same store, but their figures differ while it changes.
      const key = code === "QUOTA_LOW" ? code : message;
      const line = lines.get(key) ?? { ids: new Set(), message };
      line.ids.add(id);
      lines.set(key, line);
    }
  }
  return [...lines.values()].map(
    ({ ids, message }) => `${ids.size === 1 ? "Node" : "Nodes"} ${[...ids].join(", ")}: ${message}`,
  );
}

function stateLine(nodes: readonly Pick<Member, "id">[], state: string): string[] {
  const ids = nodes.map(({ id }) => id).join(", ");
  if (nodes.length === 0) return [];
  return [nodes.length === 1 ? `Node ${ids} is ${state}.` : `Nodes ${ids} are ${state}.`];
}

/** Adds the supervisor's reports of the nodes that a partition hides from the node `ownId`. */
function withHiddenNodes(cluster: ClusterStatus, ownId: string): ClusterStatus {
  const states = processSupervision()?.states() ?? {};
  if (!Object.values(states).some(({ isIsolated }) => isIsolated)) return cluster;
  const nodes = cluster.nodes.map((node) => {
    const state = node.id === null ? undefined : states[node.id];
    const isHidden = state?.phase === "running" && (state.isIsolated || states[ownId]?.isIsolated);
    return isHidden ? { ...node, ...state.summary } : node;
  });
  const raftTerm = Math.max(...nodes.map((node) => node.raftTerm ?? 0));
  const leader = nodes.find((node) => node.role === "leader" && node.raftTerm === raftTerm)?.id ?? null;
  return { ...cluster, nodes, raftTerm, leader };
}

function statusOf({ raft, host }: DashboardSources, reached: ClusterStatus, guard: Guard): Status {
  const own = raft.status();
  const cluster = withHiddenNodes(reached, nodeIdOf(own.member));
  const { raftTerm: term, revision } = cluster;
  // The `peers` option may go on listing a node that autopilot has replaced.
  const nodes = cluster.nodes.flatMap(({ id, ...node }) => (id === null ? [] : { id, ...node }));
  const isMonitor = guard.lacks("monitor") === undefined;
  const committed = Math.max(0, ...nodes.map(({ commitIndex }) => commitIndex ?? 0));
  const learners: string[] = own.configuration?.learners.map(({ id }) => nodeIdOf(id)) ?? [];
  const members = nodes.map(
    ({ id, endpoint, role, raftTerm: term, appliedIndex, release, supportedVersion }): Member => ({
      id,
      endpoint,
      role: role === "follower" && learners.includes(id) ? "learner" : role,
      term,
      appliedIndex,
      release,
      supportedVersion,
      lag: appliedIndex === null || role === "client" ? null : Math.max(0, committed - appliedIndex),
      process: processSupervision()?.states()[id]?.phase,
      isIsolated: processSupervision()?.states()[id]?.isIsolated,
    }),
  );
  const reports = nodes
    .filter(({ role }) => role !== "unreachable")
    .map(({ id, warnings }) => ({
      id,
      warnings: warnings.filter(({ code }) => isMonitor || publicWarningCodes.includes(code)),
    }));
  const isolated = members.filter(({ isIsolated }) => isIsolated);
  const unreachable = members.filter(({ role }) => role === "unreachable");
  const alarms = [
    ...(cluster.leader === null ? ["The cluster has no leader, so it cannot accept writes."] : []),
    ...stateLine(isolated, "isolated"),
    ...stateLine(unreachable, "unreachable"),
    ...warningLines(reports),
  ];
  return {
    node: nodeIdOf(own.member),
    isStale: !raft.hasCaughtUp || own.notReadyReason !== undefined,
    leader: cluster.leader,
    term,
    revision,
    version: cluster.version,
    members,
    alarms,
    user: guard.principal?.user,
    isMonitor,
    isAdmin: guard.lacks("admin") === undefined,
    prefixes: prefixesOf(host, guard).map(textOfByteString),
  };
}

function* loadOf(sources: DashboardSources): Steps<Load> {
  const { raft, host, server, clock } = sources;
  yield;
  const { write, read, renewal } = server.requestCounts.read();
  const kinds = [write, read, renewal];
  const { pairs, sessions, bytes, leaseBytes, limits } = host.store;
  return {
    node: nodeIdOf(raft.member),
    atMs: clock.nowMs(),
    counts: [...kinds.map(({ completed }) => completed), write.failed + read.failed + renewal.failed],
    buckets: write.latency.buckets.map(([boundMs], at) => [
      boundMs,
      kinds.reduce((sum, { latency }) => sum + (latency.buckets[at]?.[1] ?? 0), 0),
    ]),
    keys: pairs.size,
    sessions: sessions.size,
    usedBytes: bytes + leaseBytes,
    quotaBytes: limits.quotaBytes,
  };
}

function denial(
  { path }: HttpRequest,
  guard: Guard,
  required: AccessLevel | readonly Requirement[],
): HttpResponse | undefined {
  const lacking = guard.lacks(required);
  return lacking === undefined ? undefined : text(403, guard.deny(path, lacking).message);
}

function failure(error: unknown): HttpResponse {
  if (!(error instanceof QuorateError)) throw error;
  if (error.code === "PERMISSION_DENIED") return text(403, error.message);
  return text(error.retryable || error.code === "CLOSED" ? 503 : 400, error.message);
}

function json(value: unknown): HttpResponse {
  return { status: 200, contentType: "application/json", body: JSON.stringify(value) };
}

function text(status: number, message: string): HttpResponse {
  return { status, contentType: "text/plain; charset=utf-8", body: `${message}\n` };
}
