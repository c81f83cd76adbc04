/** Computes trace hashes in a separate process, with a given Node.js binary and options. */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const script = fileURLToPath(new URL("./traceHash.js", import.meta.url));

export interface TraceRun {
  readonly seed: number;
  /** Default: the current Node.js binary. */
  readonly node?: string;
  readonly nodeOptions?: readonly string[];
  readonly inWorker?: boolean;
}

/** Returns the hashes of the `raft` and `store` layers. */
export async function traceHashes(run: TraceRun): Promise<string> {
  const { seed, node = process.execPath, nodeOptions = [], inWorker = false } = run;
  const args = [...nodeOptions, script, String(seed), ...(inWorker ? ["worker"] : [])];
  const { stdout } = await promisify(execFile)(node, args, { timeout: 120_000 });
  return stdout.trim();
}
