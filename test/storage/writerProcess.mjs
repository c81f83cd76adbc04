/**
 * Opens a data directory and writes entries at full speed. Prints these lines:
 *
 *   open <bootCount> <sequence> <lifecycle> <lastIndex> <log state>
 *   ack <index> <sequence>
 *   failed <code> <outcome> <message>
 *
 * Usage: node writerProcess.mjs DIRECTORY [ENTRIES_PER_WRITE] [BYTES_PER_ENTRY]
 */
import { writeSync } from "node:fs";
import { votersOnly } from "@quorate/raft";
import { openDirectory } from "@quorate/storage";

const [, , directory, entriesPerWrite = "1", bytesPerEntry = "200"] = process.argv;
const random = { uint32: () => Math.floor(Math.random() * 2 ** 32) };

function print(line) {
  writeSync(1, `${line}\n`);
}

const store = await openDirectory(directory, { nodeId: "a", random });
if (store.lifecycle.kind === "uninitialized") {
  const { nodeId, incarnation } = store.identity;
  const voters = [{ id: `${nodeId}.${incarnation}`, address: "ws://127.0.0.1:7101" }];
  await store.initialize({ clusterId: "c".repeat(32), configuration: votersOnly(voters) });
}
const { kind, restored } = store.lifecycle;
print(
  `open ${store.bootCount} ${store.sequence} ${kind} ${restored?.lastIndex} ${restored?.recoveryTarget ? "recovering" : "whole"}`,
);

let index = restored.lastIndex;
const term = restored.term + 1;
for (let sequence = 1; ; sequence += 1) {
  const entries = [];
  for (let at = 0; at < Number(entriesPerWrite); at += 1) {
    index += 1;
    entries.push({ index, term, kind: "command", data: Buffer.alloc(Number(bytesPerEntry), `${index} `) });
  }
  try {
    await store.write({
      sequence,
      term,
      vote: undefined,
      recoveryTarget: undefined,
      truncateFrom: undefined,
      entries,
    });
  } catch (error) {
    print(`failed ${error.code} ${error.outcome} ${error.message}`);
    const again = await store.write({ sequence, term, entries: [] }).then(
      () => "acknowledged",
      (reason) => (reason === error ? "same" : "other"),
    );
    print(`then ${again}`);
    break;
  }
  print(`ack ${index} ${store.sequence}`);
}
await store.close();
