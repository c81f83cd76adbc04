/** Bugs that treat the commands of a batch as one, or confuse them with each other. */
import { type Mutant, type Search, unsearched } from "../mutant.ts";

const client = {
  file: "packages/client/src/session/commandStream.ts",
  killedBy: "test/client/batches.test.ts",
};
const killedBy = "test/kv/server/writeBatches.test.ts";
const server = { file: "packages/kv/src/server/handlers/writes.ts", killedBy };
const machine = { file: "packages/kv/src/machine/apply.ts", killedBy };

const store = { kind: "seeds", layer: "store", nodes: 3, durationMs: 4_000 } as const;
const wrongResult: Search = { ...store, as: ["durability", "exactly once", "linearizable reads"] };
const fullAccess = unsearched("the users of random runs do not mix permitted and denied commands in a batch");

export const batches: readonly Mutant[] = [
  {
    id: "batch-applied-twice",
    name: "the state machine applies a batch twice",
    source: "each entry is applied exactly once",
    ...machine,
    find: "batched: proposals.map((data) => apply({ ...entry, data }))",
    replace: "batched: [1, 2].map(() => proposals.map((data) => apply({ ...entry, data })))[0]",
    search: unsearched("the clients of random runs have sessions, which deduplicate the second run"),
  },
  {
    id: "batch-retry-runs-again",
    name: "a batch that is sent again runs twice",
    source: "the dissertation, §6.3",
    ...server,
    find: "this.#machines.admit(proposal, given);",
    replace:
      "this.#machines.admit(proposal, isInBatch && proposal.command.kind === 'put' ? " +
      "encodeProposal({ ...proposal, origin: { kind: 'anonymous' } }) : given);",
    search: { ...store, profile: "transfers", overrides: { readShare: 0 }, as: ["exactly once"] },
  },
  {
    id: "batch-results-reversed",
    name: "the client gives the results of a batch to the wrong calls",
    source: "a result belongs to its own command",
    ...client,
    find: "responses[at] as WriteResponse",
    replace: "responses.at(-1 - at) as WriteResponse",
    search: wrongResult,
  },
  {
    id: "batch-results-shifted",
    name: "the results of a batch move up if a call is aborted in flight",
    source: "a result belongs to its own command",
    ...client,
    find: "calls.forEach((call, at) => {",
    replace: "calls.filter(({ sequence }) => this.#calls.has(sequence)).forEach((call, at) => {",
    search: wrongResult,
  },
  {
    id: "batch-results-unordered",
    name: "the server lists the results of a batch in the order of their completion",
    source: "a result belongs to its own command",
    ...server,
    find: "outcomes[at] = outcome;",
    replace: "outcomes[writes.length - left] = outcome;",
    search: unsearched("only a denied or invalid command completes out of order"),
  },
  {
    id: "entry-results-reversed",
    name: "the server gives the results of an entry to the wrong commands",
    source: "a result belongs to its own command",
    file: "packages/kv/src/server/handlers/writeBatcher.ts",
    killedBy,
    find: "result.batched?.[at]",
    replace: "result.batched?.at(-1 - at)",
    search: wrongResult,
  },
  {
    id: "batch-sends-aborted-call",
    name: "a batch still contains a call that has reported the outcome none",
    source: "a call with the outcome none never takes effect",
    ...client,
    find: "this.#fail(call, this.#retrier.finalError(",
    replace: "call.reject(this.#retrier.finalError(",
    search: { ...store, as: ["exactly once", "linearizability"] },
  },
  {
    id: "batches-retry-alone",
    name: "a later batch overtakes one that has to be sent again",
    source: "the FIFO client order of ZooKeeper",
    file: "packages/kv/src/machine/exactlyOnce.ts",
    killedBy: "test/kv/machine/sessions.test.ts",
    find: "if (origin.sequence < session.lastSequence) return alreadyAcknowledged;\n  if (",
    replace: "if (false && ",
    search: { ...store, overrides: { workloads: ["order"] }, as: ["call order"] },
  },
  {
    id: "abandoned-write-crosses-sessions",
    name: "an abandoned write can run after a later write of another session",
    source: "the FIFO client order of ZooKeeper",
    file: "packages/client/src/session/sessionWriter.ts",
    killedBy: "test/client/callOrder.test.ts",
    find: "this.#used?.stream.mayRunLate",
    replace: "false",
    search: unsearched("the clients that check the call order have no fenced writes"),
  },
  {
    id: "batch-admitted-by-first",
    name: "the server authorizes only the first command of a batch",
    source: "every command is authorized",
    ...server,
    find: "(bytes) => this.#check(bytes, isBatch, context.guard)",
    replace: "(bytes, at) => this.#check(bytes, isBatch, at === 0 ? context.guard : { lacksToPropose() {} })",
    search: fullAccess,
  },
  {
    id: "entry-authorized-by-first",
    name: "the state machine authorizes only the first command of an entry",
    source: "every command is authorized",
    ...machine,
    find: "proposalDenial(state, user, decoded.proposal) !== undefined",
    replace:
      "(globalThis.authorized !== entry.index && (globalThis.authorized = entry.index) && " +
      "proposalDenial(state, user, decoded.proposal) !== undefined)",
    search: fullAccess,
  },
];
