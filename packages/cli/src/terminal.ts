/** Keeps the names, values and errors of other users from controlling the operator's terminal. */
import { Writable } from "node:stream";
import { escapeControls, escapeLines } from "@quorate/base";

/**
 * Escapes all that this process writes to standard error, and to standard output if that is a terminal. No command can
 * then forget it. The output of a child command does not pass through these streams.
 */
export function escapeOutput(): void {
  const { stdout, stderr } = process;
  for (const output of stdout.isTTY ? [stdout, stderr] : [stderr]) {
    const write = output.write.bind(output);
    output.write = (chunk, ...rest: unknown[]) =>
      write(escapeLines(Buffer.from(chunk).toString()), ...(rest as []));
  }
}

/** Replaces the last line of standard error, if that is a terminal. An empty text erases the line. */
export function showStatus(text: string): void {
  // The stream's own `write` would escape the control sequence.
  if (process.stderr.isTTY) {
    Writable.prototype.write.call(process.stderr, `\r\u001b[K${escapeControls(text)}`, "utf8");
  }
}
