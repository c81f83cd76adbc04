/** Generates entries from the command table, so that a new command or field is fuzzed without a change here. */
import type { Field } from "@quorate/base/pure";
import { type StoreState, sections } from "@quorate/kv/machine";
import {
  asPrincipal,
  type Command,
  type CommandKind,
  commandSpecs,
  decodeProposal,
  encodeProposal,
  maxSequence,
  needsTime,
  type Origin,
} from "@quorate/protocol";
import {
  createRandom,
  type DeterministicRandom,
} from "../../../../packages/sim-cluster/src/environment/random.ts";
import { type Hints, samplesOf } from "../../../base/tableChecks.ts";

export const commandKinds = Object.keys(commandSpecs) as CommandKind[];

/** The Raft term of all entries. */
export const term = 1;

type Values = readonly (readonly [name: string, value: unknown])[];

/** Returns the numbers and strings in a record, each with the name of its field in the singular. */
function valuesOf(record: unknown, name = "name"): Values {
  if (typeof record === "string" || (Number.isSafeInteger(record) && Number(record) >= 0)) {
    return [[name.replace(/s$/, ""), record]];
  }
  if (Array.isArray(record)) return record.flatMap((item) => valuesOf(item, name));
  if (record?.constructor !== Object) return [];
  return Object.entries(record as object).flatMap(([field, value]) => valuesOf(value, field));
}

function named(values: Values, name: string): unknown[] {
  const singular = name.replace(/s$/, "");
  return values.filter(([field]) => field === singular).map(([, value]) => value);
}

/**
 * Picks a stored record that shares many names of fields with `example`. Without it, a random command would hardly ever
 * name a grant or a delivery that exists.
 */
function relatedRecord(state: StoreState, example: object, random: DeterministicRandom): Values {
  const wanted = [...new Set(valuesOf(example).map(([name]) => name))];
  const candidates = Object.values(sections).map((section) => {
    const records = section === sections.store ? [] : [...section.list(state)];
    const values = records.length === 0 ? [] : valuesOf(random.pick(records));
    const shared = wanted.filter((name) => named(values, name).length > 0).length;
    return { values, score: 10 * shared + random.between(0, 14) };
  });
  return candidates.reduce((best, each) => (each.score > best.score ? each : best)).values;
}

function hintsFor(state: StoreState, record: Values): Hints {
  const usual: Record<string, readonly unknown[]> = {
    session: state.sessions.keysArray(),
    sessions: state.sessions.keysArray(),
    revision: [state.revision],
    leaderTerm: [term],
    alias: [0, 1],
    pieceOffset: [0],
    bytes: [1, 2],
    ...Object.fromEntries(["compares", "onSuccess", "onFailure"].map((name) => [name, [0, 0, 1, 2]])),
    ...Object.fromEntries(["key", "name", "names", "prefix", "role"].map((name) => [name, ["a", "b"]])),
  };
  return (name, isFirstNumber) => {
    // A list reads its length under the name of its items.
    if (isFirstNumber && ["sessions", "ids", "names", "due", "timers"].includes(name)) return [1, 1, 2];
    if (name === "offset") return [...state.machines.values()].map(({ offset }) => offset);
    const found = named(record, name);
    return found.length > 0 ? found : (usual[name] ?? []);
  };
}

function originFor(state: StoreState, hints: Hints, random: DeterministicRandom): Origin {
  const session = Number(random.pick([0, ...hints("session"), ...hints("session"), ...hints("session")]));
  if (session === 0) return { kind: "anonymous" };
  const { lastSequence = 0, ackedBelow = 1 } = state.sessions.get(session) ?? {};
  const next = Math.max(lastSequence + 1, ackedBelow);
  const unusual = [1, Math.max(1, lastSequence), next + 2, maxSequence];
  const sequence = Math.min(maxSequence, random.happens(0.05) ? random.pick(unusual) : next);
  return { kind: "session", session, sequence, ackedBelow: random.happens(0.3) ? sequence : 0 };
}

function mutated(bytes: Uint8Array, random: DeterministicRandom): Uint8Array {
  const largest = [...Array<number>(7).fill(0xff), 0x0f];
  const inserted = random.pick([[], [0], [1], [random.between(0, 255)], [random.between(0, 127)], largest]);
  const at = random.between(0, bytes.length - 1);
  return Uint8Array.from([...bytes].toSpliced(at, random.pick([0, 1, 1, 1]), ...inserted));
}

/** Only a leader makes internal commands. It computes their numbers, and names no version that a member lacks. */
function mayLeaderPropose(state: StoreState, command: Command): boolean {
  if (command.kind === "raiseVersion") return command.version <= state.supportedVersion;
  if (command.kind === "machineImage" && command.offset !== state.machines.get(command.name)?.offset) {
    return false;
  }
  return valuesOf(command).every(([, value]) => value !== Number.MAX_SAFE_INTEGER);
}

/** Returns a proposal as a leader would append it, or undefined if the leader would refuse what the client has sent. */
export function randomProposal(state: StoreState, kind: CommandKind, seed: number): Uint8Array | undefined {
  const random = createRandom(seed, kind);
  const sample = (hints: Hints): object =>
    samplesOf(commandSpecs[kind].codec as Field<object>, 1, random.between(1, 2 ** 30), hints)[0] as object;
  const hints = hintsFor(state, relatedRecord(state, sample(hintsFor(state, [])), random));
  const command = { ...sample(hints), kind } as Command;
  const timeMs = 1e12 + random.between(0, 1_000);
  if (commandSpecs[kind].access === "internal") {
    const proposal = { origin: { kind: "anonymous" }, command, timeMs } as const;
    return mayLeaderPropose(state, command) ? encodeProposal(proposal) : undefined;
  }
  const valid = encodeProposal({ origin: originFor(state, hints, random), command });
  const sent = random.happens(0.25) ? mutated(valid, random) : valid;
  const decoded = decodeProposal(sent);
  if (decoded.kind === "malformed" || decoded.principal !== undefined) return undefined;
  const { proposal } = decoded;
  if (commandSpecs[proposal.command.kind].access === "internal") return undefined;
  const stamped = needsTime(proposal.command) ? encodeProposal({ ...proposal, timeMs }) : sent;
  const user = random.pick([undefined, undefined, undefined, ...state.access.users.values()]);
  return user === undefined
    ? stamped
    : asPrincipal(stamped, { user: user.name, via: "certificate", id: user.id });
}
