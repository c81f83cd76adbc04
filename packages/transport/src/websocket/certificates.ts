/**
 * The identities in X.509 certificates. A node certificate has the alternative name `urn:quorate:node:ID`. Any other
 * certificate identifies a user by its common name. The two identities are in different fields, so a user cannot
 * impersonate a node by choosing a particular name.
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { decodeText, errorText, invalidArgument, type Notice, showTime } from "@quorate/base";
import { warningOf } from "@quorate/protocol";

export function nodeUri(nodeId: string): string {
  return `urn:quorate:node:${nodeId}`;
}

/**
 * Returns the node ids among a certificate's alternative names. Splitting the list at commas is safe, because Node.js
 * escapes commas inside a name.
 */
export function nodeIdsOf(subjectAltName: string | undefined): readonly string[] {
  const prefix = `URI:${nodeUri("")}`;
  return (subjectAltName ?? "")
    .split(", ")
    .flatMap((name) => (name.startsWith(prefix) ? [name.slice(prefix.length)] : []));
}

/** Returns undefined unless the subject has exactly one common name. */
export function commonNameOf(certificate: X509Certificate): string | undefined {
  const name: unknown = certificate.toLegacyObject().subject?.CN;
  return typeof name === "string" ? name : undefined;
}

const convertBinary = "Convert a binary file, such as DER or PKCS #12, with openssl";

/** `what` starts the message of the `INVALID_ARGUMENT` error. */
export function decodePem(bytes: Uint8Array, what: string): string {
  try {
    return decodeText(bytes, what);
  } catch {
    throw invalidArgument(`${what} is not PEM text with the encoding UTF-8. ${convertBinary}.`);
  }
}

/** OpenSSL skips or rejects a block that has indented or empty lines. */
function trimLines(pem: string): string {
  return pem
    .split(/[\r\n]/)
    .map((line) => line.trim())
    .filter((line) => line !== "")
    .join("\n");
}

function parseBlock<Parsed>(what: string, parse: () => Parsed): Parsed {
  try {
    return parse();
  } catch (error) {
    throw new Error(`${what} is incomplete or damaged, or has lost its line breaks (${errorText(error)})`);
  }
}

/** Parses a PEM bundle and drops duplicates. Throws if the bundle is empty or if a certificate is incomplete. */
export function parseCertificates(pem: string): readonly X509Certificate[] {
  const begin = "-----BEGIN CERTIFICATE-----";
  const blocks = trimLines(pem).split(begin).slice(1);
  if (blocks.length < (pem.match(/-END [\w ]*CERTIFICATE-/g)?.length ?? 0)) {
    throw new Error(`a certificate does not start with ${begin}`);
  }
  if (blocks.length === 0) throw new Error(`it contains no PEM certificate. ${convertBinary}`);
  const certificates = blocks.map((block, at) =>
    parseBlock(`certificate ${at + 1}`, () => new X509Certificate(begin + block)),
  );
  return [...new Map(certificates.map((each) => [each.fingerprint256, each])).values()];
}

/** Returns the PEM block of the private key. Throws unless it is the key of `certificate`. */
export function privateKeyOf(certificate: X509Certificate, pem: string): string {
  if (/BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(pem)) {
    throw new Error('it is encrypted. Remove its passphrase with "openssl pkey"');
  }
  const [block] =
    /-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]*(-----END [A-Z ]*-----)?/.exec(trimLines(pem)) ?? [];
  if (block === undefined) throw new Error(`it contains no PEM private key. ${convertBinary}`);
  // OpenSSL compares only a key and a certificate of the same algorithm.
  if (certificate.checkPrivateKey(parseBlock("the key", () => createPrivateKey(block)))) return block;
  throw new Error(
    `it is not the key of the certificate ${showName(certificate)}, which is first in its chain`,
  );
}

export function showName(certificate: X509Certificate): string {
  return JSON.stringify(commonNameOf(certificate) ?? shortFingerprint(certificate));
}

/** Returns the first 16 hexadecimal digits of the SHA-256 fingerprint, for display. */
export function shortFingerprint({ fingerprint256 }: X509Certificate): string {
  return fingerprint256.replaceAll(":", "").slice(0, 16).toLowerCase();
}

const expiryWarningMs = 14 * 86_400_000;

/** Open connections outlast a certificate, so without a warning, its expiry would show only at the next restart. */
export function expiryWarning(
  certificate: X509Certificate,
  kind: "own" | "ca",
  nowMs: number,
): Notice | undefined {
  const expiresMs = Date.parse(certificate.validTo);
  // A short-lived certificate is normally renewed when a third of its lifetime remains.
  const warningMs = Math.min(expiryWarningMs, (expiresMs - Date.parse(certificate.validFrom)) / 4);
  if (expiresMs - nowMs >= warningMs) return undefined;
  const facts = {
    kind,
    name: showName(certificate),
    expiresAt: showTime(expiresMs),
    hasExpired: expiresMs <= nowMs,
  };
  return warningOf({ code: "CERTIFICATE_EXPIRING", ...facts });
}

export function isSignedBy(certificate: X509Certificate, authority: X509Certificate): boolean {
  return certificate.checkIssued(authority) && certificate.verify(authority.publicKey);
}

/**
 * Returns the fingerprints of the authorities that a verified certificate may depend on. If an intermediate authority
 * signed the certificate, this function cannot tell which root authority the chain leads to, so the result includes all
 * of `authorities`.
 */
export function trustAnchorsOf(
  certificate: X509Certificate,
  authorities: readonly X509Certificate[],
): readonly string[] {
  const issuer = authorities.find((authority) => isSignedBy(certificate, authority));
  return (issuer === undefined ? authorities : [issuer]).map(({ fingerprint256 }) => fingerprint256);
}
