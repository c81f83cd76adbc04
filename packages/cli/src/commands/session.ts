import type { Cluster, SessionInfo } from "@quorate/client";
import type { Run } from "../commandSpec.ts";
import { CommandFailure, exitCodes, UsageError } from "../errors.ts";
import type { ParsedOptions } from "../optionTable.ts";
import { limitOption, textOption } from "../optionValues.ts";
import { noteLimit, print, textTable } from "../textTable.ts";
import { connected } from "./connection.ts";

const closesInFlight = 64;

export const runList: Run = connected(async (cluster, _, options) => {
  const limit = limitOption(options);
  const found = (await sessionsOf(cluster, textOption(options, "user"))).slice(0, limit);
  print(options, found, sessionLines(found));
  noteLimit(found, limit);
});

export const runClose: Run = connected(async (cluster, [id], options) => {
  const user = textOption(options, "user");
  if ((id === undefined) === (user === undefined)) {
    throw new UsageError("Specify either a session ID or --user.");
  }
  if (user !== undefined) return closeSessionsOf(cluster, user, options);
  if (!/^[1-9]\d{0,15}$/.test(id ?? "")) {
    throw new UsageError(`Invalid session ID "${id}". See quorate session list.`);
  }
  if (await cluster.sessions.close(Number(id), { force: options.force === true })) return;
  throw new CommandFailure(
    exitCodes.notFound,
    `Session ${id} not found. It may have expired or been closed.`,
  );
});

/** If `user` is given, returns only that user's sessions. */
async function sessionsOf(cluster: Cluster, user: string | undefined): Promise<SessionInfo[]> {
  return (await cluster.sessions.list()).filter((info) => user === undefined || info.user === user);
}

async function closeSessionsOf(cluster: Cluster, user: string, options: ParsedOptions): Promise<void> {
  const force = options.force === true;
  // List first, because the user may open sessions as fast as they are closed.
  const found = await sessionsOf(cluster, user);
  if (found.length === 0) {
    const message = `No session of the user "${user}" was found. quorate session list shows a removed user as #ID.`;
    throw new CommandFailure(exitCodes.notFound, message);
  }
  // The locks and elections of etcd clients are attached keys, so those count as leases here.
  const closable = found.filter(({ keys }) => force || keys === 0);
  let refused = found.length - closable.length;
  const close = ({ session }: SessionInfo): Promise<unknown> =>
    cluster.sessions.close(session, { force }).catch((error: { code?: string }) => {
      if (error.code !== "IN_USE") throw error;
      refused += 1;
    });
  for (let at = 0; at < closable.length; at += closesInFlight) {
    await Promise.all(closable.slice(at, at + closesInFlight).map(close));
  }
  const closed = found.length - refused;
  print(options, { closed, refused }, [`Closed ${closed} of ${found.length} sessions.`]);
  if (refused === 0) return;
  throw new CommandFailure(
    exitCodes.failed,
    "The other sessions have leases or attached keys. Wait until they expire, or stop their clients and use --force.",
  );
}

function sessionLines(sessions: readonly SessionInfo[]): readonly string[] {
  const rows = sessions.map(({ session, user, ttlMs, idleMs, held, waiting, keys, holder }) => [
    String(session),
    user || "-",
    ttlMs === Infinity ? "none" : `${ttlMs / 1_000}s`,
    idleMs === 0 ? "-" : `${idleMs / 1_000}s`,
    String(held),
    String(waiting),
    String(keys),
    holder === "" ? "-" : holder,
  ]);
  return textTable(["SESSION", "USER", "TTL", "IDLE", "LEASES", "WAITS", "KEYS", "HOLDER"], rows);
}
