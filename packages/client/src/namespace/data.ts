/** Measures and deletes everything that a namespace has stored. */

import { afterEffect, QuorateError, sleep } from "@quorate/base";
import type { FencedOptions, RequestOptions } from "@quorate/client-base";
import { formatKey, keyBytes } from "@quorate/client-base/internal";
import {
  keyAfter,
  keyPrefixesOf,
  leasePrefixesOf,
  maxLeaseNameBytes,
  maxQueueNameBytes,
  type QueueReport,
  recipeRoot,
  recipeSeparator,
  textOfByteString,
} from "@quorate/protocol";
import { forReads, purgeAll, type RecipeHost } from "@quorate/recipes/internal";
import type { Namespace, PrefixedNamespace } from "../api/cluster.ts";
import { deleteKeys } from "../kv/deleteKeys.ts";
import { checkOptions } from "../options.ts";

type Ports = RecipeHost & Pick<Namespace, "queue">;

export type NamespaceData = (prefix: string) => Pick<PrefixedNamespace, "usage" | "remove">;

const queuesPerPage = 500;
const maxNamedWorks = 5;
/** A new leader knows that a worker waits only when the worker has found it. */
const reconnectMs = 2_000;

export function namespaceData(ports: Ports): NamespaceData {
  return (prefix) => ({
    async usage(options = {}) {
      const request = { kind: "usage", prefix: keyBytes(prefix, "namespace prefix") } as const;
      return (await ports.kv.queues.request(request, checkOptions("namespace.usage", options))).bytes;
    },
    remove: (options) =>
      ports.kv.write("namespace.remove", options, (request) => remove(ports, prefix, request)),
  });
}

async function remove(ports: Ports, prefix: string, request: FencedOptions): Promise<void> {
  const { hadWorkers } = await requireIdle(ports, prefix, forReads(request));
  if (hadWorkers) {
    await sleep(ports.clock, reconnectMs, request.signal).finally(ports.hold());
    await requireIdle(ports, prefix, forReads(request));
  }
  let hasChanged = false;
  try {
    for await (const page of queuePages(ports, prefix, forReads(request))) {
      hasChanged ||= page.length > 0;
      await Promise.all(
        page.map(async ({ name }) => {
          const queue = ports.queue(textOfByteString(name));
          await purgeAll(queue, request);
          await queue.resume(request);
        }),
      );
    }
    // The keys come last, because they include the deduplication ids of the messages.
    const sets = keyPrefixesOf(prefix).map((each) => ({ prefix: each }));
    await deleteKeys(ports.kv, sets, request);
    hasChanged = true;
    // Work that has started meanwhile would leave records behind.
    await requireIdle(ports, prefix, forReads(request));
  } catch (error) {
    throw hasChanged ? afterEffect(error, "The namespace may be partly removed. Remove it again.") : error;
  }
}

async function* queuePages(
  { kv }: Ports,
  namespace: string,
  options: RequestOptions,
): AsyncGenerator<readonly QueueReport[]> {
  const prefix = keyBytes(namespace, "namespace prefix");
  if (prefix.length > maxQueueNameBytes || prefix.includes(recipeSeparator)) return;
  for (let from = "", more = true; more; ) {
    const request = { kind: "listQueues", prefix, from, limit: queuesPerPage } as const;
    const page = await kv.queues.request(request, options);
    yield page.queues;
    from = keyAfter(page.queues.at(-1)?.name ?? "");
    more = page.more;
  }
}

/** `hadWorkers` is true if an open client has received in the last minute. Its worker may have been closed since. */
async function requireIdle(
  ports: Ports,
  namespace: string,
  options: RequestOptions,
): Promise<{ readonly hadWorkers: boolean }> {
  let hadWorkers = false;
  const works = new Set<string>();
  const prefixes = leasePrefixesOf(namespace).filter((each) => Buffer.byteLength(each) <= maxLeaseNameBytes);
  const leases = await Promise.all(prefixes.map((prefix) => ports.lease.list({ ...options, prefix })));
  for (const { name, holder, holders, waiting } of leases.flat()) {
    const place = holder ? ` on ${JSON.stringify(holder)}` : "";
    if (holders + waiting > 0) works.add(describeLease(name) + place);
  }
  for await (const page of queuePages(ports, namespace, options)) {
    for (const { name, inFlight, idleWorkers, workers } of page) {
      hadWorkers ||= workers > 0;
      if (inFlight + idleWorkers > 0) works.add(`a receiver of the queue ${formatKey(name)}`);
    }
  }
  if (works.size === 0) return { hadWorkers };
  const others = works.size > maxNamedWorks ? `, and ${works.size - maxNamedWorks} more` : "";
  throw new QuorateError(
    "IN_USE",
    `The namespace ${JSON.stringify(namespace)} has running work: ${[...works].slice(0, maxNamedWorks).join(", ")}` +
      `${others}. Stop that work first.`,
  );
}

const recipeLease = new RegExp(`^${recipeRoot}([^/]+)/(.*)$`, "s");

function describeLease(lease: string): string {
  const [, kind, rest = ""] = recipeLease.exec(lease) ?? [];
  if (kind === undefined) return `the lease ${JSON.stringify(lease)}`;
  if (kind === "once") return `once(${JSON.stringify(rest)})`;
  return `the ${kind} ${JSON.stringify(rest.split(recipeSeparator)[0])}`;
}
