/** Bugs that give a user more than its roles allow. */
import { type Mutant, unsearched } from "../mutant.ts";

const search = unsearched("the clients of random runs have full access");

export const accessControl: readonly Mutant[] = [
{
id: "token-secret-ignored", name: "a token is accepted with any secret", source: "a token must be proven", file: "packages/kv/src/server/access/accessControl.ts", find: "isProven && ", replace: "", killedBy: "test/kv/access/revocation.test.ts", search },
{
id: "write-races-revocation", name: "a write is authorized only before it is proposed", source: "writes and revocations have one order", file: "packages/kv/src/machine/apply.ts", find: " || proposalDenial(state, user, decoded.proposal) !== undefined", replace: "", killedBy: "test/kv/access/revocation.test.ts", search },
{
id: "stream-outlives-revocation", name: "a watch delivers changes after a revocation", source: "revocation ends open streams", file: "packages/kv/src/server/connections/responseWriter.ts", find: "this.isRevoked &&", replace: "false &&", killedBy: "test/kv/access/revocation.test.ts", search },
{
id: "foreign-session", name: "a user can send commands in another user's session", source: "a session belongs to its user", file: "packages/kv/src/machine/access/permissions.ts", find: "origin.kind === \"session\"", replace: "false", killedBy: "test/kv/access/revocation.test.ts", search },
{
id: "range-end-unchecked", name: "only the start of a range is authorized", source: "a permission must cover the whole range", file: "packages/kv/src/machine/access/permissions.ts", find: "(to === \"\" || to > end)", replace: "false", killedBy: "test/kv/access/revocation.test.ts", search },
{
id: "user-delegates", name: "a user can act on behalf of another", source: "forwarding must not raise privileges", file: "packages/client/src/rpc/wire.ts", find: " || !hasFullAccess(dialer)", replace: "", killedBy: "test/kv/access/revocation.test.ts", search },
{
id: "else-branch-unchecked", name: "the else branch of a transaction is not authorized", source: "every part of a transaction is checked", file: "packages/protocol/src/commands/txn.ts", find: "...onFailure.flatMap(opRequirement),", replace: "", killedBy: "test/kv/access/matrix.test.ts", search },
];
