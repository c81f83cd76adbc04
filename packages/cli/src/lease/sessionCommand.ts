import type { Cluster, SessionInfo } from "@quorate/client";
import type { ParsedOptions } from "../arguments.ts";
import { connectionOptions, withCluster } from "../commands/clusterConnection.ts";
import { CommandFailure, exitCodes } from "../exitCodes.ts";
import { integerOption } from "../optionValues.ts";
import { textTable } from "../textTable.ts";
import { UsageError } from "../usageError.ts";

const pageSize = 1_000;

export async function runSession(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [action, id = ""] = positionals;
  if (action === "list")
    return withCluster(connectionOptions(options), (cluster) => listSessions(cluster, options));
  if (!/^[1-9]\d{0,15}$/.test(id))
    throw new UsageError(`Invalid session ID "${id}". See quorate session list.`);
  return withCluster(connectionOptions(options), (cluster) => closeSession(cluster, Number(id)));
}

async function listSessions(cluster: Cluster, options: ParsedOptions): Promise<number> {
  const maxCount = integerOption(options, "limit", { from: 1, to: 10_000 }) ?? Number.POSITIVE_INFINITY;
  const found: SessionInfo[] = [];
  for (let after = 0; found.length < maxCount; ) {
    const limit = Math.min(pageSize, maxCount - found.length);
    const page = await cluster.sessions.list({ after, limit });
    found.push(...page);
    if (page.length < limit) break;
    after = page.at(-1)?.session ?? after;
  }
  if (options.json) for (const info of found) process.stdout.write(`${JSON.stringify(info)}\n`);
  else process.stdout.write(`${sessionLines(found).join("\n")}\n`);
  return exitCodes.done;
}

async function closeSession(cluster: Cluster, session: number): Promise<number> {
  if (await cluster.sessions.close(session)) return exitCodes.done;
  throw new CommandFailure(
    exitCodes.notFound,
    `Session ${session} not found. It may have expired or been closed.`,
  );
}

export function sessionLines(sessions: readonly SessionInfo[]): readonly string[] {
  const rows = sessions.map(({ session, ttlMs, idleMs, held, waiting, keys, holder }) => [
    String(session),
    ttlMs === Number.POSITIVE_INFINITY ? "none" : `${ttlMs / 1_000}s`,
    idleMs === 0 ? "-" : `${idleMs / 1_000}s`,
    String(held),
    String(waiting),
    String(keys),
    holder === "" ? "-" : holder,
  ]);
  return textTable(["SESSION", "TTL", "IDLE", "LEASES", "WAITS", "KEYS", "HOLDER"], rows);
}
