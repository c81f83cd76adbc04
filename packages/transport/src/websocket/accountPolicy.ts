/**
 * If a loopback listener requires no credentials, this policy limits it to the account of this process and root. Any
 * other account is an anonymous caller, which can still present a token.
 */
import type { Socket } from "node:net";
import type { Logger } from "@quorate/base";
import { type Address, isLoopback } from "../network/address.ts";
import { type CredentialStore, requiresAuthentication } from "./credentials.ts";
import { socketOwners } from "./socketOwners.ts";

interface AccountOptions {
  readonly credentials: CredentialStore;
  readonly insecure?: boolean | undefined;
  readonly logger: Logger;
}

/**
 * Resolves with the reason why the account at the other end of `socket` needs a credential, or with undefined if it
 * needs none. Never rejects. If the check fails, it destroys the socket, so that the caller tries again.
 */
export type AccountPolicy = (socket: Socket) => Promise<string | undefined>;

/** Returns undefined if the listener does not check accounts. */
export function accountPolicy(listen: Address, options: AccountOptions): AccountPolicy | undefined {
  const { credentials, insecure, logger } = options;
  if (process.platform !== "linux" || insecure === true || !isLoopback(listen.host)) return undefined;
  if (requiresAuthentication(credentials.current, listen.secure)) return undefined;
  let hasWarned = false;
  return async (socket) => {
    if (isVirtual(socket)) return undefined;
    const owner = await socketOwners.of(socket).catch((error: unknown) => {
      logger.warn({ err: error }, "Closing a connection, because its account could not be checked.");
      socket.destroy();
    });
    // After a reset, the row belongs to whoever took the caller's port next.
    if (handleOf(socket)?.getpeername?.({})) socket.destroy();
    if (owner === undefined || owner.kind === "unknown" || socket.destroyed) {
      return refusal("it cannot identify the account of the caller");
    }
    if (owner.kind === "account") {
      const isTrusted = owner.uid === 0 || owner.uid === process.geteuid?.();
      return isTrusted ? undefined : refusal(`the caller has the user id ${owner.uid}`);
    }
    if (!hasWarned) logger.warn({}, unsupportedWarning);
    hasWarned = true;
    return undefined;
  };
}

const unsupportedWarning =
  "Every local account has full access to this node, because /proc/net/tcp lists no sockets. " +
  "Set a peer secret, or set the insecure option to accept that.";

function refusal(finding: string): string {
  return (
    `Without a credential, this node serves only its own account and root, but ${finding}. ` +
    "Use the node's account or a user's token, or start the node with a peer secret or the insecure option."
  );
}

/** The simulator's sockets have no handle, and no other process can reach them. */
function isVirtual(socket: Socket): boolean {
  return !handleOf(socket) && !socket.destroyed && process.versions.bun === undefined;
}

/** Node.js has no public way to notice a reset behind unread input. `getpeername` then returns an error number. */
function handleOf(socket: Socket): { getpeername?(address: object): number } | null | undefined {
  return Reflect.get(socket, "_handle");
}
