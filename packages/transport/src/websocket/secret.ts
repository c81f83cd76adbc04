/**
 * The shared secret: both sides prove that they know it, without showing it.
 *
 *     dialler  ──▶  who are you? I choose nonce n …            (a plain request)
 *     listener ◀──  prove it against challenge c
 *     dialler  ──▶  HMAC(secret, "dial", c, n, its hello)      (the upgrade, on the same connection)
 *     listener ◀──  HMAC(secret, "answer", c, n, both hellos)
 *
 * Each challenge is good for one attempt and a few seconds, so that a proof which was overheard opens
 * nothing. The secret keeps strangers out; against someone who sits on the wire between two nodes it takes
 * TLS.
 */
import { createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import type { Hello } from "@quorate/raft";

export interface ProofFacts {
  readonly challenge: string;
  readonly nonce: string;
  readonly hello: Hello;
  /** Only in the listener's proof. */
  readonly answer?: Hello;
}

export function newNonce(): string {
  return randomBytes(16).toString("hex");
}

export function isChallenge(text: string | undefined): text is string {
  return text !== undefined && /^[0-9a-f.]{32,128}$/.test(text);
}

/** Returns the facts that authenticate a refusal. The field name is not valid in a hello, so the two cannot collide. */
export function refusalFacts(facts: ProofFacts, code: string): ProofFacts {
  return { ...facts, answer: { "-refusal": code } };
}

export function prove(secret: string, facts: ProofFacts): string {
  const { challenge, nonce, hello, answer } = facts;
  const side = answer === undefined ? "dial" : "answer";
  // JSON keeps the parts apart: no two sets of facts have the same text.
  const text = JSON.stringify(["quorate", side, challenge, nonce, sorted(hello), sorted(answer ?? {})]);
  return createHmac("sha256", secret).update(text).digest("hex");
}

/** In constant time. */
export function isProof(secret: string, facts: ProofFacts, shown: string | undefined): boolean {
  return isEqual(prove(secret, facts), shown);
}

/** Compares in constant time. */
export function isEqual(text: string, shown: string | undefined): boolean {
  const expected = Buffer.from(text);
  const given = Buffer.from(shown ?? "");
  return given.length === expected.length && timingSafeEqual(given, expected);
}

function sorted(hello: Hello): [string, string][] {
  return Object.entries(hello).sort(([left], [right]) => (left < right ? -1 : 1));
}

const challengeLifeMs = 10_000;

/**
 * Issues signed challenges and accepts each one once. Issuing stores nothing, so unauthenticated requests can neither
 * use memory nor displace the challenges of other callers.
 */
export class Challenges {
  readonly #key = randomBytes(32);
  readonly #usedAtMs = new Map<string, number>();

  give(nowMs: number): string {
    return this.#signed(`${Math.floor(nowMs)}.${newNonce()}`);
  }

  /** Returns true if this listener issued the challenge recently and it is unused. Verify the proof first. */
  use(challenge: string, nowMs: number): boolean {
    for (const [oldest, usedAtMs] of this.#usedAtMs) {
      if (nowMs - usedAtMs < challengeLifeMs) break;
      this.#usedAtMs.delete(oldest);
    }
    const [issuedMs, nonce] = challenge.split(".");
    if (!isEqual(this.#signed(`${issuedMs}.${nonce}`), challenge)) return false;
    if (nowMs - Number(issuedMs) >= challengeLifeMs || this.#usedAtMs.has(challenge)) return false;
    this.#usedAtMs.set(challenge, nowMs);
    return true;
  }

  #signed(text: string): string {
    return `${text}.${createHmac("sha256", this.#key).update(text).digest("hex")}`;
  }
}
