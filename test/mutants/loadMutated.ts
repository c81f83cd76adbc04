/**
 * Loads the simulator and the product with one mutant applied. A private Vite module loader patches the
 * source as it loads, so files on disk and other tests are not affected.
 */
import { join } from "node:path";
import { createServer } from "vite";
import type { Simulator } from "../harness/simulated/scenarios.ts";
import { fromSources, mutation, type Patch, root } from "./sources.ts";

export interface LoadedSources {
  /** True if the mutated file was loaded. A mutant in unused code proves nothing. */
  readonly wasApplied: boolean;
  /** Loads another module with the same mutation. `file` is relative to the repository root. */
  load(file: string): Promise<unknown>;
  close(): Promise<void>;
}

export interface Loaded extends LoadedSources {
  readonly sim: Simulator;
}

export async function loadMutated(mutant: Patch | undefined): Promise<Loaded> {
  const sources = await loadSources(mutant);
  const sim = (await sources.load("test/harness/simulated/simulator.ts")) as Simulator;
  return {
    sim,
    get wasApplied() {
      return sources.wasApplied;
    },
    load: sources.load,
    close: sources.close,
  };
}

/** Creates the loader without loading any module. */
export async function loadSources(mutant: Patch | undefined): Promise<LoadedSources> {
  let wasApplied = false;
  const applied = (): void => {
    wasApplied = true;
  };
  const server = await createServer({
    ...fromSources,
    root,
    configFile: false,
    logLevel: "error",
    appType: "custom",
    // Node.js 20 cannot parse `using` declarations.
    oxc: { target: "node20" },
    server: { middlewareMode: true, watch: null, hmr: false, ws: false },
    optimizeDeps: { noDiscovery: true, include: [] },
    plugins: mutant === undefined ? [] : [mutation(mutant, applied)],
  });
  return {
    get wasApplied() {
      return wasApplied;
    },
    load: (file) => server.ssrLoadModule(join(root, file)),
    close: () => server.close(),
  };
}
