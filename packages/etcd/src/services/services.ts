/** Authenticates each call and passes it to the service that implements the method. */
import { type Caller, type Cancel, InFlightList, Timer } from "@quorate/base";
import type { Backend, Guard } from "../backend.ts";
import { codes, EtcdError, etcdError } from "../errors.ts";
import { isStream, type Method, type RequestOf, type ResponseOf, type StreamMethod } from "../wire/schema.ts";
import type { Call, Handler } from "./call.ts";
import { alarm, anonymousMemberList, defragment, health, memberList, moveLeader, status } from "./cluster.ts";
import { Context, Identity, type Shared } from "./context.ts";
import { AuthenticatedHandler, UnaryHandler } from "./handlers.ts";
import { compact, deleteRange, put, range, txn } from "./kv.ts";
import { LargeReads } from "./largeReads.ts";
import { grant, keepAliveStream, leases, revoke, timeToLive } from "./lease.ts";
import { WatchStream } from "./watch.ts";

type Unary<Name extends Method> = (
  context: Context,
  request: RequestOf<Name>,
  caller: Caller,
) => Promise<ResponseOf<Name>>;

const unaryMethods: {
  readonly [Name in Exclude<Method, StreamMethod | "Authenticate" | "Check">]: Unary<Name>;
} = {
  Range: (context, request) => context.measured(() => range(context, request)),
  Put: put,
  DeleteRange: deleteRange,
  Txn: txn,
  Compact: compact,
  LeaseGrant: grant,
  LeaseRevoke: revoke,
  LeaseTimeToLive: timeToLive,
  LeaseLeases: (context) => context.measured(() => leases(context)),
  MemberList: memberList,
  Alarm: alarm,
  Status: status,
  Defragment: defragment,
  MoveLeader: moveLeader,
  // Users and roles have no revision of their own. A new etcd cluster reports 1.
  AuthStatus: async (context, _, caller) => ({
    header: context.header(),
    enabled: isAuthEnabled(context.backend, caller),
    authRevision: 1,
  }),
};

const maxUnverifiedWaits = 256;
/** As in etcd, a stream that requires a leader outlasts this many election timeouts without one. */
const leaderlessTimeouts = 3;
/**
 * etcd's Go client resumes a watch at any of its endpoints after a timeout, but gives up after "no leader". A node that
 * is not current therefore reports timeouts. A client that keeps returning for this long, which outlasts a large write
 * on a slow link, has found no current node, and must be told.
 */
const resumeWithinMs = 20_000;
/** A client that returns later than this has used another node meanwhile. */
const maxRetryDelayMs = 3_000;

export class Services {
  readonly backend: Backend;
  readonly #shared: Shared;
  readonly #calls = new InFlightList<AuthenticatedHandler>();
  readonly #stopObserving: Cancel;
  /** For each connection, when its watches were refused first and last in a row. */
  readonly #refusals = new WeakMap<object, { readonly firstMs: number; readonly lastMs: number }>();
  #unverifiedWaits = 0;
  /** Set from the loss of the leader until the next one is known. */
  readonly #leaderWait: Timer;
  /** True if that has taken too long. */
  #isLeaderless = false;
  #isClosed = false;

  constructor(backend: Backend) {
    this.backend = backend;
    this.#leaderWait = new Timer(backend.clock);
    this.#shared = {
      identity: new Identity(backend),
      largeReads: new LargeReads(backend),
      keepAlivesInFlight: 0,
    };
    this.#stopObserving = backend.node.observe((event) => {
      if (event.kind === "roleChanged") this.#leaderChanged(event.leader !== undefined);
      if (event.kind === "currentChanged" && !event.isCurrent) this.#fellBehind();
    });
  }

  /** Returns true if the call is served without authentication. */
  isPublic(method: Method, caller: Caller): boolean {
    return (
      method === "Authenticate" ||
      method === "Check" ||
      (method === "MemberList" && caller.kind === "anonymous")
    );
  }

  async open<Name extends Method>(method: Name, typed: Call<Name>): Promise<Handler<Name>> {
    const call = typed as Call<Method>;
    const { caller } = call;
    const { clock, node, store } = this.backend;
    // A client does not resume a stream that fails here, so a stream waits during an election or a restart.
    const mayWait = isStream(method) && !this.#isLeaderless;
    if (call.requiresLeader && !mayWait && node.status().leader === undefined) throw etcdError("noLeader");
    if (method === "Check") {
      return new UnaryHandler(call, (request) => health(this.backend, request as RequestOf<"Check">));
    }
    if (method === "Authenticate") {
      return new UnaryHandler(call, (request) =>
        this.#authenticate(caller, request as RequestOf<"Authenticate">),
      );
    }
    if (this.isPublic(method, caller)) return new UnaryHandler(call, () => anonymousMemberList(this.backend));
    // Before its first catch-up, a restarted node would go back in time. A new store must reach revision 1, because
    // clients treat revision 0 as "no revision".
    const isStarting = !node.hasCaughtUp || store.revision === 0;
    const wouldMissChanges = (): boolean => method === "Watch" && !node.isCurrent;
    const openedMs = clock.nowMs();
    if ((isStarting || wouldMissChanges()) && method !== "Status" && caller.kind !== "anonymous") {
      await this.#catchUp(caller).catch((error: unknown) => {
        throw wouldMissChanges() ? this.#refuseWatch(call, openedMs) : error;
      });
    }
    const guard = await this.#guardOf(caller);
    if (guard === undefined) throw refusalOf(caller);
    if (this.#isClosed) throw etcdError("stopped");
    if (wouldMissChanges()) throw this.#refuseWatch(call, openedMs);
    const handler = handlerOf(method, new Context(this.backend, this.#shared, guard, call), call);
    return new AuthenticatedHandler(method, call, guard, handler, this.#calls);
  }

  close(): void {
    this.#isClosed = true;
    this.#stopObserving();
    this.#leaderWait.stop();
    for (const { call, method } of this.#calls)
      call.end(etcdError(isStream(method) ? "stopped" : "timedOut"));
  }

  /** Anyone can send a token, and a call stays in memory while it waits, even if its connection has closed. */
  async #catchUp(caller: Caller): Promise<void> {
    if (caller.kind !== "token") return this.backend.catchUp();
    if (this.#unverifiedWaits >= maxUnverifiedWaits) throw etcdError("noLeader");
    this.#unverifiedWaits += 1;
    await this.backend.catchUp().finally(() => this.#unverifiedWaits--);
  }

  async #guardOf(caller: Caller): Promise<Guard | undefined> {
    let result = this.backend.authenticate(caller);
    if ("code" in result && (result.code === "STARTING" || caller.kind === "certificate")) {
      await this.#catchUp(caller);
      result = this.backend.authenticate(caller);
    }
    return "code" in result ? undefined : result;
  }

  /**
   * Expects the user's Quorate token as the password, and returns that same token as the etcd auth token. The auth
   * token therefore works on every node until it is revoked.
   */
  async #authenticate(
    caller: Caller,
    { name, password }: RequestOf<"Authenticate">,
  ): Promise<ResponseOf<"Authenticate">> {
    const login: Caller = { kind: "token", token: password, address: caller.address };
    const guard = await this.#guardOf(login);
    if (guard?.principal?.user === name) return { header: this.#shared.identity.header(), token: password };
    if (guard !== undefined) this.backend.recordRefusal(login, "The token belongs to another user.");
    throw etcdError(isAuthEnabled(this.backend, caller) ? "authFailed" : "authNotEnabled");
  }

  #refuseWatch({ connection }: Call<Method>, openedMs: number): EtcdError {
    const nowMs = this.backend.clock.nowMs();
    const before = this.#refusals.get(connection);
    const firstMs =
      before !== undefined && openedMs - before.lastMs < maxRetryDelayMs ? before.firstMs : nowMs;
    this.#refusals.set(connection, { firstMs, lastMs: nowMs });
    return etcdError(nowMs - firstMs < resumeWithinMs ? "timedOut" : "noLeader");
  }

  #leaderChanged(hasLeader: boolean): void {
    const { node, electionTimeoutMaxMs } = this.backend;
    if (hasLeader) {
      this.#leaderWait.clear();
      this.#isLeaderless = false;
    } else if (node.hasCaughtUp) {
      this.#leaderWait.setOnce(leaderlessTimeouts * electionTimeoutMaxMs, () => {
        this.#isLeaderless = true;
        for (const { call, method } of this.#calls) {
          if (call.requiresLeader && isStream(method)) call.end(etcdError("noLeader"));
        }
      });
    }
  }

  /** Ends the watches, which clients resume on another node. Keep-alives continue, because the leader answers them. */
  #fellBehind(): void {
    for (const { call, method } of this.#calls) if (method === "Watch") call.end(etcdError("timedOut"));
  }
}

function refusalOf(caller: Caller): EtcdError {
  if (caller.kind === "token") return etcdError("invalidToken");
  if (caller.kind !== "anonymous") return etcdError("permissionDenied");
  return caller.reason === undefined
    ? etcdError("noUser")
    : new EtcdError(codes.permissionDenied, caller.reason);
}

function isAuthEnabled(backend: Backend, caller: Caller): boolean {
  return caller.kind !== "open" || backend.store.access.users.size > 0;
}

function handlerOf(method: Method, context: Context, call: Call<Method>): Handler<Method> {
  if (method === "Watch") return new WatchStream(context, call as Call<"Watch">) as Handler<Method>;
  if (method === "LeaseKeepAlive") {
    return keepAliveStream(context, call as Call<"LeaseKeepAlive">) as Handler<Method>;
  }
  const serve = unaryMethods[method as keyof typeof unaryMethods] as Unary<Method>;
  return new UnaryHandler(call, (request) => serve(context, request, call.caller));
}
