/**
 * Connects a witness to the lifelines on its host. A file in the data directory lists those that the node has reached,
 * so that a node that died with its application can end the application's sessions after a restart. If the file is
 * missing, damaged or from another place, those sessions expire after their TTL. The file also lists the tags of the
 * processes whose lifeline files proved their end, because the node may crash again before it has reported them.
 */
import { readFile, stat, unlink, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { hostname } from "node:os";
import { resolve } from "node:path";
import { type Cancel, errorCode, type Logger } from "@quorate/base";
import { lifelineName, lifelinePath } from "@quorate/client/internal";
import type { Lifelines } from "@quorate/kv";
import { descriptorLimit } from "@quorate/transport/internal";
import { collectLifelineFiles, tagOf, tagPrefix } from "./lifelineFiles.ts";

const maxConnections = 256;
const maxRemembered = 2 * maxConnections;

/** Returns undefined if the node cannot be a witness. `dataDir` must be locked. */
export async function openLifelines(logger: Logger, dataDir?: string): Promise<HostLifelines | undefined> {
  try {
    lifelineName("0");
  } catch (error) {
    logger.warn(
      { err: error },
      "This node cannot identify its host, so the sessions of dead processes last until they expire. Let it read /proc.",
    );
    return undefined;
  }
  const lifelines = new HostLifelines(logger);
  if (dataDir !== undefined) await lifelines.load(dataDir);
  return lifelines;
}

class HostLifelines implements Lifelines {
  /** Listeners may use half of the descriptors, and storage needs some of the rest. */
  readonly capacity: number = Math.min(maxConnections, Math.floor(descriptorLimit() / 16));
  /** Resolves when the file is up to date. */
  saved: Promise<void> = Promise.resolve();
  readonly #logger: Logger;
  /** The names and tags of the lifelines, oldest first. */
  readonly #reached: Set<string> = new Set();
  readonly #connected: Set<string> = new Set();
  #file: { readonly path: string; readonly scope: string } | undefined;
  #isSaveQueued = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Reads the file, and keeps it up to date from now on. */
  async load(dataDir: string): Promise<void> {
    try {
      this.#file = { path: resolve(dataDir, ".lifelines"), scope: await scopeOf(dataDir) };
      const [scope, ...names] = (await readFile(this.#file.path, "utf8")).split("\n", 1 + maxRemembered);
      for (const name of names) {
        if (scope === this.#file.scope || name.startsWith(tagPrefix)) this.#reached.add(name);
      }
    } catch (error) {
      this.#failedUnlessAbsent(error);
    }
    const ended = (tag: string): Promise<void> => {
      this.#remember(tag);
      return this.saved;
    };
    await collectLifelineFiles(dataDir, ended, this.#failedUnlessAbsent).catch(this.#failed);
  }

  wasReached(lifeline: string): boolean {
    return this.#reached.has(lifelineName(lifeline)) || this.#reached.has(tagOf(lifeline));
  }

  connect(lifeline: string, closed: (isAbsent: boolean) => void): Cancel {
    const name = lifelineName(lifeline);
    const path = lifelinePath(name);
    const socket = connect(path, () => {
      this.#connected.add(name);
      this.#remember(name);
    }).unref();
    let isAbsent = false;
    socket.on("data", () => socket.destroy());
    socket.on("error", (error) => {
      isAbsent = ["ECONNREFUSED", "ENOENT"].includes(String(errorCode(error)));
      if (process.platform === "linux" || !this.wasReached(lifeline)) return;
      // A socket file can be deleted, and macOS also refuses a connection if the backlog is full.
      isAbsent &&= isGone(Number.parseInt(lifeline, 10));
      if (isAbsent && process.platform !== "win32") unlink(path).catch(this.#failedUnlessAbsent);
    });
    socket.on("close", () => {
      this.#connected.delete(name);
      closed(isAbsent);
    });
    return () => void socket.destroy();
  }

  #remember(name: string): void {
    if (this.#reached.has(name)) return;
    this.#reached.add(name);
    for (const old of this.#reached) {
      if (this.#reached.size > maxRemembered && !this.#connected.has(old)) this.#reached.delete(old);
    }
    if (this.#file === undefined || this.#isSaveQueued) return;
    const { path, scope } = this.#file;
    this.#isSaveQueued = true;
    this.saved = this.saved.then(() => {
      this.#isSaveQueued = false;
      return writeFile(path, [scope, ...this.#reached].join("\n"), { mode: 0o600 }).catch(this.#failed);
    });
  }

  readonly #failedUnlessAbsent = (error: unknown): void => {
    if (errorCode(error) !== "ENOENT") this.#failed(error);
  };

  readonly #failed = (error: unknown): void => {
    this.#logger.debug({ err: error }, "Failed to access a file of the witness.");
  };
}

/**
 * Identifies where the file was written. On Linux, each name already depends on the boot and the network namespace.
 * Other systems have no such ids, so a copy of the directory must not count.
 */
async function scopeOf(dataDir: string): Promise<string> {
  if (process.platform === "linux") return hostname();
  const { dev, ino } = await stat(dataDir, { bigint: true });
  return `${hostname()} ${dev} ${ino}`;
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
