/** A client of etcd's JSON gateway, for both etcd and Quorate's etcd port. */
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { Registers } from "../workloads/register.ts";
import type { Delivery, Watches } from "../workloads/watch.ts";

interface Pair {
  readonly value: string;
  readonly mod_revision: string;
}

/** The gateway encodes 64-bit integers as strings and omits fields that have their default value. */
interface EtcdResponse {
  readonly header: { readonly member_id: string; readonly revision: string };
  readonly kvs?: readonly Pair[];
  readonly succeeded?: boolean;
  readonly leader?: string;
  readonly raftTerm?: string;
  readonly events?: readonly { readonly kv: Pair }[];
  readonly created?: boolean;
  readonly canceled?: boolean;
  readonly compact_revision?: string;
}

/** How long a client uses one node, and how long a watch uses one stream. */
const reconnectMs = 3_000;
const progressIntervalMs = 100;
/** The gRPC codes that a fault can cause: CANCELLED, UNKNOWN, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED and UNAVAILABLE. */
const faultCodes = [1, 2, 4, 8, 14];

export const url = (port: number): string => `http://127.0.0.1:${port}`;
const pair = (key: string, value: number) => ({ key: btoa(key), value: btoa(String(value)) });
const rangeOf = (prefix: string) => ({ key: btoa(prefix), range_end: btoa(`${prefix}\xff`) });

export async function request(
  port: number,
  path: string,
  body: object,
  signal: AbortSignal = AbortSignal.timeout(1_000),
): Promise<EtcdResponse> {
  let isFault = true;
  try {
    const response = await fetch(`${url(port)}/v3/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
      signal,
    });
    if (response.ok) return (await response.json()) as EtcdResponse;
    const text = await response.text();
    isFault = faultCodes.includes(Number(/"code":\s*(\d+)/.exec(text)?.[1]));
    throw new Error(text);
  } catch (cause) {
    // An error without an outcome makes the run invalid.
    if (!isFault) throw cause;
    const outcome =
      path === "kv/range" || String(cause).includes("etcdserver: no leader") ? "none" : "unknown";
    throw Object.assign(new Error(`Port ${port}: ${String(cause)}`, { cause }), { outcome });
  }
}

/** Uses the first node that responds, even if it has no leader, so that stale reads can be observed. */
export class EtcdClient implements Registers, Watches {
  readonly #ports: readonly number[];
  readonly #serializable: boolean;
  #chosen: { readonly port: number; readonly untilMs: number } | undefined;

  constructor(ports: readonly number[], serializable = false) {
    this.#ports = ports;
    this.#serializable = serializable;
  }

  async read(key: string): Promise<number | null> {
    const { kvs } = await this.#request("kv/range", { key: btoa(key), serializable: this.#serializable });
    return kvs?.[0] === undefined ? null : Number(atob(kvs[0].value));
  }

  async write(key: string, value: number): Promise<number> {
    return Number((await this.#request("kv/put", pair(key, value))).header.revision);
  }

  async cas(key: string, expected: number, value: number): Promise<boolean> {
    const { succeeded } = await this.#request("kv/txn", {
      compare: [{ ...pair(key, expected), target: "VALUE", result: "EQUAL" }],
      success: [{ requestPut: pair(key, value) }],
    });
    return succeeded === true;
  }

  async modRevisions(prefix: string): Promise<number[]> {
    const { kvs = [] } = await this.#request("kv/range", rangeOf(prefix));
    return kvs.map((each) => Number(each.mod_revision));
  }

  async watch(prefix: string): ReturnType<Watches["watch"]> {
    const revision = Number((await this.#request("kv/range", rangeOf(prefix))).header.revision);
    return { revision, deliveries: this.#deliveries(prefix, revision) };
  }

  /** Resumes after the last event or progress notification, as etcd's own client does. */
  async *#deliveries(prefix: string, after: number): AsyncIterable<Delivery> {
    for (let revision = after; ; ) {
      for await (const response of this.#stream({ ...rangeOf(prefix), start_revision: revision + 1 })) {
        if (response.canceled) {
          throw Object.assign(new Error(JSON.stringify(response)), {
            code: response.compact_revision && "COMPACTED",
          });
        }
        if (response.created) continue;
        const deliveries = response.events?.map(({ kv }) => ({
          revision: Number(kv.mod_revision),
          value: Number(atob(kv.value)),
        })) ?? [{ revision: Number(response.header.revision) }];
        for (const delivery of deliveries) {
          revision = delivery.revision;
          yield delivery;
        }
      }
      // Wait before reconnecting, so that the next stream requests progress while it is still catching up.
      await sleep(500);
    }
  }

  /** Ends after `reconnectMs`, or if the connection or the node fails. */
  async *#stream(create_request: object): AsyncIterable<EtcdResponse> {
    const port = await this.#port();
    if (port === undefined) return;
    const call = httpRequest(`${url(port)}/v3/watch`, {
      method: "POST",
      signal: AbortSignal.timeout(reconnectMs),
    });
    const progress = JSON.stringify({ progress_request: {} });
    const timer = setInterval(() => call.write(progress), progressIntervalMs);
    call.on("error", () => call.destroy()).write(JSON.stringify({ create_request }) + progress);
    try {
      const [input] = await once(call, "response");
      // The response can still fail after the loop has ended.
      for await (const line of createInterface({ input }).on("error", () => call.destroy())) {
        const { result } = JSON.parse(line) as { result?: EtcdResponse };
        if (result === undefined) return;
        yield result;
      }
    } catch (error) {
      if (!/^(ECONN|EPIPE|ABORT_ERR)/.test((error as NodeJS.ErrnoException).code ?? "")) throw error;
    } finally {
      clearInterval(timer);
      call.destroy();
    }
  }

  async #request(path: string, body: object): Promise<EtcdResponse> {
    const port = await this.#port();
    if (port === undefined) throw Object.assign(new Error("No node responds."), { outcome: "none" });
    return request(port, path, body).catch((error: unknown) => {
      this.#chosen = undefined;
      throw error;
    });
  }

  async #port(): Promise<number | undefined> {
    if (this.#chosen !== undefined && performance.now() < this.#chosen.untilMs) return this.#chosen.port;
    for (const port of this.#ports) {
      if (!(await request(port, "maintenance/status", {}).catch(() => false))) continue;
      this.#chosen = { port, untilMs: performance.now() + reconnectMs };
      return port;
    }
    return undefined;
  }
}
