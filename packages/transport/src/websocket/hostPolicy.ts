/**
 * If a listener requires no credentials, this policy rejects requests that come from the web pages of other sites.
 *
 * A web page can reach a private port in two ways. With DNS rebinding, the `Host` header contains the name of the
 * page's site. With a cross-origin request, the `Origin` header contains that name (RFC 6455, section 10.2). The port
 * in `Host` is ignored, because proxies and port mappings change it.
 */

import type { IncomingHttpHeaders } from "node:http";
import { isIP, isIPv6 } from "node:net";
import type { Refusal } from "@quorate/base";
import { type Address, isLoopback } from "../network/address.ts";
import { type CredentialStore, requiresAuthentication } from "./credentials.ts";

interface HostOptions {
  readonly allowedHosts: readonly string[];
  readonly credentials: CredentialStore;
}

/** Returns the refusal for a request, or undefined if the request may be served. */
export type HostPolicy = (headers: IncomingHttpHeaders) => Refusal | undefined;

export function hostPolicy(listen: Address, options: HostOptions): HostPolicy {
  if (requiresAuthentication(options.credentials.current, listen.secure)) return () => undefined;
  const configured = new Set([listen.host, ...options.allowedHosts].map(hostnameOf));
  const isAllowed = (name: string | undefined): boolean => {
    if (name === undefined) return false;
    if (isLoopback(name) || configured.has(name) || options.allowedHosts.includes("*")) return true;
    // DNS rebinding needs a host name, so an IP address is safe. A non-loopback listener accepts any IP address,
    // because the listener may be behind NAT and not know all of its own addresses.
    if (isIP(name) !== 0) return !isLoopback(listen.host);
    return listen.secure && options.credentials.current.certificate?.checkHost(name) !== undefined;
  };
  return ({ host, origin }) => {
    // Allow a request without a Host header. HTTP/1.0 health checks omit it, but browsers never do.
    if (host !== undefined && !isAllowed(hostnameOf(host))) {
      const reason = `Host "${host}" is not allowed. Add its name to allowedHosts, or set a secret.`;
      return { kind: "refuse", code: "HOST", reason };
    }
    if (isSameOrigin({ host, origin })) return undefined;
    return {
      kind: "refuse",
      code: "ORIGIN",
      reason: `Cross-origin requests from "${origin}" are not allowed.`,
    };
  };
}

/** Returns false if a web page of another origin started the request. */
export function isSameOrigin({ host, origin }: IncomingHttpHeaders): boolean {
  return origin === undefined || origin === `http://${host}` || origin === `https://${host}`;
}

/** Returns the normalized name without port, brackets or trailing dot, or undefined if `host` is malformed. */
function hostnameOf(host: string): string | undefined {
  const authority = isIPv6(host) ? `[${host}]` : host;
  if (!/^(\w[\w.-]*|\[[\da-f:.]+\])(:\d+)?$/i.test(authority)) return undefined;
  return URL.parse(`http://${authority}`)?.hostname.replace(/^\[|[\].]$/g, "");
}
