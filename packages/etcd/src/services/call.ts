/**
 * The interface between a protocol (gRPC or JSON) and the services. The services do not use sockets, so they can also
 * run in virtual time.
 */
import type { Caller, WorkQueue } from "@quorate/base";
import type { Guard } from "../backend.ts";
import type { Method, RequestOf, ResponseOf } from "../wire/schema.ts";

export interface Call<Name extends Method> {
  readonly caller: Caller;
  /** The same object for all calls on one connection. */
  readonly connection: object;
  /** Set by the `hasleader` metadata. If true, the call fails when the node has no leader. */
  readonly requiresLeader: boolean;
  /** Runs the work of the call. The queue pauses while the client has too many unread responses. */
  readonly queue: WorkQueue;
  readonly isEnded: boolean;
  /**
   * Returns true if a response may be sent now. If it returns false, `Handler.resume` is called when sending can
   * continue.
   */
  awaitRoom(): boolean;
  /** Sends a response. Does nothing if the call has ended. Pass its `sizeOf` as `bytes` if that is already known. */
  send(response: ResponseOf<Name>, bytes?: number): void;
  end(error?: unknown): void;
}

export interface Handler<Name extends Method> {
  /** The permissions of the caller. Absent if the call is public. */
  readonly guard?: Guard;
  /** Resolves when the handler is ready for the next request. A rejection ends the call. */
  handle(request: RequestOf<Name>): Promise<void>;
  /** Called after the client's last request. */
  finish(): void;
  resume?(): void;
  /** Called once, when the call has ended for any reason. */
  close(): void;
}
