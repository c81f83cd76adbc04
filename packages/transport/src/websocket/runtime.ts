/**
 * Bun replaces `ws` with its own implementation, which hides the socket and ignores the agent's TLS context. The real
 * package works on Bun, so this module loads it by file path. Bun does not replace a module that is loaded that way.
 */
import { createRequire } from "node:module";
import { QuorateError } from "@quorate/base";
import { WebSocket } from "ws";

/**
 * Returns the client class of the real `ws` package. Throws `UNSUPPORTED_VERSION` if the package cannot be used in this
 * runtime.
 */
export function webSocketClass(): typeof WebSocket {
  const { bun } = process.versions;
  if (bun === undefined) return WebSocket;
  // Bun versions before 1.4 do not support WebSocket upgrades in `node:http`.
  if (/^(0|1\.[0-3])\./.test(bun)) {
    throw new QuorateError(
      "UNSUPPORTED_VERSION",
      `Quorate requires Bun 1.4 or later, but this is Bun ${bun}.`,
    );
  }
  try {
    const load = createRequire(import.meta.url);
    return load(load.resolve("ws/package.json").replace(/package\.json$/, "index.js"));
  } catch (cause) {
    const message =
      "On Bun, Quorate must load ws from node_modules. Mark Quorate as external in your bundler.";
    throw new QuorateError("UNSUPPORTED_VERSION", message, { cause });
  }
}
