/** Bugs in key expiry, counters, queues and machines. */
import { type Mutant, swarmRuns, unsearched } from "../mutant.ts";

const search = unsearched("its test file has its own seeded fault runs");

export const queues: readonly Mutant[] = [
  {
    id: "ttl-from-old-reading",
    name: "a TTL counts from a clock reading that is older than the write",
    source: "a key must never expire early",
    file: "packages/kv/src/machine/keyExpiry.ts",
    find: "  keyTimers.clockMs = clockMs;\n",
    replace: "  startTimers(context, revision);\n  keyTimers.clockMs = clockMs;\n",
    killedBy: "test/sim/recipes/keyTtl.test.ts",
    search: swarmRuns("key expiry"),
  },
  {
    id: "ttl-restarts-with-leader",
    name: "a new leader does not save the progress of key TTLs early in its term",
    source: "a key must expire under frequent leader changes",
    file: "packages/kv/src/server/tasks/keyExpirer.ts",
    find: "Math.min(lastMs + intervalMs, nextRecordMs(startMs, lastMs))",
    replace: "lastMs + intervalMs",
    killedBy: "test/sim/recipes/keyTtl.test.ts",
    search,
  },
  {
    id: "counter-lost-update",
    name: "a counter reads and writes in two steps",
    source: "an increment must be atomic",
    file: "packages/client/src/recipes/counter.ts",
    find: "    return updated((await kv.increment(key, { ...options, by })).value);",
    replace:
      "    const sum = Number((await kv.get(key))?.value ?? 0) + by;\n    await set(sum, options);\n    return sum;",
    killedBy: "test/sim/recipes/counter.test.ts",
    search,
  },
  {
    id: "queue-stale-ack",
    name: "a queue accepts an ack or nack after the visibility timeout",
    source: "an ack from a stale receiver must be rejected",
    file: "packages/kv/src/machine/queue/handlers.ts",
    find: "message?.delivery?.term === term ? message : undefined",
    replace: "term > 0 ? message : undefined",
    killedBy: "test/sim/recipes/queueFaults.test.ts",
    search,
  },
  {
    id: "queue-restore-drops-key",
    name: "a restored message loses its ordering key",
    source: "a snapshot restores the exact state",
    file: "packages/kv/src/machine/snapshot/sections.ts",
    find: "{ ...message, hash: hashOfContent(message) }",
    replace: "{ ...message, orderingKey: undefined, hash: hashOfContent(message) }",
    killedBy: "test/kv/machine/queues.test.ts",
    search: swarmRuns("snapshot equivalence"),
  },
  {
    id: "queue-ignores-ordering-key",
    name: "a message overtakes an earlier one with its ordering key",
    source: "messages with one key are delivered in order",
    file: "packages/kv/src/machine/queueState.ts",
    find: "const isKeyed = message.orderingKey !== undefined;",
    replace: "const isKeyed = false;",
    killedBy: "test/kv/machine/queues.test.ts",
    search: swarmRuns("queue delivery"),
  },
  {
    id: "image-repeats-command",
    name: "a machine applies the last command of an image again",
    source: "a command is never applied twice",
    file: "packages/kv/src/machine/hostedCommands.ts",
    find: "return position > image.position;",
    replace: "return position >= image.position;",
    killedBy: "test/kv/machine/hosted.test.ts",
    search: swarmRuns("hosted machines"),
  },
];
