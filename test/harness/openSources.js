/** Loads TypeScript sources, which Node.js 20 cannot do natively. */
import { join } from "node:path";
import { createServer } from "vite";

const root = join(import.meta.dirname, "..", "..");

export async function openSources() {
  const server = await createServer({
    root,
    configFile: false,
    logLevel: "error",
    appType: "custom",
    // Node.js 20 cannot parse `using` declarations.
    oxc: { target: "node20" },
    server: { middlewareMode: true, watch: null, hmr: false, ws: false },
    optimizeDeps: { noDiscovery: true, include: [] },
    resolve: { conditions: ["quorate-source"] },
    ssr: { resolve: { conditions: ["quorate-source", "node", "import", "module", "default"] } },
  });
  /** `file` is relative to the repository root. */
  const load = (file) => server.ssrLoadModule(join(root, file));
  return { load, close: () => server.close() };
}
