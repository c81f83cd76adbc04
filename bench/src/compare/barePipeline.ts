/**
 * A baseline server that shows the cost of a replicated put without Raft. It receives puts over a WebSocket, syncs each
 * batch as one LevelDB record on a majority of servers, and stores the values in a Map. A put is a 12-byte key, a
 * 4-byte length and the value.
 *
 *   node barePipeline.js DIRECTORY PORT [FOLLOWER]...
 */
import { once } from "node:events";
import { Level } from "level";
import { WebSocket, WebSocketServer } from "ws";

const [directory, port, ...endpoints] = process.argv.slice(2) as [string, string, ...string[]];
const log = new Level<string, Buffer>(directory, { valueEncoding: "buffer", compression: false });
const store = new Map<string, string>();
const pending: { socket: WebSocket; frame: Buffer }[] = [];
let records = 0;
let isWriting = false;

async function dial(endpoint: string): Promise<(record: Buffer) => Promise<void>> {
  const socket = new WebSocket(`ws://${endpoint}`);
  await once(socket, "open");
  const waiting: (() => void)[] = [];
  socket.on("message", () => waiting.shift()?.());
  return (record) => {
    socket.send(record);
    return new Promise((resolve) => waiting.push(resolve));
  };
}

async function write(): Promise<void> {
  while (pending.length > 0) {
    const batch = pending.splice(0);
    const record = Buffer.concat(batch.map(({ frame }) => frame));
    const copies = followers.map((send) => send(record));
    await log.put(String(1e12 + records++), record, { sync: true });
    if (copies.length > 0) await Promise.race(copies);
    for (let at = 0; at < record.length; ) {
      const end = at + 16 + record.readUInt32LE(at + 12);
      store.set(record.toString("latin1", at, at + 12), record.toString("latin1", at + 16, end));
      at = end;
    }
    for (const { socket } of batch) socket.send("");
  }
  isWriting = false;
}

const followers = await Promise.all(endpoints.map(dial));
new WebSocketServer({ host: "127.0.0.1", port: Number(port) }).on("connection", (socket) => {
  socket.on("message", (frame: Buffer) => {
    pending.push({ socket, frame });
    if (!isWriting) setImmediate(write);
    isWriting = true;
  });
});
