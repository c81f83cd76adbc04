/** The options that secure a network. This file does no I/O, so the simulator can check a node's options too. */
import { invalidArgument } from "@quorate/base";
import {
  filePath,
  listOf,
  type OptionSet,
  optionSet,
  type Schema,
  satisfying,
  unchecked,
} from "@quorate/base/options";
import { isLoopback, parseAddress } from "./address.ts";

/** Certificates and keys in PEM format. Give each as a value or as a file. Files are reloaded when they change. */
export interface TlsOptions {
  /** This side's certificate chain. A certificate and key are required to listen at a `wss://` address. */
  readonly cert?: string | Uint8Array | undefined;
  readonly certFile?: string | undefined;
  readonly key?: string | Uint8Array | undefined;
  readonly keyFile?: string | undefined;
  /**
   * The trusted root certificates. If this option is set, a node requires authentication and accepts any node
   * certificate or client certificate whose chain ends at one of them. Without this option, only server certificates
   * are verified, against the authorities that Node.js trusts by default.
   */
  readonly ca?: string | Uint8Array | undefined;
  readonly caFile?: string | undefined;
}

export interface CredentialOptions {
  /**
   * The peer secret, of at least 16 characters. Anyone who knows it can act as a member and as an administrator. During
   * a rotation, list up to four secrets, newest first. Two sides can connect if they have at least one secret in
   * common.
   */
  readonly secret?: string | readonly string[] | undefined;
  /**
   * A file with one peer secret on each line. It is reloaded when it changes. As in `secret`, lines are trimmed, and
   * those that start with `#` are comments.
   */
  readonly secretFile?: string | undefined;
  /** Certificates for `wss://` addresses. */
  readonly tls?: TlsOptions | undefined;
}

export interface TokenOptions {
  /** A user's token. It is sent only to `wss://` and loopback addresses, unless `allowPlaintextToken` is set. */
  readonly token?: string | undefined;
  /** A file that contains the token. It is read again for each new connection. */
  readonly tokenFile?: string | undefined;
  /**
   * Also sends the token to `ws://` addresses of other machines. Whoever can read the traffic, or listen at a member's
   * address, can then use the token. Default: false.
   */
  readonly allowPlaintextToken?: boolean | undefined;
}

export interface CredentialSettings extends CredentialOptions, TokenOptions {
  /**
   * The id of the local node. If set, the node id in the local certificate must match it. By default, the node id in
   * the certificate is not checked.
   */
  readonly nodeId?: string | undefined;
  /**
   * If true, incoming connections need no credential, and `tls.ca` is used only to verify servers. This option has no
   * effect if a secret is set.
   */
  readonly insecure?: boolean | undefined;
}

/** `CredentialStore` checks the values, because an error message must not show them. */
export const tlsOptions: OptionSet<TlsOptions> = optionSet({
  cert: unchecked,
  certFile: filePath,
  key: unchecked,
  keyFile: filePath,
  ca: unchecked,
  caFile: filePath,
});

/** Throws `INVALID_ARGUMENT` if a node's options have a secret without a value, as from a variable that is not set. */
export function rejectUndefinedSecret(given: CredentialOptions): void {
  const name = ["secret", "secretFile"].find((each) => each in given);
  if (name === undefined || (given.secret ?? given.secretFile) !== undefined) return;
  throw invalidArgument(
    `${name} is undefined, so the node would run without a peer secret. Give it a value, or omit the property`,
  );
}

/** The schema of the `allowedHosts` option: host names, IP addresses or `*`. */
export const allowedHosts: Schema<readonly string[]> = listOf(
  satisfying(
    'a host name or IP address without a scheme or port, or "*"',
    (host) =>
      typeof host === "string" && (isIPv6Literal(host) || /^(\*|[\w.-]+|\[[\da-f:.]+\])$/i.test(host)),
  ),
);

function isIPv6Literal(host: string): boolean {
  return /^[\da-f:.]+$/i.test(host) && URL.canParse(`http://[${host}]`);
}

/**
 * Throws `INVALID_ARGUMENT` if `options` lacks the credentials that are needed to listen at `address`. A non-loopback
 * address needs a peer secret, mutual TLS or the `insecure` option. A `wss://` address needs a certificate and key.
 */
export function checkListenAddress(address: string, options: CredentialSettings): void {
  const { secure, host } = parseAddress(address);
  const { tls, secret, secretFile, insecure } = options;
  if (secure && ((tls?.cert ?? tls?.certFile) === undefined || (tls?.key ?? tls?.keyFile) === undefined)) {
    throw invalidArgument(`Listening at ${address} requires a TLS certificate and key.`);
  }
  const isMutual = secure && (tls?.ca ?? tls?.caFile) !== undefined;
  if (isMutual || isLoopback(host) || (secret ?? secretFile) !== undefined || insecure === true) return;
  throw invalidArgument(
    `${address} can be reached from other machines, which could read and change the data. ` +
      "Set a peer secret, use mutual TLS (a wss:// address and tls.ca), or set the insecure option.",
  );
}
