/** Sends failures and the cluster's log lines to Nest's `Logger`. */
import { inspect } from "node:util";
import { Logger } from "@nestjs/common";
import type { ConnectOptions } from "quorate";

const logger = new Logger("Quorate");

export function logFailure(summary: string, error: unknown): void {
  const { message = error } = (error ?? {}) as { message?: unknown };
  logger.error(`${summary}: ${typeof message === "string" ? message : inspect(message)}`, inspect(error));
}

function line(fields: object, message: string): string {
  return Object.keys(fields).length === 0
    ? message
    : `${message} ${inspect(fields, { breakLength: Infinity })}`;
}

export const clusterLogger: NonNullable<ConnectOptions["logger"]> = {
  // Nest prints every level by default.
  debug: () => {},
  info: (fields, message) => logger.log(line(fields, message)),
  warn: (fields, message) => logger.warn(line(fields, message)),
  error: (fields, message) => logger.error(line(fields, message)),
};
