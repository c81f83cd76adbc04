/** Determines who sent an HTTP request or a WebSocket upgrade, and whether the sender may act as a member. */
import type { IncomingMessage } from "node:http";
import { TLSSocket } from "node:tls";
import { type Caller, hasFullAccess } from "@quorate/base";
import { commonNameOf, nodeIdsOf, trustAnchorsOf } from "./certificates.ts";
import { type Credentials, requiresAuthentication } from "./credentials.ts";
import { isEqual } from "./handshake.ts";
import { isSameOrigin } from "./hostPolicy.ts";
import { issueTimeOf } from "./issueTime.ts";

export interface Authentication {
  readonly caller: Caller;
  /** The node ids in the caller's certificate. */
  readonly nodeIds: readonly string[];
  /**
   * What the caller's authentication is based on: either the peer secret or the fingerprints of certificate
   * authorities.
   */
  readonly trustAnchors: readonly string[];
}

/** What the listener knows about a caller apart from its request. */
export interface Findings {
  /** The peer secret that the caller has proven. */
  readonly secret?: string | undefined;
  /** The result of the `AccountPolicy`. */
  readonly restriction?: string | undefined;
}

/**
 * Identifies the caller. If it presents several credentials, a secret takes precedence over a token, and a token takes
 * precedence over a certificate.
 */
export function authenticate(
  request: Pick<IncomingMessage, "socket" | "headers">,
  credentials: Credentials,
  { secret: provenSecret, restriction }: Findings = {},
): Authentication {
  const { socket, headers } = request;
  const address = socket.remoteAddress;
  const isSecure = socket instanceof TLSSocket;
  // Ignore the client certificate of a cross-origin request. A browser sends the certificate regardless of which site
  // made the request.
  const certificate =
    isSecure && socket.authorized && isSameOrigin(headers) ? socket.getPeerX509Certificate() : undefined;
  const nodeIds = nodeIdsOf(certificate?.subjectAltName);
  const token = /^Bearer (.+)$/i.exec(headers.authorization ?? "")?.[1];
  const secret = provenSecret ?? credentials.secrets.find((each) => isEqual(each, token));
  if (secret !== undefined) return { caller: { kind: "peer", address }, nodeIds, trustAnchors: [secret] };
  if (token !== undefined) return { caller: { kind: "token", token, address }, nodeIds, trustAnchors: [] };
  if (certificate !== undefined) {
    const trustAnchors = trustAnchorsOf(certificate, credentials.authorities);
    const [node] = nodeIds;
    if (node !== undefined) return { caller: { kind: "peer", node, address }, nodeIds, trustAnchors };
    const name = commonNameOf(certificate);
    if (name !== undefined) {
      const issuedMs = issueTimeOf(certificate);
      return { caller: { kind: "certificate", name, issuedMs, address }, nodeIds, trustAnchors };
    }
  }
  if (restriction !== undefined) {
    return { caller: { kind: "anonymous", reason: restriction, address }, nodeIds, trustAnchors: [] };
  }
  const kind = requiresAuthentication(credentials, isSecure) ? "anonymous" : "open";
  return { caller: { kind, address }, nodeIds, trustAnchors: [] };
}

/** Explains to an anonymous caller why it is refused. */
export function anonymousReason({ socket }: IncomingMessage): string {
  if (socket instanceof TLSSocket && !socket.authorized && socket.getPeerX509Certificate() !== undefined) {
    return `This node does not accept the certificate (${String(socket.authorizationError)}).`;
  }
  return "This node requires authentication with a token, a certificate or the peer secret.";
}

/** Returns the reason why the caller may not connect as the member `node`, or undefined if it may. */
export function validatePeer(
  { caller, nodeIds }: Authentication,
  node: string | undefined,
): string | undefined {
  if (!hasFullAccess(caller)) return "A peer must authenticate with the peer secret or a node certificate.";
  if (nodeIds.length === 0 || nodeIds.includes(node ?? "")) return undefined;
  return `The certificate belongs to node ${nodeIds.join(", ")}, not to node ${node}.`;
}
