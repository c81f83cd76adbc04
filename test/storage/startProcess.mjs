/**
 * For each line of input, opens a data directory, initializes it if it is new, and closes it. Then prints one line with
 * `initialized` if it did that, `last <index>` for the end of a log that it found, and `failed <code> <message>`.
 *
 * Usage: node startProcess.mjs DIRECTORY
 */
import { createInterface } from "node:readline";
import { votersOnly } from "@quorate/raft";
import { openDirectory } from "@quorate/storage";

// strace selects calls by their paths, so temporary files must have the same names in every process.
Object.defineProperty(process, "pid", { value: 1 });

const random = { uint32: () => Math.floor(Math.random() * 2 ** 32) };

async function start(results) {
  const store = await openDirectory(process.argv[2], { nodeId: "a", random });
  try {
    if (store.lifecycle.kind === "uninitialized") {
      const voters = [{ id: `a.${store.identity.incarnation}`, address: "ws://127.0.0.1:7101" }];
      await store.initialize({ clusterId: "c".repeat(32), configuration: votersOnly(voters) });
      results.push("initialized");
    } else results.push(`last ${store.lifecycle.restored?.lastIndex}`);
  } finally {
    await store.close().catch(() => results.push("not closed cleanly"));
  }
}

for await (const _ of createInterface({ input: process.stdin })) {
  const results = [];
  await start(results).catch((error) => results.push(`failed ${error.code} ${error.message}`));
  console.log(JSON.stringify(results));
}
