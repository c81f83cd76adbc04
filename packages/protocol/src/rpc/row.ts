/** A row of the request table defines one request. */

import { type Field, type Shape, struct, type Table } from "@quorate/base/pure";
import type { AccessRule } from "../requirements.ts";
import type { ResponseBody } from "./responses.ts";

/** `write` covers all commands, `renewal` covers session keep-alives, and `admin` covers cluster administration. */
export type RequestKind = "write" | "read" | "renewal" | "admin";

/** `current` is the client's home node too, but only while it is current. Requests that wait for changes need that. */
export type Target = "leader" | "home" | "current";

/**
 * A client sends a request again after a lost response, unless its effect is `once`. If the effect is `none`, so is the
 * outcome of every error.
 */
export type Effect = "none" | "idempotent" | "once";

type Answer = ResponseBody["kind"] | undefined;

interface RequestHeader<Value, Response extends Answer> {
  /** The class in the metrics. They omit long polls and streams, whose duration does not reflect performance. */
  readonly class: RequestKind | "longPoll" | "stream";
  readonly target: Target;
  readonly effect: Effect;
  /** The kind of the response if the request succeeds, or undefined if it gets none. */
  readonly response: Response;
  /** Who may send the request. */
  readonly access: AccessRule<NoInfer<Value>>;
}

/** A row of the request table. */
export interface RequestSpec<Value, Response extends Answer> extends RequestHeader<Value, Response> {
  readonly codec: Field<Value>;
}

/** Defines a row from a table of `fields`, or from a `codec` if a rule relates several fields. */
export function request<Of extends Table, Response extends Answer>(
  row: RequestHeader<Shape<NoInfer<Of>>, Response> & { readonly fields: Of },
): RequestSpec<Shape<Of>, Response>;
export function request<Value, Response extends Answer>(
  row: RequestSpec<Value, Response>,
): RequestSpec<Value, Response>;
export function request(row: RequestHeader<never, Answer> & { fields?: Table; codec?: unknown }): object {
  // All rows have one shape, because each request reads its row several times.
  const { target, effect, response, access, codec = struct(row.fields as Table) } = row;
  return { class: row.class, target, effect, response, access, codec };
}
