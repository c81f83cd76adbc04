/** Checks that a connection stays out of the states in which Node.js aborts. The fuzz test checks the heap itself. */
import { once } from "node:events";
import type { ServerHttp2Session, ServerHttp2Stream } from "node:http2";
import { connect } from "node:net";
import { join } from "@quorate/node";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { Connection } from "../../../packages/etcd/src/server/connection.ts";
import { pause, until } from "../../harness/real/waiting.ts";
import { endHeaders, endStream, field, frame, headerBlock, preface, types, word } from "./frames.ts";

/** Has more than one byte. */
const openStream = 257;
const goaway = (code: number): string => frame(types.goaway, 0, 0, word(0) + word(code));
const version = frame(types.headers, endHeaders | endStream, openStream + 2, headerBlock("GET", "/version"));

/** Opens a connection with one call that waits for its body. The client never closes first. */
async function openCall(chunkBytes: number) {
  const cluster = await join({
    id: "a",
    memory: true,
    requestTimeoutMs: 30_000,
    etcd: { listen: "http://127.0.0.1:0" },
  });
  onTestFinished(() => cluster.close());
  using requests = vi.spyOn(Connection.prototype, "holdRequest");
  const socket = connect(Number(new URL(cluster.node.etcdUrl as string).port), "127.0.0.1").setNoDelay();
  let received = "";
  socket
    .on("error", () => {})
    .on("data", (chunk) => {
      received += chunk.toString("latin1");
    });
  async function send(bytes: string): Promise<void> {
    for (let at = 0; at < bytes.length; at += chunkBytes) {
      socket.write(bytes.slice(at, at + chunkBytes), "latin1");
      await pause(0);
    }
  }
  await send(preface + frame(types.headers, endHeaders, openStream, headerBlock("POST", "/v3/kv/put")));
  const stream = (await until("the call arrives", () => requests.mock.calls[0]?.[1])) as ServerHttp2Stream;
  return {
    send,
    session: stream.session as ServerHttp2Session,
    receives: (text: string) =>
      until(`the node sends ${JSON.stringify(text)}`, () => received.includes(text)),
    closes: () => until("the node closes the connection", () => socket.closed),
  };
}

describe.each([1, 1_000])("in chunks of %i bytes", (chunkBytes) => {
  it.for(["the client", "Node.js"])("answers old and new requests after %s starts to close", async (who) => {
    const { send, session, receives, closes } = await openCall(chunkBytes);
    // Node.js does this if it cannot send a frame.
    if (who === "Node.js") session.close();
    else await Promise.all([once(session, "goaway"), send(goaway(0))]);
    expect(session.closed).toBe(false);
    await send(version);
    await receives("etcdserver");
    await send(frame(types.data, endStream, openStream, '{"key":"aw=="}'));
    await receives("revision");
    await closes();
  });

  it("closes an idle connection after GOAWAY", async () => {
    const { send, receives, closes } = await openCall(chunkBytes);
    await send(frame(types.data, endStream, openStream, '{"key":"aw=="}'));
    await receives("revision");
    await send(goaway(0));
    await closes();
  });

  it("resets no stream inside the parser if GOAWAY reports an error", async () => {
    const { send, session, closes } = await openCall(chunkBytes);
    const wasDestroyed = new Promise((resolve) =>
      session.once("goaway", () => process.nextTick(() => resolve(session.destroyed))),
    );
    await send(goaway(2));
    expect(await wasDestroyed).toBe(false);
    await closes();
  });

  it.for([0, 2 ** 31])("closes a connection that starts trailers, with the reserved bit %i", async (bit) => {
    const { send, closes } = await openCall(chunkBytes);
    await send(frame(types.headers, endStream, openStream + bit, field("a", "b")));
    await closes();
  });
});
