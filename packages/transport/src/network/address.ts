/** Parses and formats `ws://host:port` and `wss://host:port` addresses, without DNS lookups. */
import { invalidArgument, QuorateError, showValue } from "@quorate/base";
import { isAddress } from "../codec/fields.ts";

export interface Address {
  readonly secure: boolean;
  /** A host name or IP address. An IPv6 address has no brackets. */
  readonly host: string;
  /** In a listen address, 0 lets the operating system choose the port. */
  readonly port: number;
}

const shape = /^(wss?):\/\/(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._-]+):([0-9]{1,5})\/?$/;

/** Throws `INVALID_ARGUMENT` if `address` is malformed. */
export function parseAddress(address: string): Address {
  const match = isAddress(address) ? shape.exec(address) : null;
  const port = Number(match?.[3]);
  if (match === null || port > 65_535) {
    throw invalidArgument(
      `${showValue(address)} is not an address. Use the form ws://10.0.0.1:7101 or wss://host:7101.`,
    );
  }
  const host = match[2] as string;
  return {
    secure: match[1] === "wss",
    host: host.startsWith("[") ? host.slice(1, -1) : host,
    port,
  };
}

export function formatAddress(address: Address): string {
  const host = address.host.includes(":") ? `[${address.host}]` : address.host;
  return `${address.secure ? "wss" : "ws"}://${host}:${address.port}`;
}

/** Returns true if `host` is reachable only from this machine (127.0.0.0/8, ::1 or `localhost`). */
export function isLoopback(host: string): boolean {
  return host === "localhost" || host === "::1" || /^127(\.\d{1,3}){3}$/.test(host);
}

/** These errors mean that the interface or DNS record does not exist yet, or that the system is short of resources. */
const transientListenErrors: ReadonlySet<string | undefined> = new Set([
  "EADDRNOTAVAIL",
  "ENETDOWN",
  "ENETUNREACH",
  "ENODEV",
  "ENOTFOUND",
  "EAI_AGAIN",
  "EAI_FAIL",
  "EBUSY",
  "EMFILE",
  "ENFILE",
  "ENOBUFS",
  "ENOMEM",
]);

export function listenError(address: string, error: NodeJS.ErrnoException): QuorateError {
  if (error.code === "EADDRINUSE") {
    const advice = "Stop the process that listens there, or choose another port.";
    return new QuorateError("IN_USE", `Cannot listen at ${address}: it is in use. ${advice}`, {
      cause: error,
    });
  }
  const retryable = transientListenErrors.has(error.code);
  return new QuorateError(
    retryable ? "UNAVAILABLE" : "INVALID_ARGUMENT",
    `Cannot listen at ${address}: ${error.message}.`,
    { retryable, cause: error },
  );
}
