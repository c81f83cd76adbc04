/**
 * When a certificate was issued. Its `notBefore` has whole seconds and is usually backdated, so `quorate cert` records
 * the exact time among the alternative names.
 */
import type { X509Certificate } from "node:crypto";

const prefix = "urn:quorate:issued:";

/** `issuedMs` is Unix time. */
export function issueTimeUri(issuedMs: number): string {
  return `${prefix}${issuedMs}`;
}

/** Returns Unix milliseconds. For a certificate without the exact time, this is the start of its validity. */
export function issueTimeOf({ subjectAltName = "", validFrom }: X509Certificate): number {
  const exact = new RegExp(`(?:^|, )URI:${prefix}(\\d{1,15})(?:, |$)`).exec(subjectAltName)?.[1];
  return exact === undefined ? Date.parse(validFrom) : Number(exact);
}
