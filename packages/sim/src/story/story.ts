/**
 * Records what the application does in a run, and formats it. A call, a fault or a remark is one *step*, and a failure
 * is reported as the *story* of the relevant steps.
 */
import { types } from "node:util";
import { errorCode, escapeControls, isError, unreachable } from "@quorate/base";
import type { World } from "@quorate/sim-cluster";
import { relevantSteps } from "./relevance.ts";
import type { Access } from "./rows.ts";
import { byOrder, type Result, type Step } from "./step.ts";

export type { Step };

const maxSteps = 20_000;
/** Includes the positions in PostgreSQL's log. */
const numbers = /\b[\dA-F]+\/[\dA-F]{6,8}\b|\d+/g;

export class Story {
  /** Ordered by `startMs`. Beyond `maxSteps`, the older half is dropped, except for faults. */
  readonly steps: Step[] = [];
  /** The times that shrinking moves as close to the bug as it can, such as the end of the load. */
  readonly boundariesMs: number[] = [];
  /** The queries of the test since it began to check the last condition. */
  examined: Access[] | undefined;
  /** The advice that follows the steps in the message of a failure. */
  readonly remedies: Set<string> = new Set();
  faults = 0;
  /** A process whose steps are not recorded. */
  hidden: string | undefined;
  readonly #world: World;
  /** The number of steps at the start that are never dropped. */
  #pinned = 0;
  #order = 0;
  #isInjecting = false;

  constructor(world: World) {
    this.#world = world;
    world.trace.onFault = (message) => this.fault("", message, () => {});
  }

  begin(process: string, kind: Step["kind"], text: string, site: string = ""): Step {
    const { steps } = this;
    if (steps.length >= this.#pinned + maxSteps) {
      const kept = steps
        .splice(this.#pinned, maxSteps / 2)
        .filter(({ kind, endMs }) => kind === "fault" || endMs < 0);
      steps.splice(this.#pinned, 0, ...kept.slice(-maxSteps / 10));
    }
    const atMs = this.#world.scheduler.nowMs;
    const step = { process, kind, text, site, startMs: atMs, endMs: -1, atMs, order: ++this.#order };
    if (process !== this.hidden) steps.push(step);
    return step;
  }

  /** Records that `step` takes effect now. */
  happen(step: Step): void {
    step.atMs = this.#world.scheduler.nowMs;
    step.order = ++this.#order;
  }

  end(step: Step | undefined): void {
    if (step?.endMs === -1) step.endMs = this.#world.scheduler.nowMs;
  }

  note(process: string, text: string, site: string = "", facts: Pick<Step, "remark" | "subkind"> = {}): void {
    this.end(Object.assign(this.begin(process, "note", text, site), facts));
  }

  /** Keeps the steps so far, so that a long wait for a condition cannot displace the cause of its failure. */
  pin(): void {
    this.#pinned = this.steps.length;
  }

  /** Records everything that `inject` does as one fault. */
  fault(process: string, text: string, inject: () => void, site: string = "", forMs: number = 0): void {
    const wasInjecting = this.#isInjecting;
    if (!wasInjecting) {
      const step = this.begin(process, "fault", text, site);
      step.endMs = step.startMs + forMs;
      this.faults += 1;
    }
    this.#isInjecting = true;
    try {
      inject();
    } finally {
      this.#isInjecting = wasInjecting;
    }
  }

  /** Returns all steps that a reader can be told, in the order of their effects. */
  told(): readonly Step[] {
    const told = this.steps.filter(({ kind }) => kind !== "paused" && kind !== "down");
    return told.sort(byOrder);
  }

  /** Returns the steps that matter most. `isSudden` means that the last steps caused the failure. */
  relevant(isSudden: boolean): readonly Step[] {
    const { boundariesMs, examined = [] } = this;
    return relevantSteps(this.told(), { boundariesMs, examined, isSudden });
  }

  /** Returns the first line that differs in more than the ids that a server has chosen for equal requests. */
  differenceFrom(other: Story): readonly string[] | undefined {
    const steps = this.told();
    const twins = other.told();
    const ids = new Set<string | undefined>();
    const masked = (text = ""): string => {
      const result = repeatable(text).replace(numbers, (each) => (ids.has(each) ? "<id>" : each));
      // An id with one more digit moves the place at which a long text is cut.
      return result.includes("<id>") ? result.replace(/….*/, "…") : result;
    };
    for (const [at, step] of steps.entries()) {
      const twin = twins[at] ?? { ...step, text: "(nothing)" };
      const others = masked(step.call) === masked(twin.call) ? twin.ids?.match(numbers) : undefined;
      const own = step.ids?.match(numbers) ?? [];
      for (const [index, id] of others?.entries() ?? []) if (id !== own[index]) ids.add(id).add(own[index]);
      const lines = [step, twin].flatMap((each) => formatSteps([{ ...each, text: masked(each.text) }]));
      if (lines[0] !== lines[1]) return lines.map((line) => line.trim());
    }
    const hashes = [this, other].map((story) => story.#world.trace.hashText());
    // The trace has the steps with their ids.
    if (hashes[0] === hashes[1] || steps.some(({ text }) => masked(text) !== repeatable(text))) {
      return undefined;
    }
    return hashes.map((hash) => `the trace ${hash}, although all calls look the same`);
  }

  summary(chosen: readonly Step[] = this.relevant(true)): readonly string[] {
    const lines = formatSteps(chosen);
    const omitted = this.told().length - chosen.length;
    return omitted === 0 ? lines : [...lines, `${"".padEnd(13)}(${counted(omitted, "other step")} omitted)`];
  }
}

export function formatSteps(chosen: readonly Step[]): readonly string[] {
  const shorten = uuidShortener(chosen.map(({ text }) => text).join());
  const steps = chosen.map((step) => ({
    ...step,
    text: escapeControls(shorten(step.text).replaceAll(beforeId, "…")),
  }));
  const nameWidth = Math.max(...steps.map(({ process }) => process.length));
  const textWidth = Math.min(64, Math.max(...steps.map(({ site, text }) => (site ? text.length : 0))));
  return steps.map(({ atMs, process, site, text }) => {
    const time = (atMs / 1_000).toFixed(3).padStart(9);
    return `${time} s  ${process.padEnd(nameWidth)}  ${text.padEnd(textWidth)}  ${site}`.trimEnd();
  });
}

export function thrown(error: unknown): Result {
  const code = isError(error) ? errorCode(error) : undefined;
  return { kind: "error", value: brief(error), code: typeof code === "string" ? code : undefined };
}

/** Returns the words that follow a call, or "". The process gives the result of an inbound call, and gets any other. */
export function formatResult(result: Result | undefined, isInbound: boolean = false): string {
  if (result === undefined) return "";
  switch (result.kind) {
    case "value":
      return `${isInbound ? "with" : "returns"} ${result.value}`;
    case "error":
      return `throws ${result.value}`;
    case "rows":
      if (result.count === 0) return "returns no rows";
      return `returns ${result.count > 1 ? `${result.count} rows: ` : ""}${result.value}`;
    case "changed":
      return `${result.verb}s ${counted(result.count, "row")}`;
    case "rollback":
      return "rolls back";
    case "closed":
      return isInbound ? "with nothing" : "gets no response";
    case "timeout":
      return `with nothing in ${duration(result.afterMs)}`;
    default:
      return unreachable(result);
  }
}

export function counted(count: number, what: string): string {
  return `${count} ${what}${count === 1 ? "" : "s"}`;
}

export function duration(ms: number): string {
  return ms < 1_000 ? `${Math.round(ms)} ms` : `${Number((ms / 1_000).toFixed(1))} s`;
}

const uuids = /\b[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}\b/gi;
/** The last digits of a UUID, because the first are often the time. */
const shortUuid = (uuid: string): string => `…${uuid.slice(-8)}`;
/** The rest of a word, a path or an id. */
const restOfToken = /^[\w./:=@%+?&#|~-]*/;
const ids = /[\w-]*\d[\w-]*/g;
/** Precedes an id from the omitted part of a text. A story shows it as an ordinary ellipsis. */
const beforeId = "⋯";
const keptIds = new RegExp(`${beforeId}[\\w…-]*`, "g");
/** A longer token is data, such as a signature. */
const maxTokenLength = 80;
const maxReadLength = 1_000;

/** Returns a function that shortens the UUIDs of `all`, except those that would then look alike. */
function uuidShortener(all: string): (text: string) => string {
  const shorts = [...new Set(all.match(uuids))].map(shortUuid);
  const isUnique = (short: string): boolean => shorts.indexOf(short) === shorts.lastIndexOf(short);
  return (text) => text.replace(uuids, (uuid) => (isUnique(shortUuid(uuid)) ? shortUuid(uuid) : uuid));
}

/** Returns the length that `text` will usually have in a story. */
export function widthOf(text: string): number {
  return text.replace(uuids, shortUuid).length;
}

/**
 * Shortens `text` to about `length`. So that different ids do not look equal, it keeps the token at the cut, and the
 * first two numbers or ids after it.
 */
export function abridged(text: string, length: number): string {
  if (text.length <= length) return text;
  const start = text.slice(0, 2 * length);
  const cut = length - 1 + start.length - widthOf(start);
  const hidden = text.slice(cut, cut + maxReadLength);
  const [rest = ""] = restOfToken.exec(hidden) ?? [];
  if (cut + rest.length + 1 >= text.length && rest.length <= maxTokenLength) return text;
  const tokens = [rest, ...(hidden.slice(rest.length).match(ids) ?? []).slice(0, 2)];
  const kept = tokens.map((token) => (token.length > maxTokenLength ? `…${token.slice(-8)}` : token));
  return `${text.slice(0, cut)}${kept.join(beforeId)}${text.endsWith(String(tokens.at(-1)) || "…") ? "" : "…"}`;
}

/** Returns the part of a step's text that each run of a seed must repeat. The rest may be a real measurement. */
export function repeatable(text: string): string {
  return text.replace(keptIds, "");
}

/** Formats a value in about `room` characters. It is cheaper than `util.inspect`, which matters for every call. */
export function brief(value: unknown, room: number = 48): string {
  if (typeof value === "string") return JSON.stringify(abridged(value, Math.max(room, 16)));
  if (typeof value === "function") return "…";
  if (typeof value !== "object" || value === null) return String(value);
  if (room <= 0 || types.isProxy(value)) return "…";
  if (isError(value)) {
    const [line = ""] = String(value.message).split("\n");
    return abridged(`${errorCode(value) ?? value.name}: ${line}`, room);
  }
  if (types.isDate(value)) return String(value.toJSON());
  if (ArrayBuffer.isView(value)) return counted(value.byteLength, "byte");
  if (types.isMap(value) || types.isSet(value)) return counted(value.size, "element");
  if (Array.isArray(value)) return `[${briefList(value, room - 2)}]`;
  // Reading a property could run a getter of the application, which would change the run.
  const field = (key: string): unknown => Object.getOwnPropertyDescriptor(value, key)?.value;
  // Only a lease has this method.
  if ("sequencer" in value) return `lease ${brief(field("term"))}`;
  const all = Object.keys(value).filter((key) => !["undefined", "function"].includes(typeof field(key)));
  // The payload of an entry, a message or a query result says more than its metadata.
  const keys = all.filter((key) => payloadKeys.includes(key));
  const shown = keys.length > 0 ? keys : all;
  const format = (key: string, left: number): string => `${key}: ${brief(field(key), left - key.length)}`;
  const text = briefList(shown, room - 4, format);
  const rest = shown.length < all.length && !text.endsWith(", …") ? ", …" : "";
  return text === "" ? "{…}" : `{ ${text}${rest} }`;
}

const payloadKeys = ["key", "value", "body", "rows"];

export function briefList<T>(
  list: readonly T[],
  room: number,
  format: (item: T, left: number) => string = brief,
): string {
  let text = "";
  for (const item of list) {
    const left = room - widthOf(text);
    if (text !== "" && left <= 8) return `${text}, …`;
    text += `${text === "" ? "" : ", "}${format(item, left)}`;
  }
  return text;
}

export function formatCall(name: string, given: readonly unknown[]): string {
  return `${name}(${briefList(given, 80, (each) => brief(each, 44))})`;
}
