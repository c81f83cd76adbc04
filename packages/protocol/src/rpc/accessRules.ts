import { prefixRange } from "../bytes.ts";
import { queueRange } from "../commands/queue.ts";
import { keyPrefixesOf, recipeKey } from "../recipeKeys.ts";
import { type AccessRule, mayRead, mayWrite } from "../requirements.ts";
import type { RequestBody } from "./requests.ts";

type RequestRules = {
  readonly [Kind in RequestBody["kind"]]: AccessRule<RequestBody & { kind: Kind }>;
};

/** Who may send each request. */
export const requestRules: RequestRules = {
  // Each command of the request is checked against its own rule in the command table.
  execute: "user",
  get: ({ key }) => [mayRead(key)],
  keyTime: ({ key }) => [mayRead(key)],
  queryMachine: ({ name }) => [mayRead(name)],
  awaitMachine: ({ name }) => [mayRead(name)],
  list: ({ range }) => [mayRead(range)],
  usage: ({ prefix }) => keyPrefixesOf(prefix).map((each) => mayRead(prefixRange(each))),
  watch: ({ range }) => [mayRead(range)],
  // `watchCredit` and `unwatch` can refer only to requests of the same connection.
  watchCredit: "user",
  unwatch: "user",

  getLease: ({ name }) => [mayRead(name)],
  leaseHistory: ({ name }) => [mayRead(name)],
  awaitLease: ({ name }) => [mayRead(name)],
  listCandidates: ({ name }) => [mayRead(name)],
  awaitLeases: ({ prefix }) => [mayRead(prefixRange(prefix))],
  listLeases: ({ range }) => [mayRead(range)],

  getQueue: ({ name }) => [mayRead(queueRange(name))],
  peekMessages: ({ name }) => [mayRead(queueRange(name))],
  listQueues: ({ prefix }) => [mayRead(prefixRange(recipeKey("queue", prefix)))],
  // A waiter delays the waiters behind it, so reading is not enough.
  awaitMessages: ({ name, session }) => [mayWrite(queueRange(name)), { kind: "own", session }],

  keepAlive: ({ session }) => [{ kind: "renew", session }],
  renew: ({ session }) => [{ kind: "renew", session }],
  renewAll: ({ sessions }) => sessions.map((session) => ({ kind: "renew", session })),
  awaitSession: ({ session }) => [{ kind: "own", session }],
  sessionTime: ({ session }) => [{ kind: "own", session }],
  listSessions: "monitor",
  sessionExpiries: "monitor",

  // To route its requests, every client must know the members and the leader.
  status: "user",
  listMembers: "user",
  listAlarms: "user",
  listAccess: "admin",
  transfer: "admin",
  upgrade: "admin",
  changeMembers: "admin",
  joinCluster: "peer",
  takeSnapshot: "backup",
  snapshotPart: "backup",
};
