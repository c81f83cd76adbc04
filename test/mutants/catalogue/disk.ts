/** Bugs in the core driver, the log store and crash recovery. */
import { type Mutant, type Search, unsearched } from "../mutant.ts";

const logStore = "test/storage/logStore.test.ts";
const recovery = "test/storage/recovery.test.ts";

const writeOrder = "test/storage/writeOrder.test.ts";

const raft = { kind: "seeds", layer: "raft", nodes: 3, durationMs: 4_000 } as const;
const lost: Search["as"] = ["durability", "no false refusal", "no unexpected stop", "terms only rise"];

export const disk: readonly Mutant[] = [
  {
    id: "early-persisted-event",
    name: "a write is reported as durable before it completes",
    source: "NATS 2.12.1 (Jepsen)",
    file: "packages/raft/src/node/coreDriver.ts",
    find: "    this.#ports.log.write(persist).then(\n",
    replace: "    Promise.race([this.#ports.log.write(persist), Promise.resolve()]).then(\n",
    killedBy: "test/raft/node/coreDriver.test.ts",
    search: { ...raft, as: ["persisted before sent", "commit rule"] },
  },
  {
    id: "read-beyond-durable",
    name: "entries to apply are read beyond the durable index",
    source: "the simulator, seed 8213",
    file: "packages/raft/src/node/coreDriver.ts",
    find: "return asIndex(Math.min(to, this.state.disk.durableIndex));",
    replace: "return asIndex(Math.max(to, 0));",
    killedBy: "test/raft/node/coreDriver.test.ts",
    search: { ...raft, nodes: 5, as: ["state machine safety", "no unexpected stop"] },
  },
  {
    id: "batch-repeats-entry",
    name: "the last entry of an apply batch is applied again",
    source: "etcd 3.5's postmortem (#13766), convex#145",
    file: "packages/raft/src/node/applier.ts",
    find: "const from = asIndex(this.#appliedIndex + 1);",
    replace: "const from = asIndex(Math.max(1, this.#appliedIndex));",
    killedBy: "test/kv/determinism.test.ts",
    search: { ...raft, as: ["state machine safety"] },
  },
  {
    id: "unawaited-batch",
    name: "the log store does not wait for its batch",
    source: "NATS#7567; LevelDB's put without sync (robustmq#2039)",
    file: "packages/storage/src/log/superblock.ts",
    find: "await batches.write(all());",
    replace: "batches.write([...all()]).catch(() => {});",
    killedBy: writeOrder,
    search: { ...raft, as: lost },
  },
  {
    id: "unawaited-superblock",
    name: "the log store does not wait for the superblock",
    source: "the superblock must be durable before an acknowledgement",
    file: "packages/storage/src/log/superblock.ts",
    find: "await slots.write(slotOf(encoded.record.sequence), encodeSlot(encoded.value));",
    replace: "slots.write(slotOf(encoded.record.sequence), encodeSlot(encoded.value)).catch(() => {});",
    killedBy: writeOrder,
    search: { ...raft, durationMs: 20_000, profile: "disks", as: [...lost, "identity"] },
  },
  {
    id: "stale-hard-state",
    name: "the hard state comes from a database that lost its last batches",
    source: "etcd#13509 and related bugs",
    file: "packages/storage/src/recovery/decide.ts",
    find: "record: superblock,\n    lostBatches: superblock.sequence - database.sequence,",
    replace: "record: database,\n    lostBatches: 0,",
    killedBy: recovery,
    search: unsearched("it needs a lost vote and a second candidate in that term, which is too rare"),
  },
  {
    id: "single-slot-open",
    name: "a node starts from one superblock slot although a vote may be lost",
    source: "a node must not start if its last vote is unknown",
    file: "packages/storage/src/recovery/decide.ts",
    find: "if (isOneSlotCorrupt && (database === undefined || database.sequence <= superblock.sequence))",
    replace: "if (isOneSlotCorrupt && database === undefined && superblock.sequence < 0)",
    killedBy: logStore,
    search: unsearched("the simulator tears a slot only after its batch is durable"),
  },
  {
    id: "no-entry-checksum",
    name: "entry checksums are not verified",
    source: "NATS#7587; protocol-aware recovery (FAST '18)",
    file: "packages/storage/src/log/records.ts",
    find: "if (crc32(bytes.subarray(4)) !== chain) return undefined;",
    replace: "if (bytes.length === 0) return undefined;",
    killedBy: logStore,
    search: unsearched("the simulator's disks lose whole batches, but do not corrupt entries"),
  },
  {
    id: "no-chain-check",
    name: "recovery does not verify the checksum chain",
    source: "LevelDB can silently return stale values",
    file: "packages/storage/src/log/read.ts",
    find: "if (stored.previous !== previous) return",
    replace: "if (stored.previous !== previous && index < 0) return",
    killedBy: recovery,
    search: unsearched("the simulator's disks lose whole batches, but do not return stale values"),
  },
  {
    id: "truncation-not-stored",
    name: "truncated entries stay on disk",
    source: "openraft#561",
    file: "packages/storage/src/log/logStore.ts",
    find: "        obsolete = await this.truncateAfter(kept);\n",
    replace: "",
    killedBy: "test/storage/writeOrder.test.ts",
    search: unsearched("recovery deletes entries after the recorded end of the log"),
  },
];
