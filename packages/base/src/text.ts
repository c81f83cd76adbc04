/** Readers of text as people save or type it. Options, variables, flags and files share them. */
import { invalidArgument } from "./errors.ts";

/** Decodes a text file, and drops its byte order mark. `what` starts the message of the `INVALID_ARGUMENT` error. */
export function decodeText(bytes: Uint8Array, what: string): string {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    throw invalidArgument(`${what} is not UTF-8 text. Save it with the encoding UTF-8`);
  }
}
