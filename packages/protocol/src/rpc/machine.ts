/** Encodes the queries and results of application-defined state machines. */
import type { MachineResult } from "../commands/results.ts";
import { maxIdChars, maxValueBytes } from "../limits.ts";
import { copyOf, isBoolean, isBytes, isInteger, isText, isTuple } from "./fields.ts";
import type { Consistency, MachineQuery } from "./messages.ts";

export function machineQueryToWire({ name, version, query, data }: MachineQuery): unknown[] {
  return [name, version, query, data];
}

export function machineQueryFromWire(
  fields: readonly unknown[],
  consistency: Consistency | undefined,
): MachineQuery | undefined {
  const [, , , name, version, query, data] = fields;
  if (!isTuple(fields, 8) || !isText(name, maxIdChars) || !isInteger(version, 1)) return undefined;
  if (!isText(query, maxIdChars) || !isBytes(data, maxValueBytes) || consistency === undefined)
    return undefined;
  return { kind: "queryMachine", name, version, query, data: copyOf(data), consistency };
}

export function machineResultFromWire(fields: readonly unknown[]): MachineResult | undefined {
  const [, failed, data, reservedBytes] = fields;
  if (!isTuple(fields, 4) || !isBoolean(failed) || !isInteger(reservedBytes, 0, maxValueBytes))
    return undefined;
  if (!isBytes(data, reservedBytes)) return undefined;
  return { kind: "machineResult", failed, data: copyOf(data), reservedBytes };
}
