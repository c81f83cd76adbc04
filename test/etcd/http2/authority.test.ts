/** Node.js cannot send an invalid `:authority`, so this test writes HTTP/2 frames itself. */
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { join } from "@quorate/node";
import { expect, it, onTestFinished } from "vitest";
import { frame, preface, sized } from "./frames.ts";

const char = String.fromCharCode;
const url = sized("http://127.0.0.1:2379");
/** `https://www.example.com`, from RFC 7541, appendix C.6.1. */
const huffmanUrl = Buffer.from("919d29ad171863c78f0b97c8e9ae82ae43d3", "hex").toString("latin1");
/** A field that is added to the table, a reference to it, and two fields that are not added. */
const authorities = [`\x41${huffmanUrl}`, "\xbe", `\x01${url}`, `\x11${url}`];
/** Looks like a header field, but must not be changed. */
const value = `\x41${url}`;

function put(authority: string, index: number): string {
  const stream = 2 * index + 1;
  const block = `\x83\x86\x04${sized("/etcdserverpb.KV/Put")}${authority}\x0f\x10${sized("application/grpc")}`;
  const withPaddingAndPriority = frame(1, 0x2c, stream, `\x01\0\0\0\0\x10${block}\0`);
  const message = `\x0a${sized(`k${index}`)}\x12${sized(value)}`;
  return (
    (index === 3 ? withPaddingAndPriority : frame(1, 4, stream, block)) +
    frame(0, 1, stream, `\0\0\0\0${sized(message)}`)
  );
}

it.for([1, 1_000])("accepts a URL as the authority of a call, in chunks of %i bytes", async (size) => {
  await using cluster = await join({
    id: "a",
    memory: true,
    requestTimeoutMs: 30_000,
    etcd: { listen: "http://127.0.0.1:0" },
  });
  const socket = connect(Number(new URL(cluster.node.etcdUrl as string).port), "127.0.0.1")
    .setNoDelay()
    .resume();
  onTestFinished(() => void socket.destroy());
  const bytes = preface + authorities.map(put).join("");
  for (let at = 0; at < bytes.length; at += size) {
    socket.write(bytes.slice(at, at + size), "latin1");
    await sleep(0);
  }
  const values = async () =>
    (await cluster.kv.list({ prefix: "k" })).entries.map((entry) => char(...entry.bytes));
  await expect.poll(values, { timeout: 15_000 }).toEqual(authorities.map(() => value));
});
