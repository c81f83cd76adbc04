import { showTime } from "@quorate/base";
import type { Cluster, LeaseCandidate, LeaseGrant, LeaseInfo, SessionInfo } from "@quorate/client";
import { CommandFailure, exitCodes, UsageError } from "../errors.ts";
import { durationOption, formattedOption, integerOption, limitOption, textOption } from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";
import { noteLimit, textTable } from "../textTable.ts";
import { pastTimeFormat } from "../times.ts";
import { connectionOptions, withCluster } from "./connection.ts";
import { withBase64 } from "./values.ts";

export async function runLease(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [action, name = ""] = positionals;
  const atMs = formattedOption(options, "at", pastTimeFormat);
  return withCluster(connectionOptions(options), (cluster) => {
    if (action === "request-handover") return requestHandover(cluster, name);
    if (atMs !== undefined) return showHoldersAt(cluster, name, atMs, options);
    if (action === "show") return show(cluster, name, options);
    if (action === "break") return breakLease(cluster, name, options);
    if (action === "skip-grace-period") return skipGracePeriod(cluster);
    return list(cluster, name, options);
  });
}

async function requestHandover(cluster: Cluster, name: string): Promise<number> {
  if (!(await cluster.lease.requestHandover(name))) throw notHeld(name);
  process.stderr.write(
    "quorate: Asked the holder, which keeps the lease until it releases it. To revoke it, use quorate lease break.\n",
  );
  return exitCodes.done;
}

async function breakLease(cluster: Cluster, name: string, options: ParsedOptions): Promise<number> {
  const delayMs = durationOption(options, "delay");
  const ifTerm = integerOption(options, "if-term", { from: 1, to: Number.MAX_SAFE_INTEGER });
  const force = options.force === true;
  if (force && delayMs !== undefined) {
    throw new UsageError("--force cannot be used with --delay.");
  }
  if (await cluster.lease.break(name, { force, delayMs, ...(ifTerm !== undefined && { ifTerm }) })) {
    return exitCodes.done;
  }
  throw notHeld(name, ifTerm === undefined ? "" : ` in term ${ifTerm}`);
}

async function skipGracePeriod(cluster: Cluster): Promise<number> {
  if (await cluster.skipGracePeriod()) return exitCodes.done;
  throw new CommandFailure(exitCodes.notFound, "The cluster is not in a grace period.");
}

function notHeld(name: string, when: string = ""): CommandFailure {
  return new CommandFailure(exitCodes.notFound, `Lease ${JSON.stringify(name)} is not held${when}.`);
}

async function show(cluster: Cluster, name: string, options: ParsedOptions): Promise<number> {
  const info = await cluster.lease.get(name);
  const history = await cluster.lease.history(name);
  const candidates = await cluster.lease.candidates(name);
  const lines = [
    ...(info === undefined ? [`Lease ${JSON.stringify(name)} is free.`] : leaseLines([info])),
    ...(candidates.length < 2 ? [] : ["", ...candidateLines(candidates)]),
    ...(history.length === 0 ? [] : ["", ...historyLines(history)]),
  ];
  const details = { name, state: "free", ...(info && withBase64(info, "data")), candidates, history };
  process.stdout.write(options.json ? `${JSON.stringify(details)}\n` : `${lines.join("\n")}\n`);
  return exitCodes.done;
}

async function showHoldersAt(
  cluster: Cluster,
  name: string,
  atMs: number,
  options: ParsedOptions,
): Promise<number> {
  const history = await cluster.lease.history(name, { atMs });
  if (history.length === 0) {
    const message = `Lease ${JSON.stringify(name)} has no recorded holder at ${showTime(atMs)}.`;
    throw new CommandFailure(exitCodes.notFound, message);
  }
  const lines = options.json ? [JSON.stringify({ name, history })] : historyLines(history);
  process.stdout.write(`${lines.join("\n")}\n`);
  return exitCodes.done;
}

async function list(cluster: Cluster, prefix: string, options: ParsedOptions): Promise<number> {
  const limit = limitOption(options);
  const found = await cluster.lease.list({ prefix, limit });
  if (options.json) {
    for (const info of found) process.stdout.write(`${JSON.stringify(withBase64(info, "data"))}\n`);
  } else {
    process.stdout.write(`${leaseLines(found).join("\n")}\n`);
  }
  noteLimit(found, limit);
  return exitCodes.done;
}

function candidateLines(candidates: readonly LeaseCandidate[]): readonly string[] {
  const rows = candidates.map(({ holder, state, priority, session }) => [
    holder === "" ? "-" : holder,
    state,
    String(priority),
    String(session),
  ]);
  return textTable(["CANDIDATE", "STATE", "PRIORITY", "SESSION"], rows);
}

function historyLines(history: readonly LeaseGrant[]): readonly string[] {
  const rows = history.map(({ term, toRevision, holder, session, end, fromMs, toMs }) => [
    String(term),
    toRevision === null ? "-" : String(toRevision),
    holder === "" ? "-" : holder,
    String(session),
    end ?? "active",
    showTime(fromMs),
    toMs === null ? "-" : showTime(toMs),
  ]);
  return textTable(["TERM", "UNTIL REVISION", "HOLDER", "SESSION", "END", "FROM", "UNTIL"], rows);
}

function leaseLines(leases: readonly LeaseInfo[]): readonly string[] {
  const rows = leases.map(({ name, state, term, holder, waiting, transitions, holders, capacity }) => [
    name,
    capacity === null ? state : `shared ${holders}/${capacity}`,
    term === null ? "-" : String(term),
    holder === null || holder === "" ? "-" : holder,
    String(waiting),
    String(transitions),
  ]);
  return textTable(["NAME", "STATE", "TERM", "HOLDER", "WAITING", "GRANTS"], rows);
}

export function runShards([name = ""]: readonly string[], options: ParsedOptions): Promise<number> {
  return withCluster(connectionOptions(options), async (cluster) => {
    const status = await cluster.shards(name).status();
    if (status === undefined) {
      throw new CommandFailure(exitCodes.notFound, `Shard set ${JSON.stringify(name)} not found.`);
    }
    const workers = status.workers.map(({ holder, session, assigned, concurrency }) =>
      [holder || "-", session, assigned, concurrency].map(String),
    );
    const shards = status.shards.map(({ key, holder, session, term }) =>
      [key, holder, session, term].map((cell) => String(cell || "-")),
    );
    const lines = [
      ...textTable(["WORKER", "SESSION", "SHARDS", "LIMIT"], workers),
      "",
      ...textTable(["SHARD", "OWNER", "SESSION", "TERM"], shards),
    ];
    process.stdout.write(`${options.json ? JSON.stringify(status) : lines.join("\n")}\n`);
    return exitCodes.done;
  });
}

const closesInFlight = 64;

export async function runSession(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [action, id] = positionals;
  const user = textOption(options, "user");
  const force = options.force === true;
  if (action === "list") {
    return withCluster(connectionOptions(options), (cluster) => listSessions(cluster, options));
  }
  if ((id === undefined) === (user === undefined)) {
    throw new UsageError("Specify either a session ID or --user.");
  }
  if (user !== undefined) {
    return withCluster(connectionOptions(options), (cluster) => closeSessionsOf(cluster, user, options));
  }
  if (!/^[1-9]\d{0,15}$/.test(id ?? "")) {
    throw new UsageError(`Invalid session ID "${id}". See quorate session list.`);
  }
  return withCluster(connectionOptions(options), (cluster) => closeSession(cluster, Number(id), force));
}

/** If `user` is given, returns only that user's sessions. */
async function sessionsOf(cluster: Cluster, user: string | undefined): Promise<SessionInfo[]> {
  return (await cluster.sessions.list()).filter((info) => user === undefined || info.user === user);
}

async function listSessions(cluster: Cluster, options: ParsedOptions): Promise<number> {
  const maxCount = limitOption(options);
  const found = (await sessionsOf(cluster, textOption(options, "user"))).slice(0, maxCount);
  if (options.json) for (const info of found) process.stdout.write(`${JSON.stringify(info)}\n`);
  else process.stdout.write(`${sessionLines(found).join("\n")}\n`);
  noteLimit(found, maxCount);
  return exitCodes.done;
}

async function closeSession(cluster: Cluster, session: number, force: boolean): Promise<number> {
  if (await cluster.sessions.close(session, { force })) return exitCodes.done;
  throw new CommandFailure(
    exitCodes.notFound,
    `Session ${session} not found. It may have expired or been closed.`,
  );
}

async function closeSessionsOf(cluster: Cluster, user: string, options: ParsedOptions): Promise<number> {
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
  const text = options.json
    ? JSON.stringify({ closed, refused })
    : `Closed ${closed} of ${found.length} sessions.`;
  process.stdout.write(`${text}\n`);
  if (refused === 0) return exitCodes.done;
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
