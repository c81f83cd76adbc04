/**
 * `sqlFence` waits for a guard row in a `DO` block, which sets its own lock timeout, handles it, and then ends the
 * sessions of older holders. The timeout must pass in virtual time, and the sessions must end in a repeatable order.
 */
import type { EngineRequest } from "./engine.ts";
import type { Statement } from "./sql.ts";
import { errorMessage, typeOf, withSql } from "./wire.ts";

export const terminated: Buffer = errorMessage(
  "57P01",
  "terminating connection due to administrator command",
  "FATAL",
);

export function isFenceWait({ text }: Statement): boolean {
  return text.startsWith("DO $$") && text.includes("current_setting('quorate.resource')");
}

/** Returns a block that times out at once, and only reports the sessions that it would end. */
export function timedOut(work: EngineRequest): EngineRequest {
  const rewrite = (sql: string): string =>
    sql
      .replace("BEGIN", "BEGIN RAISE lock_not_available;")
      .replace(/PERFORM pg_terminate_backend\((\w+)\)/, "RAISE INFO 'quorate ends %', $1");
  const rewriteAll = (request: readonly Buffer[]): Buffer[] => request.map((each) => withSql(each, rewrite));
  return { ...work, messages: rewriteAll(work.messages), preparations: work.preparations.map(rewriteAll) };
}

/** Returns the process id in such a report, or undefined for any other message. */
export function pidToEnd(bytes: Buffer): number | undefined {
  const pid = typeOf(bytes) === "N" ? /\0Mquorate ends (\d+)/.exec(bytes.toString("latin1"))?.[1] : undefined;
  return pid === undefined ? undefined : Number(pid);
}
