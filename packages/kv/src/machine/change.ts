import type { ByteString, CommandKind, CommandOf, CommandResult, GrantEnd } from "@quorate/client/protocol";
import type { NewChange } from "./history.ts";
import type { AppliedEntry, StoreState } from "./storeState.ts";

export interface EndedGrant {
  readonly name: ByteString;
  readonly end: GrantEnd;
}

export interface ApplyContext {
  readonly state: StoreState;
  readonly index: number;
  /** The Raft term of the entry. */
  readonly term: number;
  /** The session and sequence number of the command, if it has any. */
  readonly sender: { readonly session: number; readonly sequence: number } | undefined;
  /** The revision that all writes and grants of the entry share. Undefined until the first of them. */
  revision: number | undefined;
  /** The entry's writes, one per key. They become one history record. */
  readonly writes: NewChange[];
  /** The grants that ended, one item per lease name. */
  readonly ended: EndedGrant[];
  /** The number of sessions that expired. */
  expired: number;
  /**
   * Leases whose grant, queue or lock delay changed. Their queues are settled at the end of the entry, so a
   * lease is granted at most once per revision.
   */
  readonly touched: Set<ByteString>;
  /** Sessions that ended or whose acquisitions changed. */
  readonly sessions: Set<number>;
}

export function createContext(
  state: StoreState,
  { index, term }: AppliedEntry,
  sender: ApplyContext["sender"],
): ApplyContext {
  return {
    state,
    index,
    term,
    sender,
    revision: undefined,
    writes: [],
    ended: [],
    expired: 0,
    touched: new Set(),
    sessions: new Set(),
  };
}

/** Returns the revision for this entry's writes and grants. The first call increments the store revision. */
export function entryRevision(context: ApplyContext): number {
  if (context.revision === undefined) {
    context.state.revision += 1;
    context.revision = context.state.revision;
  }
  return context.revision;
}

/** One handler per command. A handler without a return value has the result `nothing`. */
export type Handlers<Kinds extends CommandKind> = {
  readonly [Kind in Kinds]: Handler<Kind, CommandResult> | Handler<Kind, void>;
};

type Handler<Kind extends CommandKind, Result> = (context: ApplyContext, command: CommandOf<Kind>) => Result;
