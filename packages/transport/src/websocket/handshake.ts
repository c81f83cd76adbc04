/**
 * The connection handshake. Each side identifies itself with a set of fields called a hello. The fields are sent as
 * `x-quorate-<field>` headers in the upgrade request and response, so both sides are identified before any frame is
 * parsed.
 *
 * If there is a peer secret, both sides prove that they know it without sending it:
 *
 *     dialler  ──▶  request a challenge                            (plain HTTP)
 *     listener ──▶  challenge c
 *     dialler  ──▶  nonce n, HMAC(secret, "dial", c, n, hello)     (the upgrade, on the same connection)
 *     listener ──▶  HMAC(secret, "answer", c, n, both hellos)
 *
 * While the secret is being rotated, the dialler sends one proof for each of its secrets. The listener uses the first
 * of its own secrets that matches any of those proofs.
 *
 * A challenge can be used only once and expires after ten seconds, so a captured proof cannot be replayed. The secret
 * authenticates only the handshake, not the frames that follow. Protection from an attacker on the network path
 * requires TLS.
 */
import { createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import type { Hello, Refusal, RefusalCode } from "@quorate/base";
import { asText, isText } from "../codec/fields.ts";
import { maxReasonLength, maxSecrets } from "../limits.ts";

export interface ProofInput {
  readonly challenge: string;
  readonly nonce: string;
  readonly hello: Hello;
  /** The listener's hello. Present only in the listener's proof. */
  readonly answer?: Hello;
}

export function newNonce(): string {
  return randomBytes(16).toString("hex");
}

export function isChallenge(text: string | undefined): text is string {
  return text !== undefined && /^[0-9a-f.]{32,128}$/.test(text);
}

/**
 * Returns the input from which the proof of a refusal is computed. `-refusal` is not a valid hello field name, so the
 * proof of a refusal cannot be mistaken for the proof of a hello.
 */
export function refusalProofInput(proofInput: ProofInput, code: string): ProofInput {
  return { ...proofInput, answer: { "-refusal": code } };
}

export function prove(secret: string, proofInput: ProofInput): string {
  const { challenge, nonce, hello, answer } = proofInput;
  const side = answer === undefined ? "dial" : "answer";
  // JSON is unambiguous, so different inputs never produce the same text.
  const text = JSON.stringify(["quorate", side, challenge, nonce, sorted(hello), sorted(answer ?? {})]);
  return createHmac("sha256", secret).update(text).digest("hex");
}

/** Returns the first secret that matches one of the proofs in `received`, which is a comma-separated list. */
export function provenSecret(
  secrets: readonly string[],
  proofInput: ProofInput,
  received: string | undefined,
): string | undefined {
  const proofs = (received ?? "").split(",", maxSecrets);
  return secrets.find((secret) => proofs.some((proof) => isEqual(prove(secret, proofInput), proof)));
}

/** Compares in constant time. */
export function isEqual(text: string, received: string | undefined): boolean {
  const expected = Buffer.from(text);
  const given = Buffer.from(received ?? "");
  return given.length === expected.length && timingSafeEqual(given, expected);
}

function sorted(hello: Hello): [string, string][] {
  return Object.entries(hello).sort(([left], [right]) => (left < right ? -1 : 1));
}

const challengeTtlMs = 10_000;

/**
 * Issues signed challenges and accepts each one once. A challenge is not stored when it is issued, so unauthenticated
 * requests can neither use memory nor displace the challenges of other callers.
 */
export class Challenges {
  readonly #key = randomBytes(32);
  readonly #usedAtMs = new Map<string, number>();

  issue(nowMs: number): string {
    return this.#signed(`${Math.floor(nowMs)}.${newNonce()}`);
  }

  /**
   * Returns true if this listener issued the challenge recently and the challenge is unused. In that case, records the
   * challenge as used. Verify the proof before calling this method, so that only authenticated requests use memory.
   */
  use(challenge: string, nowMs: number): boolean {
    for (const [oldest, usedAtMs] of this.#usedAtMs) {
      if (nowMs - usedAtMs < challengeTtlMs) break;
      this.#usedAtMs.delete(oldest);
    }
    const [issuedMs, nonce] = challenge.split(".");
    if (!isEqual(this.#signed(`${issuedMs}.${nonce}`), challenge)) return false;
    if (nowMs - Number(issuedMs) >= challengeTtlMs || this.#usedAtMs.has(challenge)) return false;
    this.#usedAtMs.set(challenge, nowMs);
    return true;
  }

  #signed(text: string): string {
    return `${text}.${createHmac("sha256", this.#key).update(text).digest("hex")}`;
  }
}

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
  return { kind: "refuse", code: code as RefusalCode, reason: asText(body.trim(), maxReasonLength) };
}
