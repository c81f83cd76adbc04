import { QuorateError } from "@quorate/raft";

export interface Sequencer {
  readonly name: string;
  /** A lease has only one holder at a time. */
  readonly mode: "exclusive";
  readonly term: number;
}

export function sequencerOf(name: string, term: number): string {
  return `${name}:exclusive:${term}`;
}

/**
 * Parses a token such as `orders/7:exclusive:41`. The name may contain colons. The result can be used as the
 * `fence` of a write. Throws `INVALID_ARGUMENT`.
 */
export function parseSequencer(text: string): Sequencer {
  const [, name = "", digits = ""] = /^(.+):exclusive:([1-9]\d{0,15})$/su.exec(text) ?? [];
  const term = Number(digits);
  if (name !== "" && Number.isSafeInteger(term)) return { name, mode: "exclusive", term };
  throw new QuorateError(
    "INVALID_ARGUMENT",
    `Invalid sequencer ${JSON.stringify(text)}: expected name:exclusive:term, as returned by lease.sequencer().`,
  );
}
