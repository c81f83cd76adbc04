/**
 * The handlers that each call gets. They are classes, because V8 learns that an object literal outlives a collection
 * under load, and then allocates it in the old generation. There it would keep its whole call in memory.
 */
import type { Cancel, InFlightList } from "@quorate/base";
import type { Guard } from "../backend.ts";
import { codes, EtcdError, etcdError } from "../errors.ts";
import type { Method, RequestOf } from "../wire/schema.ts";
import type { Call, Handler } from "./call.ts";

/** Answers one request, and ends the call. */
export class UnaryHandler<Name extends Method> implements Handler<Name> {
  readonly #call: Call<Method>;
  readonly #serve: (request: RequestOf<Name>) => Promise<object>;

  constructor(call: Call<Method>, serve: (request: RequestOf<Name>) => Promise<object>) {
    this.#call = call;
    this.#serve = serve;
  }

  async handle(request: RequestOf<Name>): Promise<void> {
    this.#call.send(await this.#serve(request));
    this.#call.end();
  }

  finish(): void {
    this.#call.end(new EtcdError(codes.internal, "grpc: the request is missing"));
  }

  close(): void {}
}

/** Stays in `list` while the call is open, and ends the call if the caller's access is revoked. */
export class AuthenticatedHandler implements Handler<Method> {
  readonly method: Method;
  readonly call: Call<Method>;
  readonly guard: Guard;
  readonly #inner: Handler<Method>;
  readonly #stopListening: Cancel;
  readonly #unlist: Cancel;

  constructor(
    method: Method,
    call: Call<Method>,
    guard: Guard,
    inner: Handler<Method>,
    list: InFlightList<AuthenticatedHandler>,
  ) {
    this.method = method;
    this.call = call;
    this.guard = guard;
    this.#inner = inner;
    // The client's retry is checked against the new permissions.
    this.#stopListening = guard.onRevoked(() => call.end(etcdError("timedOut")));
    this.#unlist = list.add(this);
  }

  handle(request: RequestOf<Method>): Promise<void> {
    return this.#inner.handle(request);
  }

  finish(): void {
    this.#inner.finish();
  }

  resume(): void {
    this.#inner.resume?.();
  }

  close(): void {
    this.#unlist();
    this.#stopListening();
    this.#inner.close();
  }
}
