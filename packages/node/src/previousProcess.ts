/**
 * Frees the leases of a single node's previous process. The embedded client lists its sessions in a file of the data
 * directory. The next start expires them if their process is certainly gone. In every other case, including a missing
 * or damaged file, the sessions expire after their TTL.
 *
 * The lock on the directory does not prove that the process is gone. The application's work can outlive `close()` or a
 * crash of its node's thread, and the directory can be a copy.
 */
import { readFile, readlink, rm, stat, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { resolve } from "node:path";
import { type Clock, errorCode, errorText, type Logger } from "@quorate/base";
import type { SessionListener } from "@quorate/client/internal";
import { encodeProposal } from "@quorate/protocol";
import type { Replica } from "./lifecycle.ts";

const fileName = ".sessions.json";

interface SessionFile {
  /** See `pidScope`. */
  readonly scope: string;
  readonly pid: number;
  readonly sessions: readonly { readonly id: number; readonly clusterId: string }[];
}

/** Identifies the directory, and the set of processes among which a process id has a meaning. */
async function pidScope(dataDir: string): Promise<string> {
  const { dev, ino } = await stat(dataDir, { bigint: true });
  const linux = () => [readFile("/proc/sys/kernel/random/boot_id", "utf8"), readlink("/proc/self/ns/pid")];
  return [hostname(), dev, ino, ...(await Promise.all(process.platform === "linux" ? linux() : []))].join(
    " ",
  );
}

/** Returns a listener that updates the file. It omits sessions with an infinite TTL, which outlive their process. */
export function sessionRecorder(dataDir: string, logger: Logger): SessionListener {
  const directory = resolve(dataDir);
  let writes = Promise.resolve();
  let isQueued = false;
  let scope: string | undefined;
  async function write(open: Parameters<SessionListener>[0]): Promise<void> {
    isQueued = false;
    scope ??= await pidScope(directory);
    const sessions = open()
      .filter(({ options }) => Number.isFinite(options.ttlMs))
      .map(({ id, options }) => ({ id, clusterId: options.clusterId }));
    const file: SessionFile = { scope, pid: process.pid, sessions };
    if (sessions.length > 0)
      await writeFile(resolve(directory, fileName), JSON.stringify(file), { mode: 0o600 });
  }
  return (open) => {
    if (isQueued) return;
    isQueued = true;
    writes = writes
      .then(() => write(open))
      .catch((error: unknown) => logger.debug({ error: errorText(error) }, "Failed to record the sessions."));
  };
}

/** Returns the sessions of the previous process if it is gone, and deletes the file. The directory must be locked. */
export async function takeDeadSessions(dataDir: string, logger: Logger): Promise<SessionFile["sessions"]> {
  const path = resolve(dataDir, fileName);
  try {
    const text = await readFile(path, "utf8");
    await rm(path);
    const { scope, pid, sessions } = JSON.parse(text) as SessionFile;
    if (scope !== (await pidScope(dataDir)) || !isGone(pid)) return [];
    return sessions.filter(({ id }) => Number.isSafeInteger(id) && id > 0);
  } catch (error) {
    if (errorCode(error) !== "ENOENT") logger.warn({ error: errorText(error) }, `Ignoring ${path}.`);
    return [];
  }
}

/** A reused process id counts as a living process. */
function isGone(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return false;
  } catch (error) {
    return errorCode(error) === "ESRCH" && pid > 0;
  }
}

/** Expires the sessions as soon as this node leads, which starts their lock delays. Call it before the node serves. */
export function expireDeadSessions(
  { raft }: Replica,
  sessions: SessionFile["sessions"],
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): void {
  // A session id is a log index. If the log is an older copy, an id beyond its end could go to another client.
  const { lastIndex } = raft.status();
  const expireIfLeader = (): void => {
    const { role, term, clusterId } = raft.status();
    if (role !== "leader") return;
    stopObserving();
    const own = sessions.filter((each) => each.clusterId === clusterId && each.id <= lastIndex);
    const proposals = own.map(async ({ id: session }) => {
      const command = { kind: "expireSession", session, term } as const;
      await raft.propose(encodeProposal({ origin: { kind: "anonymous" }, command, timeMs: clock.wallMs() }));
    });
    Promise.all(proposals).then(
      () => logger.info({ sessions: own.length }, "Ended the sessions of this node's previous process."),
      (error: unknown) =>
        logger.warn({ error: errorText(error) }, "The previous process's sessions last until they expire."),
    );
  };
  const stopObserving = raft.observe(({ kind }) => {
    if (kind === "roleChanged") clock.defer(expireIfLeader);
  });
  expireIfLeader();
}
