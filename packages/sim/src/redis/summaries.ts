/** Describes commands and their replies for the story. */
import { cached } from "@quorate/base";
import type { ProtocolReader, RequestSummary, ResponseSummary } from "../nodejs/net/endpoint.ts";
import { abridged, brief, briefList } from "../story/story.ts";
import { isWrite, timeoutOf, verbOf } from "./commands.ts";
import { Decoder, errorIn, replyOf, toUtf8, type Value, type Words, wordsOf } from "./resp.ts";
import { hashOf } from "./translator.ts";

/** A client sends these by itself. */
const hidden = /^(HELLO|AUTH|SELECT|INFO|CLIENT (SET|MAINT)\w*|SCRIPT (LOAD|EXISTS))\b/i;
const isShown = (words: Words): boolean => !hidden.test(words.slice(0, 2).join(" "));
const maxLength = 90;
const binary = /[^\P{Cc}\s]|\ufffd/u;

function wordText(bytes: string): string {
  const text = toUtf8(bytes);
  if (binary.test(text)) return "(bytes)";
  return /^\S+$/.test(text) ? abridged(text, 40) : brief(text, 40);
}

/** A script has no name, so its first comment stands in, or else the commands that it calls. */
function nameOfScript(script: string): string {
  const [, comment] =
    /--(?:\[\[)?[\s*-]*([A-Za-z].*)/.exec(script.slice(0, script.search(/\.p?call\b|$/))) ?? [];
  if (comment !== undefined) return brief(toUtf8(comment.replace(/[\s.:\]]*$/, "")), 40);
  const calls = [...script.matchAll(/\.p?call\( ?["'](\w+)/g)].map(([, verb = ""]) => verb.toUpperCase());
  return `(${briefList([...new Set(calls)], 40, String)})`;
}

/** Replaces the parts of a key that look like values, so that `user:1` and `user:2` are one target. */
function shapeOf(key: string): string {
  return key.replace(/[^:/{}]+/g, (part) => (/^[a-z_-]+([A-Z][a-z]+)*$/.test(part) ? part : "*"));
}

/** Returns the first key of a command, or "". */
export function keyOf(words: Words): string {
  const verb = verbOf(words);
  if (verb.startsWith("EVAL")) return words[2] === "0" ? "" : toUtf8(words[3] ?? "");
  const before = verb.startsWith("XREAD") ? words.findIndex((word) => /^STREAMS$/i.test(word)) : 0;
  return toUtf8(words[before + 1] ?? "");
}

/** The commands that a client has written in one event. */
interface Batch {
  /** For each command without a reply so far, whether the story shows it. */
  readonly unanswered: boolean[];
  readonly replies: Value[];
  readonly isHidden: boolean;
  readonly isWrite: boolean;
  readonly canBlock: boolean;
}

export class CommandReader implements ProtocolReader {
  readonly #requests = new Decoder();
  readonly #responses = new Decoder();
  /** The name of each script, by its hash. All connections share the scripts. */
  readonly #scriptNames: Map<string, string>;
  readonly #pending: Batch[] = [];
  /** True if later batches may have arrived before the server has answered the first. */
  #isBehind = false;
  #hasSubscribed = false;

  constructor(scriptNames: Map<string, string>) {
    this.#scriptNames = scriptNames;
  }

  request(bytes: Buffer): RequestSummary | undefined {
    const all = this.#requests.push(bytes).map(wordsOf);
    for (const words of all) this.#learnScript(words);
    const shown = all.filter(isShown);
    this.#hasSubscribed ||= shown.some((words) => verbOf(words).endsWith("SUBSCRIBE"));
    if (all.length > 0) {
      this.#pending.push({
        unanswered: all.map(isShown),
        replies: [],
        isHidden: shown.length === 0,
        isWrite: shown.some((words) => isWrite(verbOf(words))),
        canBlock: shown.some(timeoutOf),
      });
    }
    const summaries = shown.map((words) => this.#describe(words));
    const main =
      summaries.find(({ name }) => isWrite(name)) ?? summaries.find(({ table }) => table) ?? summaries[0];
    if (main === undefined) return undefined;
    // Commands of unrelated lines can leave together, so only the main one identifies the request.
    return { ...main, text: abridged(summaries.map(({ text }) => text).join("; "), maxLength) };
  }

  response(bytes: Buffer): ResponseSummary | undefined {
    const isMessage = ({ items }: Value): boolean =>
      this.#hasSubscribed && /^[ps]?message$/.test(`${items[0]?.text}`);
    const reply = this.#responses.push(bytes).findLast((each) => !isMessage(each));
    const [batch] = this.#pending;
    if (reply === undefined || batch === undefined) return undefined;
    if (batch.unanswered.shift() && reply.raw !== "+QUEUED\r\n") batch.replies.push(reply);
    if (batch.unanswered.length > 0) return undefined;
    this.#pending.shift();
    this.#isBehind = (this.#isBehind || batch.canBlock) && this.#pending.length > 0;
    if (this.#isBehind || batch.isHidden) return undefined;
    const error = errorIn(batch.replies);
    if (error !== undefined) {
      return { result: { kind: "error", value: abridged(error.text, 71) }, isFailure: true };
    }
    const result = { kind: "value", value: briefList(batch.replies.map(replyOf), 44) } as const;
    return { result, isFailure: false, isWrite: batch.isWrite && replyOf(reply) !== null };
  }

  #learnScript([verb = "", first = "", second = ""]: Words): void {
    const script = /^EVAL(_RO)?$/i.test(verb) ? first : /^SCRIPT$/i.test(verb) && second;
    if (script) cached(this.#scriptNames, hashOf(script), () => nameOfScript(script));
  }

  #describe(words: Words): RequestSummary {
    const [, script = "", keyCount] = words;
    const verb = verbOf(words);
    const table = keyOf(words);
    const textOf = (given: Words): string => given.slice(0, maxLength).map(wordText).join(" ");
    if (!verb.startsWith("EVAL")) {
      return {
        name: verb,
        shape: `${verb} ${shapeOf(table)}`.trim(),
        table,
        text: textOf([verb, ...words.slice(1)]),
      };
    }
    const hash = verb.startsWith("EVALSHA") ? script.toLowerCase() : hashOf(script);
    const shape = `EVAL ${this.#scriptNames.get(hash) ?? hash.slice(0, 8)}`;
    // The keys after the first are mostly the same in each call.
    const given = words.slice(3).toSpliced(1, Number(keyCount) - 1);
    return { name: "EVAL", shape, table, text: `${shape} ${textOf(given)}`.trim() };
  }
}
