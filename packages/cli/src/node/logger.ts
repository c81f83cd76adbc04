/**
 * Logs to standard error: JSON lines, or plain text on a terminal. To speed up startup, pino is not loaded until the
 * first line is logged. If the process that reads standard error is slow or has exited, lines are dropped, so that
 * logging never blocks or crashes the node.
 */
import { createRequire } from "node:module";
import { escapeControls, type Logger } from "@quorate/base";
import type { Logger as Pino, pino } from "pino";
import { serverStderr } from "../serverOutput.ts";

export const logLevels = ["debug", "info", "warn", "error", "silent"] as const;
export type LogLevel = (typeof logLevels)[number];

export function nodeLogger(level: LogLevel, nodeId: string): Logger {
  let writer: Pino | undefined;
  const threshold = logLevels.indexOf(level);
  const method = (name: "debug" | "info" | "warn" | "error"): Logger["info"] => {
    if (logLevels.indexOf(name) < threshold) return () => {};
    return (fields, message) => {
      writer ??= openWriter(level, nodeId);
      writer[name](fields, message);
    };
  };
  return {
    debug: method("debug"),
    info: method("info"),
    warn: method("warn"),
    error: method("error"),
  };
}

function openWriter(level: LogLevel, nodeId: string): Pino {
  const load = createRequire(import.meta.url);
  const makePino = load("pino") as typeof pino;
  const options = { level, base: { node: nodeId } };
  if (!process.stderr.isTTY) return makePino(options, serverStderr);
  return makePino(options, { write: (line) => serverStderr.write(terminalLine(line)) });
}

function terminalLine(line: string): string {
  const { time, level, msg, node: _node, ...fields } = JSON.parse(line);
  // An error with a code is expected, so its stack would only hide the message.
  if (fields.err?.code !== undefined) {
    fields.err = msg.includes(fields.err.message) ? undefined : fields.err.message;
  }
  // pino numbers its levels in steps of 10, with debug at 20.
  const label = logLevels[level / 10 - 2]?.toUpperCase();
  const json = JSON.stringify(fields);
  const details = json === "{}" ? "" : ` ${json}`;
  return `[${new Date(time).toISOString()}] ${label}: ${escapeControls(`${msg}${details}`)}\n`;
}
