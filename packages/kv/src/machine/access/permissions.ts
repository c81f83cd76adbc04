/** Decides what a user may do. The server and the state machine use the same functions. */
import {
  type AccessLevel,
  type AccessRule,
  type ByteString,
  type Command,
  commandSpecs,
  type KeyRange,
  keyAfter,
  mayWrite,
  type Principal,
  type Proposal,
  prefixRange,
  type Requirement,
  recipeRange,
  recipeRoot,
  textOfByteString,
  type User,
} from "@quorate/protocol";
import {
  type AccessState,
  type Acquisition,
  grantOf,
  type SessionState,
  type StoreState,
} from "../state/store.ts";
import { candidateFor, overlaps, prefixesOf } from "./prefixes.ts";

/**
 * The maximum nesting depth of recipe keys. The key of one recipe can contain the key or lease name of another recipe.
 * For example, the key of a checkpoint contains the name of a shard's lease.
 */
const maxRecipeDepth = 4;
const maxShownBytes = 200;

/** Returns undefined if the user was removed or the token was revoked. */
export function userOf({ users }: AccessState, { user: name, via, id }: Principal): User | undefined {
  const user = users.get(name);
  const isValid = via === "token" ? user?.tokens.some((token) => token.id === id) : user?.id === id;
  return isValid ? user : undefined;
}

/** Returns true if the user may hold only a share of each shared limit. */
export function isLimited({ roles }: User): boolean {
  return !roles.includes("admin");
}

/**
 * Returns a description of the access that the user lacks, or undefined if the user meets the requirements. The
 * description repeats only what the request contains, so it reveals no stored data.
 */
export function denial(
  state: StoreState,
  user: User,
  required: AccessLevel | readonly Requirement[],
): string | undefined {
  if (required === "peer") return "the peer credential";
  if (required === "user" || user.roles.includes("admin")) return undefined;
  if (typeof required === "string") return user.roles.includes(required) ? undefined : `the role ${required}`;
  for (const requirement of required) {
    if ("session" in requirement) {
      // Allow a session that does not exist, so that the handler can report that the session has ended.
      const owner = state.sessions.get(requirement.session)?.owner ?? user.id;
      if (owner !== user.id) return `access to session ${requirement.session}`;
    } else if ("alias" in requirement) {
      const owner = aliasedSession(state, requirement.alias)?.owner ?? user.id;
      if (owner !== user.id) return `access to the session with the alias ${requirement.alias}`;
    } else if (!isPermitted(state.access, user, requirement.kind, requirement.range)) {
      return `${requirement.kind} permission for ${formatRange(requirement.range)}`;
    }
  }
  return undefined;
}

export function proposalDenial(state: StoreState, user: User, proposal: Proposal): string | undefined {
  const { origin, command } = proposal;
  const rule = commandSpecs[command.kind].access as "internal" | AccessRule<Command>;
  if (rule === "internal") return "access to internal commands";
  const lacking =
    denial(state, user, origin.kind === "session" ? [{ kind: "own", session: origin.session }] : []) ??
    denial(state, user, typeof rule === "string" ? rule : rule(command));
  if (lacking !== undefined) return lacking;
  // A command needs permission for everything that it changes, even if it does not name it.
  const session = closedSessionOf(state, command);
  if (session !== undefined) return heldDenial(user, session, "close");
  const acquisition = changedAcquisitionOf(state, proposal);
  if (acquisition === undefined) return undefined;
  // A user who waits for leases may always stop waiting, because that takes nothing from anyone.
  if (command.kind === "cancelAcquire" && !acquisition.claimed) return undefined;
  return denial(state, user, acquisition.names.map(mayWrite));
}

/** Returns the existing session that a command ends. */
export function closedSessionOf(state: StoreState, command: Command): SessionState | undefined {
  if (command.kind === "closeSession" || command.kind === "forceCloseSession") {
    return state.sessions.get(command.session);
  }
  return command.kind === "closeAliasedSession" ? aliasedSession(state, command.alias) : undefined;
}

/** Returns the sender's acquisition that a command ends or changes. */
export function changedAcquisitionOf(
  state: StoreState,
  { origin, command }: Proposal,
): Acquisition | undefined {
  if (origin.kind !== "session") return undefined;
  if (command.kind === "cancelAcquire") {
    return state.sessions.get(origin.session)?.acquisitions.get(command.sequence);
  }
  let grant: Acquisition | undefined;
  if ("lease" in command) grant = grantOf(state.leases.get(command.lease.name), command.lease.term);
  if (command.kind === "acquireLease" && command.downgrades !== undefined) {
    grant = grantOf(state.leases.get(command.names[0] as ByteString), command.downgrades);
  }
  return grant?.session === origin.session ? grant : undefined;
}

/** Checks that the owner of a session still has write permission for the session's leases and attached keys. */
export function heldDenial(user: User, session: SessionState, action: "renew" | "close"): string | undefined {
  if (session.owner !== user.id) return undefined;
  const { keys, grants, waiters } = session.forbidden;
  if (grants > 0 || (waiters > 0 && action === "renew")) {
    return "write permission for every lease that the session holds or waits for";
  }
  return keys > 0 ? "write permission for every key that is attached to the session" : undefined;
}

export function aliasedSession(state: StoreState, alias: bigint): SessionState | undefined {
  return state.sessions.get(state.aliases.get(alias) ?? 0);
}

/** Returns true if the principal has lost its credential, a role or a permission. */
export function isNarrowed(before: AccessState, after: AccessState, principal: Principal): boolean {
  const user = userOf(after, principal);
  if (user === undefined) return true;
  return (userOf(before, principal)?.roles ?? []).some((name) => {
    if (!user.roles.includes(name)) return true;
    const [old = [], current = []] = [before, after].map(({ roles }) => roles.get(name)?.permissions);
    return (
      old !== current &&
      !old.every(({ prefix, access }) =>
        current.some((kept) => kept.prefix === prefix && (kept.access === "write" || access === "read")),
      )
    );
  });
}

/**
 * One permission must cover the whole range. A partly permitted range is denied, because the caller could mistake a
 * filtered result for a complete result.
 */
export function isPermitted(
  access: AccessState,
  user: User,
  wanted: "read" | "write",
  whole: KeyRange,
): boolean {
  const lists = prefixesOf(access, user, wanted);
  let range: KeyRange | undefined = whole;
  for (let depth = 0; range !== undefined && depth <= maxRecipeDepth; depth += 1) {
    for (const list of lists) {
      const prefix = candidateFor(list, range.from);
      if (prefix !== undefined && covers(prefix, range)) return true;
    }
    range = recipeNames(range);
  }
  return false;
}

/** Returns true only if the user may write no key of a bounded range. It may return false even then. */
export function isWhollyForbidden(access: AccessState, user: User, whole: KeyRange): boolean {
  const lists = prefixesOf(access, user, "write");
  let range: KeyRange | undefined = whole;
  for (let depth = 0; depth <= maxRecipeDepth; depth += 1) {
    if (range === undefined) return false;
    for (const list of lists) if (overlaps(list, range)) return false;
    if (range.from >= recipeRange.to || range.to <= recipeRange.from) break;
    range = recipeNames(range);
  }
  return true;
}

function covers(prefix: ByteString, { from, to }: KeyRange): boolean {
  if (prefix === "") return true;
  if (!from.startsWith(prefix)) return false;
  const end = prefixRange(prefix).to;
  if (end !== "" && (to === "" || to > end)) return false;
  // A prefix such as "q" also matches all recipe keys, which start with "quorate/". Such a prefix must not give access
  // to the recipes of other users.
  return prefix.startsWith(recipeRoot) || from >= recipeRange.to || to <= recipeRange.from;
}

/**
 * Removes `quorate/KIND/` from both bounds. Both bounds must have that prefix with the same KIND, and `to` must be
 * longer than the prefix. Otherwise returns undefined.
 */
function recipeNames({ from, to }: KeyRange): KeyRange | undefined {
  const length = from.startsWith(recipeRoot) ? from.indexOf("/", recipeRoot.length) + 1 : 0;
  if (length === 0 || to.length <= length || !to.startsWith(from.slice(0, length))) return undefined;
  return { from: from.slice(length), to: to.slice(length) };
}

function formatRange({ from, to }: KeyRange): string {
  const quote = (key: ByteString): string => JSON.stringify(textOfByteString(key.slice(0, maxShownBytes)));
  if (to === keyAfter(from)) return quote(from);
  // `quorate queue list` ends its range with the byte 0xff, which is not printable.
  return to === prefixRange(from).to || to === `${from}\xff`
    ? `the prefix ${quote(from)}`
    : `the range from ${quote(from)} to ${quote(to)}`;
}
