/** Starts PGlite, and sets its clock for each request. */

import { randomUUID } from "node:crypto";
import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { errorCode, invalidArgument } from "@quorate/base";
import { cachePath, nativeRequire, realGlobal } from "../nodejs/real.ts";
import { Framer } from "./wire.ts";

/** PGlite's own declarations need those of Emscripten and the DOM. */
interface Pglite {
  execProtocolRawStream(
    bytes: Uint8Array,
    options: { syncToFs: boolean; onRawData(bytes: Uint8Array): void },
  ): Promise<void>;
  dumpDataDir(compression: "gzip"): Promise<Blob>;
}

interface PglitePackage {
  readonly PGlite: { readonly defaultStartParams: string[]; create(options: object): Promise<Pglite> };
}

/** Sends messages, and returns the reply. */
export type Exchange = (messages: readonly Buffer[], wallMs: number) => Promise<Buffer[]>;

const packageName = "@electric-sql/pglite";
const extensions = "btree_gin btree_gist citext hstore ltree pg_trgm pgcrypto unaccent uuid_ossp".split(" ");

export async function startPglite(): Promise<Exchange> {
  const { PGlite } = requirePglite();
  const { version } = nativeRequire(join(nativeRequire.resolve(packageName), "../../package.json"));
  const options = {
    extensions: Object.fromEntries(
      extensions.map((name) => [name, nativeRequire(`${packageName}/contrib/${name}`)[name]]),
    ),
    // The timer of the progress report would keep the process alive.
    startParams: [
      ...PGlite.defaultStartParams,
      "-c",
      "log_startup_progress_interval=0",
      "-c",
      "shared_buffers=16MB",
    ],
  };
  // Creating the data directory takes most of the start. If the cache is unusable, only that time is lost.
  const cache = cachePath(`pglite-${version}.tar.gz`);
  const pglite = await readFile(cache)
    .then((bytes) =>
      PGlite.create({ ...options, loadDataDir: new Blob([bytes], { type: "application/gzip" }) }),
    )
    .catch(async () => {
      const created = await PGlite.create(options);
      await Promise.allSettled([save(created, cache)]);
      return created;
    });
  return (messages, wallMs) => exchange(pglite, messages, wallMs);
}

/** PGlite uses `import()`, which the modules that Jest loads cannot. */
function requirePglite(): PglitePackage {
  try {
    return nativeRequire(packageName);
  } catch (error) {
    if (errorCode(error) !== "MODULE_NOT_FOUND") throw error;
    throw invalidArgument(`postgres() needs PGlite. Run "npm install --save-dev ${packageName}".`);
  }
}

async function save(pglite: Pglite, path: string): Promise<void> {
  const temporary = `${path}.${randomUUID()}`;
  await mkdir(dirname(path), { recursive: true });
  await writeFile(temporary, Buffer.from(await (await pglite.dumpDataDir("gzip")).arrayBuffer()));
  await rename(temporary, path);
}

/**
 * PGlite is WebAssembly, so PostgreSQL reads its clock through `Date.now`, and sets its alarms through `setTimeout`.
 * Both are replaced for the length of the call. The alarms are dropped, because `Session` runs the timeouts.
 */
function exchange(pglite: Pglite, messages: readonly Buffer[], wallMs: number): Promise<Buffer[]> {
  const { Date: date, setTimeout } = realGlobal;
  const { now } = date;
  const chunks: Buffer[] = [];
  const onRawData = (bytes: Uint8Array): void => void chunks.push(Buffer.from(bytes));
  // PGlite does all the work before the call returns. In Jest, the simulator has not wrapped the globals that it sees.
  date.now = () => wallMs;
  Reflect.set(realGlobal, "setTimeout", () => undefined);
  try {
    return pglite
      .execProtocolRawStream(Buffer.concat(messages), { syncToFs: false, onRawData })
      .then(() => new Framer().push(Buffer.concat(chunks)));
  } finally {
    date.now = now;
    realGlobal.setTimeout = setTimeout;
  }
}
