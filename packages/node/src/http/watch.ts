/**
 * A long-polling watch for HTTP clients.
 *
 *     GET /v1/watch?prefix=jobs/            ─► { "events": [], "next": 125 }      the starting revision
 *     GET /v1/watch?prefix=jobs/&from=125   ─► { "events": [ … ], "next": 131 }   waits for changes
 *     GET /v1/watch?prefix=jobs/&from=131   …
 *
 * A client that passes each `next` as `from` receives every change exactly once, in order.
 */
import { isUtf8 } from "node:buffer";
import { AbortScope, type Clock, invalidArgument, QuorateError, withTimeout } from "@quorate/base";
import type { ChangeEvent, KeySet, KeyValueStore, Watch, WatchEvent } from "@quorate/client";
import { bytesOnly, CompactedError, clusterChanged } from "@quorate/client/internal";
import type { Guard, MachineHost } from "@quorate/kv";
import { mayRead, prefixRange, type Requirement, utf8ByteString } from "@quorate/protocol";
import type { RaftNode, Steps } from "@quorate/raft";
import type { HttpRequest, HttpResponse } from "@quorate/transport";
import { parseJson } from "../jobs/userData.ts";

/** Builds a response when the node has time for it. */
export type Render = (make: () => HttpResponse | Steps<HttpResponse>) => Promise<HttpResponse>;

export interface WatchSources {
  readonly kv: KeyValueStore;
  readonly host: Pick<MachineHost, "store">;
  readonly clock: Clock;
  readonly raft: Pick<RaftNode<unknown>, "status">;
}

interface WatchQuery {
  readonly keys: KeySet;
  readonly required: Requirement;
  /** If undefined, the response contains only the starting revision. */
  readonly from: number | undefined;
  readonly timeoutMs: number;
}

interface Changes {
  readonly events: readonly ChangeEvent[];
  readonly next: number;
}

const defaultTimeoutMs = 30_000;
const maxTimeoutMs = 300_000;
/** A response ends after this many events, but never in the middle of a revision. */
const maxEvents = 1_000;
/** A response ends after this many bytes of values, but never in the middle of a revision. */
const maxBytes = 1_048_576;
/** A longer JSON value is returned as a string, because validating it could stall the node. */
const maxParsedBytes = 65_536;

export async function handleWatch(
  sources: WatchSources,
  { query, signal }: HttpRequest,
  guard: Guard,
  render: Render,
): Promise<HttpResponse> {
  try {
    const params = readQuery(query);
    const cluster = clusterOf(sources, query.get("cluster"));
    const found = await authorizedChanges(sources, params, guard, signal);
    return await render(() => responseOf(found, cluster));
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    const { code, message, retryable } = error;
    const oldestRevision = error instanceof CompactedError ? { oldestRevision: error.oldestRevision } : {};
    return json(statusOf(code), { error: { code, message, retryable, ...oldestRevision } });
  }
}

/** Returns the id of this node's cluster. Throws if the request resumes a watch of another cluster. */
function clusterOf({ raft }: WatchSources, expected: string | null): string {
  const { clusterId } = raft.status();
  if (clusterId === undefined) {
    throw new QuorateError("UNAVAILABLE", "This node does not belong to a cluster yet.", { retryable: true });
  }
  if (expected !== null && expected !== clusterId) throw clusterChanged(expected, clusterId);
  return clusterId;
}

/** The local client has full access, so the permissions of the caller are checked here. */
async function authorizedChanges(
  sources: WatchSources,
  params: WatchQuery,
  guard: Guard,
  signal: AbortSignal,
): Promise<Changes> {
  if (guard.principal === undefined) return changes(sources, params, signal);
  const { store } = sources.host;
  const denied = new AbortController();
  using stop = new AbortScope(signal, denied.signal);
  const check = (): void => {
    const lacking = guard.lacks([params.required]);
    if (lacking !== undefined) denied.abort(guard.deny("/v1/watch", lacking));
  };
  check();
  denied.signal.throwIfAborted();
  const cancel = guard.onRevoked(check);
  try {
    const found = await changes(sources, params, stop.signal);
    // Return only events that this node has applied. The local client may have received newer events from another node.
    // The caller's permission may have been revoked before those events, and this node would not know about the
    // revocation yet.
    if ((found.events.at(-1)?.revision ?? 0) <= store.revision) return found;
    throw new QuorateError("UNAVAILABLE", "This node is behind. Try again.", { retryable: true });
  } finally {
    cancel();
    denied.signal.throwIfAborted();
  }
}

async function changes(
  { kv, clock }: WatchSources,
  params: WatchQuery,
  signal: AbortSignal,
): Promise<Changes> {
  const { keys, from } = params;
  const options = { from, progress: true, signal, [bytesOnly]: true } as const;
  const watch = kv.watch(keys, options);
  try {
    return await collectChanges(watch, params, clock);
  } finally {
    await watch.return();
  }
}

async function collectChanges(
  watch: Watch<WatchEvent>,
  { from, timeoutMs }: WatchQuery,
  clock: Clock,
): Promise<Changes> {
  if (from === undefined) return { events: [], next: (await watch.started({ timeoutMs })).revision + 1 };
  const events: ChangeEvent[] = [];
  let next = from;
  let whole = 0;
  let bytes = 0;
  const endMs = clock.nowMs() + timeoutMs;
  for (;;) {
    // Wait only for the first revision. After that, take the events that have already arrived.
    const waitMs = whole > 0 ? 0 : endMs - clock.nowMs();
    const event = await withTimeout(clock, Math.max(0, waitMs), watch.next());
    if (event?.value === undefined) break;
    if (event.value.kind !== "progress") events.push(event.value);
    if (event.value.kind === "put") bytes += event.value.entry.bytes.length;
    if (event.value.kind === "progress" || event.value.last) {
      next = event.value.revision + 1;
      whole = events.length;
    }
    if (whole >= maxEvents || (bytes >= maxBytes && whole === events.length)) break;
  }
  return { events: events.slice(0, whole), next };
}

function readQuery(query: URLSearchParams): WatchQuery {
  const [key, prefix] = [query.get("key"), query.get("prefix")];
  if ((key === null) === (prefix === null))
    throw invalidArgument("Specify exactly one of ?key=KEY and ?prefix=PREFIX.");
  const bytes = utf8ByteString(key ?? prefix ?? "") ?? "";
  return {
    required: mayRead(key === null ? prefixRange(bytes) : bytes),
    keys: key === null ? { prefix: prefix ?? "" } : { key },
    from: wholeNumber(query, "from", 1, Number.MAX_SAFE_INTEGER),
    timeoutMs: wholeNumber(query, "timeoutMs", 0, maxTimeoutMs) ?? defaultTimeoutMs,
  };
}

function wholeNumber(query: URLSearchParams, name: string, min: number, max: number): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  const value = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (value >= min && value <= max) return value;
  throw invalidArgument(`${name} must be an integer from ${min} to ${max}, but is "${text}".`);
}

function statusOf(code: string): number {
  switch (code) {
    case "INVALID_ARGUMENT":
    case "TOO_LARGE":
      return 400;
    case "PERMISSION_DENIED":
      return 403;
    case "CLUSTER_CHANGED":
    case "COMPACTED":
      return 410;
    default:
      return 503;
  }
}

function* responseOf({ events, next }: Changes, cluster: string): Steps<HttpResponse> {
  const texts: string[] = [];
  for (const event of events) yield void texts.push(eventAsJson(event));
  const body = `{"events":[${texts.join()}],"next":${next},"cluster":${JSON.stringify(cluster)}}\n`;
  return { status: 200, contentType: "application/json", body };
}

function eventAsJson(event: ChangeEvent): string {
  const { kind, key, keyBytes, revision } = event;
  // If the key is not valid UTF-8, `key` contains replacement characters.
  const exactKey = isUtf8(keyBytes) ? {} : { keyBase64: Buffer.from(keyBytes).toString("base64") };
  const change = { kind, key, ...exactKey, revision };
  if (event.kind !== "put") return JSON.stringify(change);
  const { bytes, format, createRevision, version } = event.entry;
  const fields = { ...change, format, createRevision, version };
  const value = Buffer.from(bytes).toString(format === "bytes" ? "base64" : "utf8");
  if (format !== "json") return JSON.stringify({ ...fields, value });
  if (parseJson(bytes, maxParsedBytes) === undefined)
    return JSON.stringify({ ...fields, value, unparsed: true });
  // Copy the stored text, because `JSON.stringify` overflows the stack if a value is nested deeply.
  return `${JSON.stringify(fields).slice(0, -1)},"value":${value}}`;
}

function json(status: number, body: object): HttpResponse {
  return { status, contentType: "application/json", body: `${JSON.stringify(body)}\n` };
}
