/** Summarizes HTTP messages for the story. Node.js parses them, so a wrong guess here changes no behaviour. */
import { abridged, counted } from "../../story/story.ts";
import type { ProtocolReader, RequestSummary, ResponseSummary } from "./endpoint.ts";

const maxReadBytes = 8_192;
const requestLine = /^([A-Z]+) (\S+) HTTP\/1\.\d\r\n/;
const statusLine = /^HTTP\/1\.\d (101|[2-5]\d\d)/m;

function isPrintable(text: string): boolean {
  return !/[\p{Cc}\ufffd]/u.test(text.replace(/\s/g, ""));
}

function bodyOf(message: string, room: number): string {
  const [head = "", rest = ""] = message.split("\r\n\r\n");
  // Node.js may choose the boundary with real random numbers.
  if (/^content-type: multipart/im.test(head)) return "";
  const body = /^transfer-encoding: chunked/im.test(head) ? (rest.split("\r\n")[1] ?? "") : rest;
  return body !== "" && isPrintable(body) ? ` ${abridged(body.replace(/\s+/g, " ").trim(), room)}` : "";
}

/** Replaces the segments of a path that look like values, so that `/orders/1` and `/orders/2` are one target. */
function routeOf(path: string): string {
  return path
    .replace(/\?.*/, "")
    .replace(/[^/]+/g, (part) => (/^([a-z._-]+([A-Z][a-z]+)*|v\d)$/.test(part) ? part : "*"));
}

export class HttpReader implements ProtocolReader {
  readonly #host: string;
  /** False before the first request and after an upgrade. Each write then counts as a request. */
  #isHttp = false;

  /** `host` precedes each path. */
  constructor(host: string) {
    this.#host = host;
  }

  request(bytes: Buffer): RequestSummary | undefined {
    const message = bytes.toString("utf8", 0, maxReadBytes);
    const [, method, path] = requestLine.exec(message) ?? [];
    if (path === undefined) {
      if (this.#isHttp) return undefined;
      const data = isPrintable(message)
        ? JSON.stringify(abridged(message, 48))
        : counted(bytes.length, "byte");
      const text = this.#host === "" ? data : `sends ${data} to ${this.#host}`;
      return { name: "a write", shape: "", text, bytes: `${data} ${this.#host}`, isOneWay: true };
    }
    this.#isHttp = true;
    const text = `${method} ${this.#host}${abridged(path, 48)}${bodyOf(message, 56)}`;
    return { name: `${method} ${this.#host}${routeOf(path)}`, shape: "", text };
  }

  response(bytes: Buffer): ResponseSummary | undefined {
    const message = this.#isHttp ? bytes.toString("utf8", 0, maxReadBytes) : "";
    const found = statusLine.exec(message);
    if (found === null) return undefined;
    const status = Number(found[1]);
    this.#isHttp = status !== 101;
    const value = `${status}${bodyOf(message.slice(found.index), 40)}`;
    return { result: { kind: "value", value }, isFailure: status >= 400 };
  }
}
