/** A row of the command table defines one command. */

import { type Field, integer, listOf, type Shape, struct, type Table } from "@quorate/base/pure";
import { maxBatchedItems } from "../limits.ts";
import type { AccessRule } from "../requirements.ts";

interface CommandHeader<Value> {
  /** Identifies the command in the log. Never change or reuse an opcode. */
  readonly opcode: number;
  /** The first cluster version that runs the command. See `latestClusterVersion`. */
  readonly since: number;
  /** Who may submit the command. No client may submit an `internal` command. */
  readonly access: "internal" | AccessRule<NoInfer<Value>>;
}

/** A row of the command table. */
export interface CommandSpec<Value> extends CommandHeader<Value> {
  readonly codec: Field<Value>;
}

/** Defines a row from a table of `fields`, or from a `codec` if a rule relates several fields. */
export function command<Of extends Table>(
  row: CommandHeader<Shape<NoInfer<Of>>> & { readonly fields: Of },
): CommandSpec<Shape<Of>>;
export function command<Value>(row: CommandSpec<Value>): CommandSpec<Value>;
export function command(row: object): object {
  return "fields" in row ? { ...row, codec: struct(row.fields as Table) } : row;
}

/** The sessions or leases of an internal command. */
export function batchOf<Item>(item: Field<Item>): Field<readonly Item[]> {
  return listOf(item, maxBatchedItems);
}

/**
 * The Raft term in which the leader proposed the command. The command has no effect if its log entry has a different
 * term.
 */
export const proposalTerm = integer(1);
