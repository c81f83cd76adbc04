import { STATUS_CODES } from "node:http";
import type { Duplex } from "node:stream";
import type { Refusal } from "@quorate/raft";
import { asText } from "../codec/fields.ts";
import { maxReasonLength } from "../limits.ts";
import { refusalHeader } from "./helloHeaders.ts";

/** Writes a complete response to a socket that the HTTP server has released, and closes it. */
export function respondAndClose(
  socket: Duplex,
  status: number,
  message: string,
  headers: Readonly<Record<string, string>> = {},
): void {
  // The HTTP server has removed its own error listener, and the other side may reset the connection.
  socket.on("error", () => socket.destroy());
  if (!socket.writable) {
    socket.destroy();
    return;
  }
  const body = `${asText(message, maxReasonLength)}\n`;
  const head = Object.entries({
    connection: "close",
    "content-type": "text/plain; charset=utf-8",
    "content-length": String(body.length),
    ...headers,
  }).map(([name, value]) => `${name}: ${value}\r\n`);
  socket.once("finish", () => socket.destroy());
  socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${head.join("")}\r\n${body}`);
}

/** Sends a refusal in the format that `readRefusal` parses. */
export function refuse(
  socket: Duplex,
  status: number,
  refusal: Refusal,
  headers: Readonly<Record<string, string>> = {},
): void {
  respondAndClose(socket, status, refusal.reason, { ...headers, [refusalHeader]: asText(refusal.code, 64) });
}
