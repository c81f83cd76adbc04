import { showTime } from "@quorate/base";
import type { LeaseCandidate, LeaseGrant, LeaseInfo } from "@quorate/client";
import type { Run } from "../commandSpec.ts";
import { CommandFailure, exitCodes, UsageError } from "../errors.ts";
import { durationOption, formattedOption, integerOption, limitOption } from "../optionValues.ts";
import { noteLimit, print, textTable } from "../textTable.ts";
import { pastTimeFormat } from "../times.ts";
import { connected } from "./connection.ts";
import { withBase64 } from "./values.ts";

export const runRequestHandover: Run = connected(async ({ lease }, [name = ""]) => {
  if (!(await lease.requestHandover(name))) throw notHeld(name);
  process.stderr.write(
    "quorate: Asked the holder, which keeps the lease until it releases it. To revoke it, use quorate lease break.\n",
  );
});

export const runBreak: Run = connected(async ({ lease }, [name = ""], options) => {
  const delayMs = durationOption(options, "delay");
  const ifTerm = integerOption(options, "if-term", { from: 1, to: Number.MAX_SAFE_INTEGER });
  const force = options.force === true;
  if (force && delayMs !== undefined) {
    throw new UsageError("--force cannot be used with --delay.");
  }
  if (await lease.break(name, { force, delayMs, ...(ifTerm !== undefined && { ifTerm }) })) return;
  throw notHeld(name, ifTerm === undefined ? "" : ` in term ${ifTerm}`);
});

export const runSkipGracePeriod: Run = connected(async (cluster) => {
  if (await cluster.skipGracePeriod()) return;
  throw new CommandFailure(exitCodes.notFound, "The cluster is not in a grace period.");
});

function notHeld(name: string, when: string = ""): CommandFailure {
  return new CommandFailure(exitCodes.notFound, `Lease ${JSON.stringify(name)} is not held${when}.`);
}

export const runShow: Run = connected(async ({ lease }, [name = ""], options) => {
  const atMs = formattedOption(options, "at", pastTimeFormat);
  if (atMs !== undefined) {
    const history = await lease.history(name, { atMs });
    if (history.length > 0) return print(options, { name, history }, historyLines(history));
    const message = `Lease ${JSON.stringify(name)} has no recorded holder at ${showTime(atMs)}.`;
    throw new CommandFailure(exitCodes.notFound, message);
  }
  const info = await lease.get(name);
  const history = await lease.history(name);
  const candidates = await lease.candidates(name);
  const lines = [
    ...(info === undefined ? [`Lease ${JSON.stringify(name)} is free.`] : leaseLines([info])),
    ...(candidates.length < 2 ? [] : ["", ...candidateLines(candidates)]),
    ...(history.length === 0 ? [] : ["", ...historyLines(history)]),
  ];
  const details = { name, state: "free", ...(info && withBase64(info, "data")), candidates, history };
  print(options, details, lines);
});

export const runList: Run = connected(async ({ lease }, [prefix = ""], options) => {
  const limit = limitOption(options);
  const found = await lease.list({ prefix, limit });
  const json = found.map((info) => withBase64(info, "data"));
  print(options, json, leaseLines(found));
  noteLimit(found, limit);
});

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
