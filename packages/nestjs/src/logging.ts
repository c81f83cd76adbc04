/** Sends failures and the cluster's log lines to Nest's `Logger`. */
import { inspect } from "node:util";
import { Logger } from "@nestjs/common";
import type { ConnectOptions } from "quorate";

const logger = new Logger("Quorate");

export function logFailure(summary: string, error: unknown): void {
  const { message = error } = (error ?? {}) as { message?: unknown };
  const details = inspect(error).split("\n").map(escaped).join("\n  ");
  logger.error(escaped(`${summary}: ${typeof message === "string" ? message : inspect(message)}`), details);
}

/** Nest prints text as it is, so a message body in an error could control the terminal or forge a line. */
function escaped(text: string): string {
  return text.replace(
    /[\p{Cc}\p{Bidi_Control}]/gu,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

function line(fields: object, message: string): string {
  const hasFields = Object.keys(fields).length > 0;
  return escaped(hasFields ? `${message} ${inspect(fields, { breakLength: Infinity })}` : message);
}

export const clusterLogger: NonNullable<ConnectOptions["logger"]> = {
  // Nest prints every level by default.
  debug: () => {},
  info: (fields, message) => logger.log(line(fields, message)),
  warn: (fields, message) => logger.warn(line(fields, message)),
  error: (fields, message) => logger.error(line(fields, message)),
};
