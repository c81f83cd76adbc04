/** Parses and formats `ws://host:port` and `wss://host:port` addresses, without DNS lookups. */
import { invalidArgument, QuorateError, showValue } from "@quorate/base";
import { type Schema, satisfying } from "@quorate/base/options";
import { isAddress } from "../codec/fields.ts";

export interface Address {
  readonly secure: boolean;
  /** A host name or IP address. An IPv6 address has no brackets. */
  readonly host: string;
  /** In a listen address, 0 lets the operating system choose the port. */
  readonly port: number;
}

const shape = /^(?:([a-z]+):\/\/)?(?:\[([\da-f:.]+)\]|([\w.-]+)):(\d{1,5})\/?$/i;

/**
 * Reads an address as people type it. Its scheme is `plain`, or that with an `s`. Without a scheme, it is secure if
 * `hasTls` is true. The port is required, so that port 80 is not used by mistake. Returns undefined if it is malformed.
 */
export function readAddress(text: unknown, hasTls: boolean, plain = "ws"): Address | undefined {
  const trimmed = typeof text === "string" && text.trim();
  const [, scheme, ipv6, name, port] = (isAddress(trimmed) && shape.exec(trimmed)) || [];
  const host = ipv6 ?? name;
  const secure = scheme === undefined ? hasTls : scheme.toLowerCase() === `${plain}s`;
  const hasScheme = scheme === undefined || secure || scheme.toLowerCase() === plain;
  if (host === undefined || !hasScheme || !URL.canParse(`ws://${ipv6 ? `[${host}]` : host}:${port}`)) {
    return undefined;
  }
  return { secure, host, port: Number(port) };
}

const anAddress = "an address such as 10.0.0.1:7101, ws://10.0.0.1:7101 or wss://host:7101";

/** The schema of an address to listen at. Pass the value to `fullAddress`. */
export const listenAddress: Schema<string> = satisfying(anAddress, (text) => !!readAddress(text, false));

/** The schema of an address to dial, whose port cannot be 0. Pass the value to `fullAddress`. */
export const endpoint: Schema<string> = satisfying(anAddress, (text) => !!readAddress(text, false)?.port);

/** Returns the form of an address that nodes store and send. Throws `INVALID_ARGUMENT` if `text` is malformed. */
export function fullAddress(text: string, hasTls: boolean): string {
  return formatAddress(readAddress(text, hasTls) ?? parseAddress(text));
}

interface NodeAddresses {
  readonly listen?: string | undefined;
  readonly advertise?: string | undefined;
  readonly peers?: Readonly<Record<string, string>> | undefined;
  readonly seeds?: readonly string[] | undefined;
  readonly tls?: unknown;
}

/** Returns a node's options with each address in its full form. */
export function withFullAddresses<Options extends NodeAddresses>(options: Options): Options {
  const { listen, advertise, peers, seeds, tls } = options;
  const full = (address: string): string => fullAddress(address, tls !== undefined);
  return {
    ...options,
    ...(listen && { listen: full(listen) }),
    ...(advertise && { advertise: full(advertise) }),
    ...(seeds && { seeds: seeds.map(full) }),
    ...(peers && { peers: Object.fromEntries(Object.entries(peers).map(([id, each]) => [id, full(each)])) }),
  };
}

/** Parses a full address, which has its scheme. Throws `INVALID_ARGUMENT` if it is malformed. */
export function parseAddress(address: string): Address {
  const parsed = isAddress(address) && /^wss?:\/\//.test(address) ? readAddress(address, false) : undefined;
  if (parsed !== undefined) return parsed;
  throw invalidArgument(
    `${showValue(address)} is not an address. Use the form ws://10.0.0.1:7101 or wss://host:7101.`,
  );
}

export function formatAddress(address: Address): string {
  const host = address.host.includes(":") ? `[${address.host}]` : address.host;
  return `${address.secure ? "wss" : "ws"}://${host}:${address.port}`;
}

/** Returns true if `host` is reachable only from this machine (127.0.0.0/8, ::1 or `localhost`). */
export function isLoopback(host: string): boolean {
  return /^(localhost|::1|127(\.\d{1,3}){3})$/i.test(host);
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
