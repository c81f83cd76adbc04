import type { IncomingHttpHeaders } from "node:http";
import type { Hello, Refusal } from "@quorate/raft";
import { asText, isText } from "../codec/fields.ts";
import { maxReasonLength } from "../limits.ts";

const prefix = "x-quorate-";
/** The prefix of authentication and refusal headers, which are not hello fields. */
const reserved = "x-quorate--";

export const challengeHeader: string = `${reserved}challenge`;
export const nonceHeader: string = `${reserved}nonce`;
export const proofHeader: string = `${reserved}proof`;
export const refusalHeader: string = `${reserved}refusal`;

export function helloToHeaders(hello: Hello): Record<string, string> {
  return Object.fromEntries(Object.entries(hello).map(([name, value]) => [prefix + name, value]));
}

/** Extracts the hello fields. Validate the result with `validateHello`. */
export function headersToHello(headers: IncomingHttpHeaders): Hello {
  const hello: Record<string, string> = {};
  for (const [name, value] of Object.entries(headers)) {
    if (!name.startsWith(prefix) || name.startsWith(reserved) || typeof value !== "string") continue;
    hello[name.slice(prefix.length)] = value;
  }
  return hello;
}

export function headerOf(headers: IncomingHttpHeaders, name: string): string | undefined {
  const value = headers[name];
  return typeof value === "string" ? value : undefined;
}

/** Returns the refusal in an HTTP response, or undefined if the response is not from a Quorate node. */
export function readRefusal(headers: IncomingHttpHeaders, body: string): Refusal | undefined {
  const code = headerOf(headers, refusalHeader);
  if (code === undefined || !isText(code, 64)) return undefined;
  return { kind: "refuse", code, reason: asText(body.trim(), maxReasonLength) };
}
