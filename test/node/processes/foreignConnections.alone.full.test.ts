/** Misconfigured nodes and invalid connections are refused without disturbing the cluster. */

import { createHash } from "node:crypto";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { requestsToWire } from "@quorate/protocol";
import { pack } from "msgpackr";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { WebSocket } from "ws";
import { toMessage } from "../../harness/notices.ts";
import { withChecksum } from "../../harness/real/directClient.ts";
import { NodeProcess } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { until, within } from "../../harness/real/waiting.ts";

let cluster: RealCluster;
let term: number;

beforeAll(async () => {
  cluster = await RealCluster.start({ size: 3 });
  term = (await cluster.agree(["a", "b", "c"]))[0]?.term ?? 0;
  const client = await cluster.client();
  await client.kv.put("here", "1");
});

afterAll(async () => {
  await cluster.dispose();
});

/** Checks that there was no election, data loss or crash. */
async function expectUndisturbed(): Promise<void> {
  expect(cluster.nodes.every((node) => node.isRunning)).toBe(true);
  const views = await cluster.agree(["a", "b", "c"]);
  expect(views.map((view) => view.term)).toEqual([term, term, term]);
  const client = await cluster.client();
  expect((await client.kv.get("here"))?.value).toBe("1");
}

async function freeAddress(): Promise<string> {
  return `ws://127.0.0.1:${await freePortBlock(1)}`;
}

interface Refused {
  readonly status: number;
  readonly message: string;
}

/** Returns the HTTP response to a refused WebSocket upgrade. */
function refusal(address: string, headers: Record<string, string>): Promise<Refused> {
  const socket = new WebSocket(address, { headers });
  return new Promise((resolve, reject) => {
    socket.on("unexpected-response", (_request, response) => {
      const chunks: Buffer[] = [];
      response.on("data", (chunk: Buffer) => chunks.push(chunk));
      response.on("end", () => {
        resolve({ status: response.statusCode ?? 0, message: Buffer.concat(chunks).toString() });
      });
    });
    socket.on("open", () => reject(new Error("The connection was accepted")));
    socket.on("error", reject);
  });
}

/** Opens a valid client connection. */
function connection(address: string): Promise<WebSocket> {
  const headers = { "x-quorate-role": "client", "x-quorate-protocol": "7-7" };
  const socket = new WebSocket(address, { headers, perMessageDeflate: false });
  return new Promise((resolve, reject) => {
    socket.once("open", () => resolve(socket));
    socket.once("error", reject);
  });
}

function closed(socket: WebSocket): Promise<void> {
  // The server may reset the connection in the middle of a large frame.
  socket.on("error", () => {});
  return within("the connection to close", new Promise((resolve) => socket.once("close", () => resolve())));
}

/** Returns the same bytes in every run, because a random frame is occasionally valid. */
function arbitraryBytes(size: number): Buffer {
  return createHash("shake256", { outputLength: size }).update(String(size)).digest();
}

describe("the cluster is unaffected by", () => {
  it("a second node on a directory in use, which exits", async () => {
    const { spec } = cluster.node("b");
    const second = new NodeProcess({ ...spec, listen: await freeAddress() });
    second.start({ environment: { QUORATE_DIRECTORY_WAIT_MS: "100" } });
    const { code } = await second.ended();
    expect(code).not.toBe(0);
    expect(second.log).toMatch(/IN_USE/);
    expect(second.log).toContain(spec.dataDir);
    await expectUndisturbed();
  });

  it("a node with another node's directory, which exits", async () => {
    const { spec } = cluster.node("b");
    const directory = join(cluster.directory, "of-c");
    const first = new NodeProcess({ ...spec, id: "c", listen: await freeAddress(), dataDir: directory });
    first.start();
    await until(
      "the node has created its directory",
      async () => first.isRunning && (await isCreated(directory)),
    );
    await first.kill();
    const wrong = new NodeProcess({ ...spec, listen: await freeAddress(), dataDir: directory });
    wrong.start();
    const { code } = await wrong.ended();
    expect(code).not.toBe(0);
    expect(wrong.log).toMatch(/WRONG_DIRECTORY/);
    await rm(directory, { recursive: true });
    await expectUndisturbed();
  });

  it("a node of another cluster at a member's address, which reports the mismatch", async () => {
    await using other = await RealCluster.start({ size: 3 });
    await other.node("c").kill();
    const own = cluster.node("c");
    await own.kill();
    const foreignNode = new NodeProcess({ ...own.spec, dataDir: other.node("c").spec.dataDir });
    foreignNode.start();
    try {
      const message = await until("the node reports the cluster mismatch", async () => {
        const warnings = (await cluster.view("c"))?.warnings.map(toMessage).join(" ") ?? "";
        const output = foreignNode.isRunning ? warnings : foreignNode.log;
        return /cluster/.test(output) ? output : undefined;
      });
      console.log(`a node of another cluster: ${message.slice(0, 400)}`);
      const views = await cluster.agree(["a", "b"]);
      expect(views.map((view) => view.clusterId)).not.toContain((await other.view("a"))?.clusterId);
    } finally {
      await foreignNode.kill();
      own.start();
    }
    await cluster.healthy();
    term = (await cluster.agree(["a", "b", "c"]))[0]?.term ?? 0;
    await expectUndisturbed();
  });

  it.each(["client", "peer"])(
    "a %s with an unsupported protocol version, which is refused with both version ranges",
    async (role) => {
      const member = {
        node: "b",
        incarnation: "0123456789abcdef",
        "run-id": "0".repeat(16),
        "boot-count": "1",
        sequence: "1",
      };
      const hello = {
        role,
        protocol: "77-99",
        ...(role === "peer" ? { ...member, address: "ws://127.0.0.1:1", to: "a" } : {}),
      };
      const headers = Object.fromEntries(
        Object.entries(hello).map(([name, value]) => [`x-quorate-${name}`, value]),
      );
      const { status, message } = await refusal(cluster.node("a").spec.listen, headers);
      expect(status).toBeGreaterThanOrEqual(400);
      expect(message).toMatch(/77/);
      expect(message).toMatch(/99/);
      expect(message).toMatch(/supports versions \d+-\d+/);
      await expectUndisturbed();
    },
  );

  it.each([
    ["arbitrary bytes", (size: number) => arbitraryBytes(size)],
    ["arbitrary bytes with the right checksum", (size: number) => withChecksum(arbitraryBytes(size))],
  ])("a connection that sends %s", async (_what, frameOf) => {
    for (const size of [1, 10, 1_000, 100_000]) {
      const socket = await connection(cluster.node("a").spec.listen);
      socket.send(frameOf(size));
      await closed(socket);
    }
    await expectUndisturbed();
  });

  it("one-byte frames, which close the connection unless they are an empty array of requests", async () => {
    const emptyArray = 0x90;
    const status = withChecksum(
      pack(requestsToWire([{ id: 1, timeoutMs: 20_000, body: { kind: "status" } }])),
    );
    const accepted: number[] = [];
    for (let byte = 0; byte < 256; byte += 1) {
      const socket = await connection(cluster.node("a").spec.listen);
      socket.send(withChecksum(Uint8Array.of(byte)));
      // The node responds to this request only if it accepted the first frame.
      socket.send(status);
      socket.once("message", () => {
        accepted.push(byte);
        socket.close();
      });
      await closed(socket);
    }
    expect(accepted).toEqual([emptyArray]);
    await expectUndisturbed();
  });

  it("a connection that sends a 200 MB frame, which is closed", async () => {
    for (const node of cluster.nodes) {
      const socket = await connection(node.spec.listen);
      socket.send(Buffer.alloc(200 * 1024 * 1024));
      await closed(socket);
    }
    await expectUndisturbed();
  });

  it("an HTTP request for an unknown path, which gets an error", async () => {
    const address = cluster.node("a").spec.listen.replace("ws:", "http:");
    const response = await fetch(`${address}/no/such/thing`);
    expect(response.status).toBeGreaterThanOrEqual(400);
    await response.arrayBuffer();
    await expectUndisturbed();
  });
});

async function isCreated(directory: string): Promise<boolean> {
  const { readdir } = await import("node:fs/promises");
  return (await readdir(directory)).includes("superblock");
}
