/**
 * The command table, and the encoding of a proposal: encoding version, opcode, origin, then the command's fields.
 *
 * The client encodes a proposal once, and every node decodes the proposal when applying the entry. The encoding is
 * canonical: each proposal has exactly one valid encoding. An opcode never changes its meaning, because old entries
 * stay in logs.
 */
import {
  ByteCounter,
  ByteReader,
  ByteWriter,
  convert,
  type Field,
  failAsUnknown,
  nonNegative,
  optional,
  positive,
  struct,
  union,
  type ValueOf,
} from "@quorate/base/pure";
import { accessCommands, type Principal, principalField } from "./access.ts";
import { adminCommands } from "./admin.ts";
import { kvCommands } from "./kv.ts";
import { leaseCommands } from "./lease.ts";
import { machineCommands } from "./machine.ts";
import { queueCommands } from "./queue.ts";
import { sequenceField, sessionCommands } from "./session.ts";
import { allOps, txnCommands } from "./txn.ts";

export const commandSpecs = {
  ...kvCommands,
  ...txnCommands,
  ...machineCommands,
  ...sessionCommands,
  ...leaseCommands,
  ...queueCommands,
  ...adminCommands,
  ...accessCommands,
};

export type CommandKind = keyof typeof commandSpecs;
type FieldsOf<Kind extends CommandKind> = ReturnType<(typeof commandSpecs)[Kind]["codec"]["read"]>;
export type CommandOf<Kind extends CommandKind> = {
  [Each in Kind]: Readonly<{ kind: Each } & FieldsOf<Each>>;
}[Kind];
export type Command = CommandOf<CommandKind>;

/**
 * The newest cluster version that this release supports.
 *
 * A node stops at a command that it cannot decode. The replicated state therefore has a version, and no node proposes a
 * command, or a field of a command, whose `since` is above that version. See `ClusterUpgrade`.
 */
export const latestClusterVersion: number = 2;

/**
 * Omits the fields that a cluster at `version` lacks, if the command works without them. Programs of 0.1.0 cause these
 * fields, so they must not raise the version.
 */
export function forVersion(command: Command, version: number): Command {
  if (version >= 2) return command;
  if (command.kind === "sendMessage" && command.retentionMs) return { ...command, retentionMs: undefined };
  return command.kind === "cancelMessage" && command.isDone ? { ...command, isDone: undefined } : command;
}

/** Not `optional`, because nearly every command has one, and a struct with optional fields is slower. */
const predecessorField = convert(
  nonNegative,
  (after: number | undefined) => after ?? 0,
  (after) => after || undefined,
);

const originField = union({
  anonymous: {},
  session: struct(
    {
      session: positive,
      /** Starts at 1 and increases with each command of the session. */
      sequence: sequenceField,
      /** The server may discard the responses to all commands whose sequence number is below this value. */
      ackedBelow: nonNegative,
      /** The command runs only after the command with this sequence number has run or is acknowledged. */
      after: predecessorField,
    },
    (source) => ({
      session: positive.read(source, "session"),
      sequence: sequenceField.read(source, "sequence"),
      ackedBelow: nonNegative.read(source, "ackedBelow"),
      after: predecessorField.read(source, "after"),
    }),
  ),
});

/** Who sent a command. A command with a session is executed only once, even if it arrives several times. */
export type Origin = ValueOf<typeof originField>;

export interface Proposal {
  readonly origin: Origin;
  readonly command: Command;
  /** The leader's wall clock in Unix milliseconds. See `needsTime` and `setsTtl`. */
  readonly timeMs?: number;
}

export interface Malformed {
  readonly kind: "malformed";
  readonly reason: string;
  /** `Infinity` if a later release may understand the command. */
  readonly version: number;
}

interface Decoded {
  readonly kind: "proposal";
  readonly proposal: Proposal;
  readonly principal: Principal | undefined;
  /** The lowest cluster version that can run the command with these fields. */
  readonly version: number;
}

const encodingVersion = 1;
const wallTime = convert(
  nonNegative,
  (ms: number) => Math.max(0, Math.floor(ms)),
  (ms) => ms,
);
const header = struct<Omit<Proposal, "command">>(
  { timeMs: optional(wallTime), origin: originField },
  (source) => ({ origin: originField.read(source, "origin") }),
);

function codecOf(kind: CommandKind): Field<object> {
  return commandSpecs[kind].codec as Field<object>;
}

const byOpcode = new Map<number | undefined, CommandKind>();
for (const kind of Object.keys(commandSpecs) as CommandKind[]) byOpcode.set(commandSpecs[kind].opcode, kind);

/**
 * Encodes a proposal. Throws a `RangeError` if a field is invalid, so callers validate user input first. `allocate` may
 * return pooled memory, because the encoder overwrites every byte.
 */
export function encodeProposal(proposal: Proposal, allocate?: (length: number) => Uint8Array): Uint8Array {
  const { command } = proposal;
  const codec = codecOf(command.kind);
  const problem = codec.validate(command, command.kind) ?? header.validate(proposal, "header");
  if (problem !== undefined) throw new RangeError(`A proposal cannot be encoded: ${problem}.`);
  const counter = new ByteCounter();
  header.write(counter, proposal);
  codec.write(counter, command);
  const writer = new ByteWriter(2 + counter.length, allocate);
  writer.byte(encodingVersion);
  writer.byte(commandSpecs[command.kind].opcode);
  header.write(writer, proposal);
  codec.write(writer, command);
  return writer.bytes;
}

/**
 * A proposal starts with this marker byte if it includes a user. Only a server may add the user to a proposal. This
 * byte differs from `encodingVersion`, so a server can reject a client's proposal that already names a user.
 */
const principalMarker = 0x80;

/** Prepends the user who sent a proposal. The state machine then checks that user's permissions. */
export function asPrincipal(proposal: Uint8Array, principal: Principal): Uint8Array {
  const counter = new ByteCounter();
  principalField.write(counter, principal);
  const writer = new ByteWriter(1 + counter.length + proposal.length);
  writer.byte(principalMarker);
  principalField.write(writer, principal);
  writer.bytes.set(proposal, 1 + counter.length);
  return writer.bytes;
}

function readPrincipal(reader: ByteReader): Principal {
  reader.byte("marker");
  return principalField.read(reader, "principal");
}

/** Decodes a proposal and never throws. The values of puts are views of `bytes`. Everything else is copied. */
export function decodeProposal(bytes: Uint8Array): Decoded | Malformed {
  const reader = new ByteReader(bytes);
  const principal = bytes[0] === principalMarker ? readPrincipal(reader) : undefined;
  const version = reader.byte("version");
  if (version !== encodingVersion) reader.fail(`its version is ${version}, not ${encodingVersion}`);
  const kind = byOpcode.get(reader.byte("command"));
  if (kind === undefined) {
    failAsUnknown(reader, "its opcode is unknown");
    return malformed(reader);
  }
  reader.version = Math.max(reader.version, commandSpecs[kind].since);
  const { origin, timeMs } = header.read(reader, "header");
  const fields: { kind?: CommandKind } = codecOf(kind).read(reader, kind);
  reader.end();
  if (reader.problem !== undefined) return malformed(reader);
  fields.kind = kind;
  const command = fields as Command;
  // Avoid object spread. In Node.js 20, adding a property after a spread takes longer than decoding the command.
  const proposal = timeMs === undefined ? { origin, command } : { origin, command, timeMs };
  return { kind: "proposal", proposal, principal, version: reader.version };
}

/** Returns whether the leader sets `timeMs`: the command can start or end a grant, change a queue or remove a user. */
export function needsTime({ kind }: Command): boolean {
  return kind in queueCommands || kind in leaseCommands || kind in sessionCommands || kind === "removeUser";
}

/** Returns whether a command can give a key a TTL. Its `timeMs` is then a time that is not before the write. */
export function setsTtl(command: Command): boolean {
  if (command.kind !== "transaction") return command.kind === "put" && command.ttlMs !== undefined;
  return allOps(command).some(
    (op) => (op.kind === "put" && op.expiry) || (op.kind === "increment" && op.ttlMs),
  );
}

function malformed({ problem, version }: ByteReader): Malformed {
  return { kind: "malformed", reason: `The command is malformed: ${problem}.`, version };
}

/** Returns the kind of an encoded proposal from its header. The rest may still be malformed. */
export function peekCommandKind(bytes: Uint8Array): CommandKind | undefined {
  const reader = new ByteReader(bytes);
  if (bytes[0] === principalMarker) readPrincipal(reader);
  return reader.byte("version") === encodingVersion && !reader.isAtEnd
    ? byOpcode.get(reader.byte("command"))
    : undefined;
}
