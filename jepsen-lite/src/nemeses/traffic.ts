/** Nemeses that send hostile traffic: malformed bytes, and legal requests at the limits in docs/reference/limits.md. */
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { crc32 } from "node:zlib";
import { isExpected } from "@quorate/sim-cluster/errors";
import type { DeterministicRandom } from "@quorate/sim-cluster/random";
import type { Cluster } from "quorate";
import { WebSocket } from "ws";
import { connectAdmin, idsOf, type Nemesis } from "./nemesis.ts";

function times<T>(length: number, make: (index: number) => T): T[] {
  return Array.from({ length }, (_, index) => make(index));
}

function randomBytes(random: DeterministicRandom): Buffer {
  return Buffer.from(times(random.between(1, 300), () => random.below(256)));
}

function malformedRequest(random: DeterministicRandom): Buffer | string {
  if (random.happens(0.2)) return randomBytes(random);
  const upgrade = "Connection: Upgrade\r\nUpgrade: websocket";
  const method = random.pick(["GET", "GET", "GET", "POST", "CONNECT", "\0"]);
  const path = random.pick([
    "//",
    "/%",
    "*",
    "http://[",
    "/ui/api/keys?prefix=%ff&cursor=-1",
    `/${"a".repeat(20_000)}`,
  ]);
  const header = random.pick([
    "Accept: */*",
    "Content-Length: -1",
    "Transfer-Encoding: chunked\r\n\r\nzz",
    "Origin: http://[",
    upgrade,
    `${upgrade}\r\nx-quorate-role: peer\r\nx-quorate-node: %\r\nx-quorate-protocol: 9-1`,
  ]);
  return `${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${header}\r\n\r\n`;
}

/** Most frames have a correct checksum, so that they reach the decoder. None is a valid request. */
function malformedFrame(random: DeterministicRandom): Buffer | string {
  const body = random.pick([
    Buffer.concat([Buffer.from([0x92, 0xc0]), randomBytes(random)]),
    // MessagePack: deeply nested arrays, an array of 2^32 - 1 items, and a request with fields of the wrong type.
    Buffer.alloc(10_000, 0x91),
    Buffer.from([0xdd, 0xff, 0xff, 0xff, 0xff]),
    Buffer.from([0x91, 0x95, 1, 100, random.below(32), 0xc0, 0xc0]),
  ]);
  const frame = Buffer.concat([Buffer.alloc(4), body]);
  frame.writeUInt32BE(crc32(body));
  return random.happens(0.7) ? frame : random.pick([body, "text", Buffer.alloc(0)]);
}

/** Resolves with true if the node responds with a 4xx status. */
function sendRequest(port: number, request: Buffer | string): Promise<boolean> {
  const socket = connect(port, "127.0.0.1").end(request);
  return new Promise<boolean>((resolve) => {
    socket.setTimeout(1_000).on("data", (response) => resolve(String(response).startsWith("HTTP/1.1 4")));
    for (const event of ["timeout", "error", "close"]) socket.on(event, () => resolve(false));
  }).finally(() => socket.destroy());
}

/** Resolves with true if the node accepts the handshake and closes the connection after the frame. */
function sendFrame(port: number, frame: Buffer | string): Promise<boolean> {
  const headers = { "x-quorate-role": "client", "x-quorate-protocol": "1-9" };
  const socket = new WebSocket(`ws://127.0.0.1:${port}`, { headers });
  return new Promise<boolean>((resolve) => {
    setTimeout(resolve, 1_000, false);
    socket.on("error", () => resolve(false));
    socket.on("open", () => socket.on("close", () => resolve(true)).send(frame));
  }).finally(() => socket.terminate());
}

export const malformedTraffic: Nemesis = {
  scope: "clients",
  async inject({ cluster, random, durationMs }) {
    let requests = 0;
    let frames = 0;
    for (const end = performance.now() + durationMs; performance.now() < end; await sleep(10)) {
      const { address, proxy } = random.pick(cluster.members);
      if (await sendRequest(address.port, malformedRequest(random))) requests += 1;
      if (await sendFrame(address.port, malformedFrame(random))) frames += 1;
      if (random.happens(0.05)) proxy.corruptNext(random.pick(cluster.members).id);
    }
    return {
      targets: idsOf(cluster.members),
      effect: requests > 0 && frames > 0 && `${requests} HTTP requests and ${frames} frames rejected`,
    };
  },
};

const prefix = "nemesis/";

/** Each load removes its keys, so that the next one starts within the limits. */
const loads: Readonly<Record<string, (client: Cluster) => Promise<unknown>>> = {
  async "1 MiB values"({ kv }) {
    const key = `${prefix}large/`.padEnd(4_096, "k");
    await Promise.all(times(4, () => kv.put(key, new Uint8Array(1_048_576))));
    await Promise.all(times(8, () => kv.get(key)));
    await kv.delete(key);
  },
  async "10,000-key ranges"({ kv }) {
    const range = { prefix: `${prefix}range/` };
    const puts = times(10_000, (index) => ({ put: `${range.prefix}${index}`, value: index }));
    const batches = times(Math.ceil(puts.length / 128), (index) =>
      puts.slice(128 * index, 128 * (index + 1)),
    );
    await Promise.all(batches.map((batch) => kv.txn({ then: batch })));
    await Promise.all([kv.count(range), ...times(4, () => kv.list(range, { limit: 10_000 }))]);
    await kv.deleteRange(range);
  },
  async "1,024 writes in flight"({ kv }) {
    await Promise.all(times(1_024, (index) => kv.put(`${prefix}window`, index)));
    await kv.delete(`${prefix}window`);
  },
  "4,096 reads in flight": ({ kv }) => Promise.all(times(4_096, () => kv.get(`${prefix}absent`))),
  "32 leases at once": async (client) => {
    const names = times(32, (index) => `${prefix}${index}/`.padEnd(512, "n"));
    await using _lease = await client.lease.acquire(names, { ttlMs: 4_000, timeoutMs: 5_000 });
  },
};

export const requestsAtLimits: Nemesis = {
  scope: "clients",
  async inject(context) {
    await using client = connectAdmin(context);
    const served: string[] = [];
    const failed: string[] = [];
    for (const [name, load] of context.random.shuffled(Object.entries(loads))) {
      try {
        await load(client);
        served.push(name);
      } catch (error) {
        if (!isExpected(error)) throw error;
        failed.push(`not ${name} (${error.code})`);
      }
    }
    return {
      targets: idsOf(context.cluster.members),
      effect: served.length > 0 && `served ${[...served, ...failed].join("; ")}`,
    };
  },
};
