/** Runs operations against etcd or Quorate, and returns what a client observes in a form that can be compared. */
import { createHash } from "node:crypto";
import { expect, vi } from "vitest";
import { base64, RawClient, type Reply, type Stream } from "../client.ts";
import { contains, keys, type Operation, type Request } from "./operations.ts";

interface Watch {
  readonly request: Request;
  readonly start: number;
  events: NonNullable<Reply["events"]>;
  created?: Reply;
  canceled?: Reply;
  /** No later response may have an event at or below this revision. */
  complete: number;
}

interface WatchStream {
  readonly stream: Stream;
  readonly watches: Watch[];
  progressDue: number;
}

const until = (condition: () => unknown): Promise<unknown> =>
  vi.waitUntil(condition, { interval: 2, timeout: 30_000 });
const revisionOf = (event: Watch["events"][number] | undefined): number =>
  Number(event?.kv.mod_revision ?? 0);

export class Session {
  readonly #clients: readonly RawClient[];
  readonly #requestsProgress: boolean;
  /** A node has one gRPC stream. Each JSON watch has its own. */
  readonly #streams = new Map<number | symbol, WatchStream>();
  readonly #violations: string[] = [];
  readonly #revisions = { present: 1, compacted: 0 };

  /** etcd 3.4.23 reports progress too early, so only Quorate is asked for it, and checked by an invariant. */
  constructor(urls: readonly string[], target: "etcd" | "quorate") {
    this.#clients = urls.map((url) => new RawClient(url));
    this.#requestsProgress = target === "quorate";
  }

  async run(operation: Operation): Promise<unknown> {
    const { method, protocol, node } = operation;
    // A compaction would race with the watches that are still catching up.
    const watches = method === "Compact" ? await this.finishWatches() : undefined;
    const client = this.#clients[node % this.#clients.length] as RawClient;
    const request = this.#resolve(operation.request);
    // These may be stale on a follower, in etcd too.
    if (/"(Watch|LeaseKeepAlive|serializable)"/.test(JSON.stringify(operation))) {
      await client.call("Range", { key: base64("none") });
    }
    if (method === "Watch") return masked(await this.#watch(client, operation, request));
    const reply =
      method === "LeaseKeepAlive" && protocol === "grpc"
        ? await keepAlive(client, request)
        : await client.call(method, request, protocol);
    this.#revisions.present = Number(reply.header?.revision ?? this.#revisions.present);
    if (method === "Compact" && reply.header) this.#revisions.compacted = Number(request.revision);
    if (method === "LeaseTimeToLive" && reply.grantedTTL) {
      const elapsed = Number(reply.grantedTTL) - Number(reply.TTL);
      if (elapsed >= 0 && elapsed < 600) reply.TTL = "almost all";
    }
    return masked({ ...reply, watches });
  }

  /** Writes and deletes every key as a marker, and returns what each watch has received by then. */
  async finishWatches(): Promise<unknown> {
    if (this.#streams.size === 0) return [];
    const write = (method: string, request: Request) =>
      this.run({ method, request, protocol: "grpc", node: 0 });
    await write("Txn", { success: keys.map((key) => ({ request_put: { key } })) });
    await write("DeleteRange", { key: "\0", range_end: "\0" });
    const watches = [...this.#streams.values()].flatMap((each) => each.watches);
    await until(() => watches.every((watch) => this.#isFinished(watch)));
    for (const [id, open] of this.#streams) {
      await until(() => open.progressDue === 0);
      const active = typeof id === "number" ? open.watches.filter((watch) => !watch.canceled) : [];
      for (const { created } of active) open.stream.send({ cancel_request: { watch_id: created?.watch_id } });
      await until(() => active.every((watch) => watch.canceled));
      open.stream.close();
    }
    this.#streams.clear();
    expect(this.#violations).toEqual([]);
    // Exception: at the compaction revision, etcd has lost the deletes and the previous values.
    for (const watch of watches) {
      watch.events = watch.events.flatMap((event) => {
        if (revisionOf(event) !== this.#revisions.compacted) return [event];
        return "type" in event ? [] : [{ kv: event.kv }];
      });
    }
    // Exception: the header of a cancellation depends on timing, and has revision 0 in etcd after a compaction.
    return masked(watches.map(({ events, canceled }) => ({ events, ...canceled, header: undefined })));
  }

  [Symbol.dispose](): void {
    for (const { stream } of this.#streams.values()) stream.close();
    for (const client of this.#clients) client[Symbol.dispose]();
  }

  #isFinished({ request, start, events, canceled }: Watch): boolean {
    const { present, compacted } = this.#revisions;
    const filters = (request.filters ?? []) as number[];
    const marker = filters.includes(1) ? present - 1 : present;
    if (canceled || revisionOf(events.at(-1)) >= marker) return true;
    if (start !== 0 && start < compacted) return false;
    return (
      filters.length === 2 ||
      start > marker ||
      !keys.some((key) => contains({ ...request, key: request.key || "\0" }, key))
    );
  }

  async #watch(
    client: RawClient,
    { request, protocol, node }: Operation,
    resolved: Request,
  ): Promise<unknown> {
    const id = protocol === "grpc" ? node : Symbol();
    const open: WatchStream = this.#streams.get(id) ?? {
      stream: client.stream("Watch", (reply) => this.#received(open, reply), protocol),
      watches: [],
      progressDue: 0,
    };
    this.#streams.set(id, open);
    // Reusing the id of a compacted watch would race with its cancellation.
    await until(() =>
      open.watches.every(
        ({ start, canceled }) => canceled || start === 0 || start >= this.#revisions.compacted,
      ),
    );
    const watch: Watch = { request, start: Number(resolved.start_revision ?? 0), events: [], complete: 0 };
    open.watches.push(watch);
    open.stream.send({ create_request: resolved });
    if (this.#requestsProgress && protocol === "grpc") {
      open.progressDue += 1;
      open.stream.send({ progress_request: {} });
    }
    return until(() => watch.created);
  }

  #received(open: WatchStream, reply: Reply): void {
    if (reply.code === 1) return; // This side closed the stream.
    const active = open.watches.filter(({ created, canceled }) => created && !canceled);
    const watch = reply.created
      ? open.watches.at(-1)
      : active.find(({ created }) => created?.watch_id === reply.watch_id);
    if (!reply.created && reply.watch_id === "-1") {
      open.progressDue -= 1;
      for (const each of active) each.complete = Math.max(each.complete, Number(reply.header?.revision));
    } else if (watch === undefined || reply.code) {
      this.#violations.push(`unexpected ${JSON.stringify(reply)}`);
    } else if (reply.events) {
      const first = revisionOf(reply.events[0]);
      if (first <= watch.complete) {
        this.#violations.push(`an event of revision ${first} after all of ${watch.complete}`);
      }
      watch.events.push(...reply.events);
      watch.complete = Math.max(watch.complete, revisionOf(reply.events.at(-1)));
    } else {
      if (reply.created) watch.created = reply;
      if (reply.canceled) watch.canceled = reply;
    }
  }

  #resolve(request: Request): Request {
    return JSON.parse(JSON.stringify(request), (name, value) => {
      // Exception: etcd takes an empty range_end for "no upper bound" if a client encodes it, against the proto3 rules.
      if (name === "range_end" && value === "") return undefined;
      if (["key", "range_end", "value"].includes(name)) {
        return base64(
          (value as string).replace(/^(.)\*(\d+)$/, (_, char: string, times) => char.repeat(Number(times))),
        );
      }
      const [, base, by] = (typeof value === "string" && /^(present|compacted)(.*)$/.exec(value)) || [];
      return base === undefined ? value : Math.max(1, this.#revisions[base as "present"] + Number(by));
    });
  }
}

function keepAlive(client: RawClient, request: Request): Promise<Reply> {
  return new Promise((resolve) => {
    const stream = client.stream("LeaseKeepAlive", (reply) => {
      resolve(reply);
      stream.close();
    });
    stream.send(request);
  });
}

/** Hides ids, terms and the order of unordered lists, and replaces long values with their hashes. */
function masked(reply: unknown): unknown {
  return JSON.parse(
    JSON.stringify(reply, (name, value) => {
      if (name === "header" && typeof value === "object") {
        return `${value.revision ?? 0}${value.cluster_id && value.member_id && value.raft_term ? " with ids" : ""}`;
      }
      // Exception: Debian builds etcd with a gateway that maps code 9 to 412. The official builds map it to 400.
      if (name === "status" && value === 412) return 400;
      if (name === "keys") return value.toSorted();
      if (name === "leases") return value.map(({ ID }: Reply) => ID).sort();
      return typeof value === "string" && value.length > 200
        ? createHash("sha1").update(value).digest("hex")
        : value;
    }),
  );
}
