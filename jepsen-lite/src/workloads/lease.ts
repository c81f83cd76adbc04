/**
 * The lock, election and semaphore workloads. A holder writes to a fenced key in the store and, if its lease is
 * exclusive, to an external HTTP service. The holder deliberately writes before it checks its lease, and also reuses
 * old tokens. Therefore, only the fence can stop a stale write.
 */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { fenceErrors } from "@quorate/sim-cluster/errors";
import { type Cluster, type Lease, LeaseLostError, StaleTermError } from "quorate";
import { FencedResource, termFrom, termHeaders, termRefusal } from "quorate/fencing";
import { checkLeases, checkSemaphore, leaseTtlMs, semaphoreCapacity } from "../checkers/leases.ts";
import type { Completion, Worker, WorkerContext, Workload } from "../workload.ts";

type Acquire = (client: Cluster, name: string) => Promise<Lease>;

const timeoutMs = 3_000;

async function serveResource(): Promise<{ address: string; close(): Promise<void> }> {
  // The service never restarts, so it does not need to persist its highest token.
  const store = { read: async () => 0, write: async () => {} };
  const resource = await FencedResource.open({ resource: "external", store });
  const server = createServer(async (request, response) => {
    try {
      await resource.run(termFrom(request.headers), () => response.writeHead(204).end());
    } catch (error) {
      response.writeHead(termRefusal(error)?.status ?? 500).end();
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    address: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    async close() {
      server.close().closeAllConnections();
      await once(server, "close");
    },
  };
}

async function writeExternal(address: string, token: number): Promise<Completion> {
  const request = { method: "POST", headers: termHeaders(token), signal: AbortSignal.timeout(timeoutMs) };
  const response = await fetch(address, request).catch(String);
  if (typeof response === "string") return { type: "info", error: response };
  return response.ok ? { type: "ok" } : { type: "fail", error: `HTTP ${response.status}` };
}

async function writeStore({ kv }: Cluster, name: string, token: number): Promise<Completion> {
  try {
    const { revision } = await kv.put(`${name}/resource`, token, { fence: { name, term: token }, timeoutMs });
    return { type: "ok", value: { token, revision } };
  } catch (error) {
    if (error instanceof StaleTermError) return { type: "fail", error: error.code };
    throw error;
  }
}

function openWorker(context: WorkerContext, name: string, acquire: Acquire): Worker {
  const { client, random } = context;
  let lease: Lease | undefined;
  let staleToken: number | undefined;

  function forgetLease(): void {
    staleToken = lease?.term;
    lease = undefined;
    context.setHolding(false);
  }

  function checkLease(): void {
    if (lease === undefined) return;
    // The clock is read first, so a pause at any point can only shorten the recorded period.
    const from = context.now();
    try {
      context.observe("lease-valid", { token: lease.term, from, until: from + lease.check().remainingMs });
    } catch (error) {
      if (!(error instanceof LeaseLostError)) throw error;
      forgetLease();
    }
  }

  async function run(f: string, token: number): Promise<Completion> {
    if (f === "write") return writeStore(client, name, token);
    if (f === "write-external") return writeExternal(context.service, token);
    if (f === "release") {
      await lease?.release({ timeoutMs });
      return { type: "ok" };
    }
    lease = await acquire(client, name);
    const value = { token: lease.term };
    lease.signal.addEventListener("abort", () => context.observe("lease-ended", value));
    // The deadline is recorded first, because a nemesis can stop this process as soon as it reports the lease.
    checkLease();
    context.setHolding(lease !== undefined);
    return { type: "ok", value };
  }

  return {
    next() {
      const write = context.service === "" ? "write" : random.pick(["write", "write-external"]);
      if (staleToken !== undefined && random.happens(0.2)) return { f: write, value: { token: staleToken } };
      if (lease === undefined) return { f: "acquire", value: {} };
      return { f: random.happens(0.3) ? "release" : write, value: { token: lease.term } };
    },
    invoke: ({ f, value }) => run(f, (value as { token: number }).token).finally(checkLease),
    final: () => (lease === undefined ? [] : [{ f: "release", value: { token: lease.term } }]),
  };
}

function leaseWorkload(name: string, description: string, acquire: Acquire): Workload {
  return {
    description,
    required: ["acquire", "write"],
    expectedErrors: fenceErrors,
    toleratesRollback: true,
    serve: serveResource,
    open: (context) => openWorker(context, name, acquire),
    check: checkLeases,
  };
}

export const lock: Workload = leaseWorkload("lock", "a lock that guards fenced resources", (client, name) =>
  client.lock(name).acquire({ ttlMs: leaseTtlMs, timeoutMs }),
);

export const election: Workload = leaseWorkload(
  "election",
  "an elected leader that writes to fenced resources",
  (client, name) =>
    client
      .election(name, { ttlMs: leaseTtlMs, renewDeadlineMs: 1_500, renewIntervalMs: 300 })
      .campaign({ timeoutMs }),
);

export const semaphore: Workload = {
  description: "a semaphore whose permits fence writes",
  required: ["acquire", "write"],
  expectedErrors: fenceErrors,
  toleratesRollback: true,
  open: (context) =>
    openWorker(context, "semaphore", (client, name) =>
      client.semaphore(name, { capacity: semaphoreCapacity }).acquire({ ttlMs: leaseTtlMs, timeoutMs }),
    ),
  check: checkSemaphore,
};
