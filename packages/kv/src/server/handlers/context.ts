import type { QuorateError, Steps, WorkQueue } from "@quorate/base";
import type { RequestBody, ResponseBody, WatchMessage } from "@quorate/protocol";
import type { Guard } from "../access/guard.ts";
import type { WriteCost } from "../costs/weights.ts";
import type { ReadyQuery } from "./machines.ts";

export type Respond = (body: ResponseBody) => void;

/** How one request is scheduled and answered. */
export interface RequestContext {
  /** The caller's guard, which has already authorized the request. */
  readonly guard: Guard;
  /** The newest cluster version that the client supports. */
  readonly supportedVersion: number;
  readonly timeoutMs: number;
  /** The queue for keep-alives. Its tasks run even if the client has disconnected or is not reading responses. */
  readonly urgent: WorkQueue;
  readonly respond: Respond;
  /** Responds with the result of `read` when the time and memory budgets allow. `read` may run any number of times. */
  readonly read: (read: () => ResponseBody | Steps<ResponseBody>) => void;
  /** Like `read`, for the query of a machine. It may share a step with other queries of the connection. */
  readonly query: (query: ReadyQuery) => void;
  /**
   * Checks a permission again after this node has applied every acknowledged change of users and roles. Calls `done`
   * once, with no error if `lacks` then returns undefined.
   */
  readonly confirm: (
    action: string,
    lacks: () => string | undefined,
    done: (error?: QuorateError) => void,
  ) => void;
  /**
   * Calls `propose` at most once. Even if the write fails, `propose` must call `release` once, to free its part of the
   * write window, and pass its response to `done`.
   */
  readonly write: (cost: () => WriteCost, propose: (done: Respond, release: () => void) => void) => void;
}

/** A request with a single response. Watches are streams, which the connection handles itself. */
export type UnaryRequest = Exclude<RequestBody, WatchMessage>;
