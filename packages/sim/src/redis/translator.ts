/** Turns a command of the service into one that the server runs in virtual time. */
import { createHash } from "node:crypto";
import type { Run } from "../nodejs/runtime/run.ts";
import { isExact, verbOf } from "./commands.ts";
import type { Words } from "./resp.ts";
import { scripts } from "./scripts.ts";

export function hashOf(script: string): string {
  return createHash("sha1").update(script, "latin1").digest("hex");
}

export class Translator {
  readonly #run: Run;
  /** The server knows each script by its hash with the prelude. */
  readonly #serverHashes = new Map<string, string>();
  readonly #serviceHashes = new Map<string, string>();
  #lastUs = 0;

  constructor(run: Run) {
    this.#run = run;
  }

  /** Returns `words` itself if the server can run it unchanged. */
  translate(words: Words): Words {
    if (isExact(words)) return words;
    const verb = verbOf(words);
    const [, first, ...rest] = words;
    // The default user has no password, and so accepts any.
    if (verb === "HELLO") {
      return words.map((word, at) => (/^AUTH$/i.test(words[at - 1] ?? "") ? "default" : word));
    }
    if (first === undefined && /^(AUTH|EVAL|SCRIPT)/.test(verb)) return words;
    if (verb === "AUTH") return [verb, "default", ""];
    if (/^EVAL(_RO)?$/.test(verb)) return [verb, this.#withPrelude(String(first)), ...this.#withClock(rest)];
    if (/^EVALSHA(_RO)?$/.test(verb)) {
      return [verb, this.#serverHash(String(first)), ...this.#withClock(rest)];
    }
    const name = `${verb} ${verbOf(words.slice(1))}`;
    if (name === "SCRIPT LOAD") return [verb, "LOAD", ...rest.map((script) => this.#withPrelude(script))];
    if (name === "SCRIPT EXISTS") return words.map((word) => this.#serverHash(word));
    return ["EVAL", scripts().command, ...this.#withClock(["0", ...words])];
  }

  /** Replaces the hashes in a reply that only the server knows. */
  restoreHashes(reply: string): string {
    return reply.replace(/\b[\da-f]{40}\b/g, (hash) => this.#serviceHashes.get(hash) ?? hash);
  }

  #serverHash(hash: string): string {
    return this.#serverHashes.get(hash.toLowerCase()) ?? hash;
  }

  #withPrelude(script: string): string {
    // The flags of a script must stay on its first line.
    const extended = script.replace(/^(#!.*\n)?/, (flags) => flags + scripts().prelude);
    const serviceHash = hashOf(script);
    const serverHash = hashOf(extended);
    this.#serverHashes.set(serviceHash, serverHash);
    this.#serviceHashes.set(serverHash, serviceHash);
    return extended;
  }

  /** `given` begins with the number of keys. If that is too large, more arguments would hide it from the server. */
  #withClock(given: Words): Words {
    const seed = Math.floor(this.#run.random("redis").fraction() * 2 ** 31);
    // A real server takes some microseconds for each command, so `TIME` does not repeat.
    const startUs = this.#run.wallMs * 1_000;
    this.#lastUs = Math.min(Math.max(startUs, this.#lastUs + 1), startUs + 999);
    return Number(given[0]) < given.length ? [...given, String(this.#lastUs), String(seed)] : given;
  }
}
