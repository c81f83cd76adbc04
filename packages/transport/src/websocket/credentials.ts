/** Secrets, tokens and certificates: their validation, and their reloading from files. */

import { constants, type X509Certificate } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import {
  type Cancel,
  decodeText,
  errorText,
  invalidArgument,
  type Logger,
  type Notice,
  readBytes,
  timers,
  unreadableCredential,
} from "@quorate/base";
import { parseOptions } from "@quorate/base/options";
import { warningOf } from "@quorate/protocol";
import { maxSecrets } from "../limits.ts";
import { type CredentialOptions, type CredentialSettings, tlsOptions } from "../network/credentialOptions.ts";
import {
  decodePem,
  expiryWarning,
  nodeIdsOf,
  nodeUri,
  parseCertificates,
  privateKeyOf,
  shortFingerprint,
  showName,
} from "./certificates.ts";

/** One consistent version of the credentials. */
export interface Credentials {
  readonly secrets: readonly string[];
  readonly token: string | undefined;
  /** The TLS options. A server must pass all of them when it is created and each time it calls `setSecureContext`. */
  readonly pem: SecureContextOptions;
  /** Undefined if no TLS options are set. */
  readonly context: SecureContext | undefined;
  readonly certificate: X509Certificate | undefined;
  /** The certificates that follow `certificate` in its file. */
  readonly intermediates: readonly X509Certificate[];
  readonly authorities: readonly X509Certificate[];
  /** True if a TLS listener verifies the certificates of its callers. */
  readonly verifiesCallers: boolean;
  /** True if certificates are the only way to authenticate a peer. */
  readonly requiresNodeCertificate: boolean;
  /** The secrets, and the fingerprints of the authorities. */
  readonly trustAnchors: ReadonlySet<string>;
}

export function requiresAuthentication(credentials: Credentials, isSecure: boolean): boolean {
  return credentials.secrets.length > 0 || (isSecure && credentials.verifiesCallers);
}

export interface CredentialStatus {
  /** The certificates in use. `expiresAtMs` is Unix time. */
  readonly certificates: readonly {
    readonly kind: "node" | "ca";
    readonly fingerprint: string;
    readonly expiresAtMs: number;
  }[];
  /**
   * The error from the latest reload, or undefined if it succeeded. After an error, the previous credentials remain in
   * use.
   */
  readonly reloadError: string | undefined;
}

const minSecretLength = 16;
const maxFileBytes = 1024 * 1024;
/**
 * The files are polled, because `fs.watch` does not detect the replacement of a symbolic link or a change on a network
 * file system.
 */
const pollIntervalMs = 1_000;

/**
 * Disables renegotiation and session resumption, so each connection has exactly one full handshake. Renegotiation is
 * unsafe because Node.js would report any new certificate as authorized if the first certificate was authorized.
 * Resumption is unsafe because it skips verification, so a caller could still connect after its certificate has
 * expired.
 */
const secureOptions = constants.SSL_OP_NO_RENEGOTIATION | constants.SSL_OP_NO_TICKET;

type Texts = Readonly<Record<"secret" | "token" | "cert" | "key" | "ca", string | undefined>>;

export class CredentialStore {
  readonly #read: () => Texts;
  readonly #parse: (texts: Texts) => Credentials;
  readonly #hasFiles: boolean;
  readonly #isNode: boolean;
  readonly #logger: Logger;
  readonly #listeners = new Set<(previous: Credentials) => void>();
  #current: Credentials;
  #texts: Texts;
  #readAtMs = performance.now();
  #reloadError: string | undefined;
  #timer: NodeJS.Timeout | undefined;

  /** Throws `INVALID_ARGUMENT` if a setting is invalid or a file cannot be read. */
  constructor(settings: CredentialSettings, logger: Logger) {
    const { secretFile, tokenFile, nodeId, insecure } = settings;
    const tls = parseOptions(tlsOptions, settings.tls, "tls");
    const secret = source("secret", joinSecrets(settings.secret), secretFile, "QUORATE_SECRET_FILE");
    const token = source("token", settings.token, tokenFile, "QUORATE_TOKEN_FILE");
    const cert = source("tls.cert", tls.cert, tls.certFile, "QUORATE_TLS_CERT");
    const key = source("tls.key", tls.key, tls.keyFile, "QUORATE_TLS_KEY");
    const ca = source("tls.ca", tls.ca, tls.caFile, "QUORATE_TLS_CA");
    this.#read = () => ({ secret: secret(), token: token(), cert: cert(), key: key(), ca: ca() });
    this.#parse = (texts) => parse(texts, nodeId, insecure === true);
    this.#hasFiles = (secretFile ?? tokenFile ?? tls.certFile ?? tls.keyFile ?? tls.caFile) !== undefined;
    this.#isNode = nodeId !== undefined;
    this.#logger = logger;
    this.#texts = this.#read();
    this.#current = this.#parse(this.#texts);
  }

  get current(): Credentials {
    return this.#current;
  }

  status(): CredentialStatus {
    const { certificate, authorities } = this.#current;
    const certificates = [...(certificate === undefined ? [] : [certificate]), ...authorities].map(
      (each) => ({
        kind: each === certificate ? ("node" as const) : ("ca" as const),
        fingerprint: shortFingerprint(each),
        expiresAtMs: Date.parse(each.validTo),
      }),
    );
    return { certificates, reloadError: this.#reloadError };
  }

  /** `nowMs` is Unix time. Reads the files first, because nothing polls them in a client without connections. */
  warnings(nowMs: number): Notice[] {
    this.reload(2 * pollIntervalMs);
    const { certificate, intermediates, authorities } = this.#current;
    // A client may trust a whole bundle of public authorities, and the nodes report those that they use.
    const issuers = [...intermediates, ...(this.#isNode ? authorities : [])];
    const message = this.#reloadError;
    return [
      certificate && expiryWarning(certificate, "own", nowMs),
      ...issuers.map((each) => expiryWarning(each, "ca", nowMs)),
      message === undefined ? undefined : warningOf({ code: "CREDENTIALS_INVALID", message }),
    ].filter((each) => each !== undefined);
  }

  /**
   * Reads the files, unless they were read less than `maxAgeMs` ago. If the files are invalid, keeps the current
   * credentials.
   */
  reload(maxAgeMs = 0): void {
    if (!this.#hasFiles || performance.now() - this.#readAtMs < maxAgeMs) return;
    this.#readAtMs = performance.now();
    const previous = this.#current;
    try {
      const texts = this.#read();
      if (JSON.stringify(texts) !== JSON.stringify(this.#texts)) {
        this.#current = this.#parse(texts);
        this.#texts = texts;
        for (const listener of [...this.#listeners]) listener(previous);
        this.#logger.info({ secrets: this.#current.secrets.length }, "Reloaded the credentials.");
      }
      this.#reloadError = undefined;
    } catch (error) {
      const { message } = error as Error;
      if (message !== this.#reloadError) {
        this.#logger.warn({ err: error }, `Keeping the previous credentials. ${message}`);
      }
      this.#reloadError = message;
    }
  }

  /** Calls `listener` after each change. The files are polled only while there are listeners. */
  onChange(listener: (previous: Credentials) => void): Cancel {
    if (!this.#hasFiles) return () => {};
    this.#listeners.add(listener);
    this.#timer ??= timers.setInterval(() => this.reload(), pollIntervalMs).unref();
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size > 0) return;
      timers.clearInterval(this.#timer);
      this.#timer = undefined;
    };
  }

  trusts(anchors: Iterable<string>): boolean {
    return [...anchors].every((anchor) => this.#current.trustAnchors.has(anchor));
  }

  /**
   * Calls `close` if a reload removes any of `anchors`, which are the secrets or authorities that authenticated a
   * connection.
   */
  onRevoked(anchors: readonly string[], close: (reason: string) => void): Cancel {
    return this.onChange(() => {
      if (!this.trusts(anchors)) close("the secret or certificate authority was removed");
    });
  }
}

function joinSecrets(secret: CredentialOptions["secret"]): string | undefined {
  if (secret === undefined) return undefined;
  const secrets = [secret].flat();
  if (secrets.every((each) => typeof each === "string")) return secrets.join("\n");
  throw invalidArgument("secret must be a string or an array of strings.");
}

/** Returns a function that returns the current text of an option. `variable` can also have set `file`. */
function source(
  name: string,
  value: string | Uint8Array | undefined,
  file: string | undefined,
  variable: string,
): () => string | undefined {
  const decode = name.startsWith("tls.") ? decodePem : decodeText;
  if (file === undefined) {
    // Copy the value, because the caller may clear its key buffer.
    const text = ArrayBuffer.isView(value) ? decode(value, name) : value;
    if (text !== undefined && typeof text !== "string") throw invalidArgument(`${name} must be a string.`);
    // Others can guess the path of a file. Text without a dot or a slash never reaches the file system.
    if (!name.startsWith("tls.") && text !== undefined && /[./]/.test(text) && existsSync(text.trim())) {
      throw invalidArgument(`The ${name} is the path of a file. Give it as ${name}File or ${variable}.`);
    }
    return () => text;
  }
  if (value !== undefined) throw invalidArgument(`${name} and ${name}File cannot be used together.`);
  if (typeof file !== "string") throw invalidArgument(`${name}File must be a path.`);
  const path = resolve(file);
  const option = `${name}File or ${variable}`;
  let piped: string | undefined;
  return () => {
    if (piped !== undefined) return piped;
    const { bytes, isFile } = readCredential(path, option);
    const text = decode(bytes, `The file that ${option} names`);
    if (!isFile) piped = text; // A pipe can be read only once.
    return text;
  };
}

function readCredential(path: string, option: string): { bytes: Uint8Array; isFile: boolean } {
  try {
    // Without `bigint`, the `stat` of a pipe breaks how Node.js resolves linked modules (nodejs/node#51142).
    const stats = statSync(path, { bigint: true });
    if (stats.size <= maxFileBytes) return { bytes: readBytes(path), isFile: stats.isFile() };
  } catch (error) {
    throw unreadableCredential(option, error);
  }
  throw invalidArgument(`The file that ${option} names is larger than ${maxFileBytes} bytes.`);
}

function parse(texts: Texts, nodeId: string | undefined, insecure: boolean): Credentials {
  const secrets = texts.secret === undefined ? [] : parseSecrets(texts.secret);
  const token = texts.token === undefined ? undefined : linesOf(texts.token, "token").join("\n");
  if (token !== undefined && secrets.length > 0) {
    throw invalidArgument("A token and a secret cannot be used together.");
  }
  if (token !== undefined && !/^[!-~]{1,512}$/.test(token)) {
    throw invalidArgument("A token must have 1 to 512 printable ASCII characters and no spaces.");
  }
  const { cert, key, ca } = texts;
  if ((cert === undefined) !== (key === undefined)) {
    throw invalidArgument("tls.cert and tls.key must be set together.");
  }
  if (key === "") throw invalidArgument("tls.key is empty.");
  const chain = cert === undefined ? [] : checked("tls.cert", () => parseCertificates(cert));
  const [certificate, ...intermediates] = chain;
  const authorities = ca === undefined ? [] : checked("tls.ca", () => parseCertificates(ca));
  for (const authority of authorities) requireRoot(authority);
  // OpenSSL gets what was parsed, because it silently skips a block that does not start on its own line.
  const pem = {
    cert: cert && chain.join(""),
    key: certificate && key && checked("tls.key", () => privateKeyOf(certificate, key)),
    ca: ca && authorities.join(""),
    secureOptions,
  };
  const verifiesCallers = cert !== undefined && ca !== undefined && (secrets.length > 0 || !insecure);
  const requiresNodeCertificate = verifiesCallers && secrets.length === 0;
  if (certificate !== undefined) checkCertificate(certificate, nodeId, requiresNodeCertificate);
  return {
    secrets,
    token,
    pem,
    context: (cert ?? ca) === undefined ? undefined : checked("tls.key", () => createSecureContext(pem)),
    certificate,
    intermediates,
    authorities,
    verifiesCallers,
    requiresNodeCertificate,
    trustAnchors: new Set([...secrets, ...authorities.map(({ fingerprint256 }) => fingerprint256)]),
  };
}

/** Lines that their author cannot have meant as a credential. Others could guess some of them. */
const mistakes: readonly (readonly [RegExp, string])[] = [
  [/\s#|^(\/\/|;|--)\s/, "contains a comment. Put a comment on its own line, and start it with #"],
  [/[\p{Cc}\p{Cf}]/u, "contains an invisible character. Remove it, and use the encoding UTF-8"],
  [/^["'`‘“].*["'`’”]$/, "is in quotes. Remove them"],
  [/^(export )?([A-Z_]{4,}|[a-z_]{4,}) *(=[^=]|: )/, "has the form NAME=value. Keep only the value"],
  [/^\$(\(.*\)|\{.*\}|[A-Z_]+)$/, "is a variable or a command that no shell has expanded. Use its value"],
];

/** Returns the trimmed lines that are neither empty nor comments. An error never quotes a line. */
function linesOf(text: string, what: string): readonly string[] {
  const lines = text.split(/\r\n?|\n/).flatMap((untrimmed, at) => {
    const line = untrimmed.trim();
    if (line === "" || line.startsWith("#")) return [];
    const mistake = mistakes.find(([pattern]) => pattern.test(line));
    if (mistake !== undefined) throw invalidArgument(`Line ${at + 1} of the ${what} ${mistake[1]}.`);
    return [line];
  });
  if (lines.length > 0 || text.trim() === "") return lines;
  throw invalidArgument(`The ${what} has only comments. Use a ${what} that does not start with #.`);
}

function parseSecrets(text: string): readonly string[] {
  const secrets = linesOf(text, "peer secret");
  if (secrets.length > maxSecrets) {
    throw invalidArgument(`There are ${secrets.length} peer secrets, but the limit is ${maxSecrets}.`);
  }
  const length = secrets.length === 0 ? 0 : Math.min(...secrets.map((secret) => secret.length));
  if (length >= minSecretLength) return secrets;
  throw invalidArgument(`The peer secret has ${length} characters, but needs at least ${minSecretLength}.`);
}

/**
 * OpenSSL trusts only a chain that ends at a self-signed certificate. An intermediate CA therefore admits nobody
 * without its root, and with its root, it also admits what other intermediates have signed.
 */
function requireRoot(authority: X509Certificate): void {
  // Only the names are compared, because Deno cannot verify the signatures of some public roots.
  if (authority.subject === authority.issuer) return;
  throw invalidArgument(
    `tls.ca must contain only root certificates, but ${showName(authority)} is not self-signed. ` +
      "A root admits what any of its intermediate CAs has signed, so give the cluster its own root, " +
      "or use a peer secret without tls.ca on the nodes. Append an intermediate CA to tls.cert.",
  );
}

function checkCertificate(
  certificate: X509Certificate,
  nodeId: string | undefined,
  isIdRequired: boolean,
): void {
  if (Date.parse(certificate.validTo) < Date.now()) {
    throw invalidArgument(`The TLS certificate expired on ${certificate.validTo}.`);
  }
  const ids = nodeIdsOf(certificate.subjectAltName);
  if (nodeId === undefined || ids.includes(nodeId)) return;
  if (ids.length > 0) {
    throw invalidArgument(
      `The TLS certificate belongs to node ${ids.join(", ")}, but this is node ${nodeId}.`,
    );
  }
  if (!isIdRequired) return;
  throw invalidArgument(
    `Mutual TLS requires the URI ${nodeUri(nodeId)} among the alternative names of the certificate. ` +
      "Create such a certificate with `quorate cert node`, or set a peer secret.",
  );
}

function checked<T>(name: string, load: () => T): T {
  try {
    return load();
  } catch (error) {
    throw invalidArgument(`${name} is invalid: ${errorText(error)}.`);
  }
}
