/** Passes the leases of `quorate lock` and `quorate schedule run` to the `quorate` commands that CMD starts. */
import type { Lease } from "@quorate/client";
import { UsageError } from "../errors.ts";

export interface InheritedLease extends Pick<Lease, "name" | "term" | "clusterId"> {
  /** The endpoints through which the lease was acquired. */
  readonly endpoints: readonly string[];
}

/** CMD may use any release of the library, which refuses an unknown name whose start resembles `QUORATE_`. */
const variable = "INHERITED_QUORATE_LEASES";

/** Returns the leases under which this process runs, innermost first. */
export function inheritedLeases(): readonly InheritedLease[] {
  try {
    return [...JSON.parse(process.env[variable] || "[]")];
  } catch {
    throw new UsageError(`${variable} is not as quorate lock has set it. Unset the variable.`);
  }
}

/** Returns the variable for a command that runs under `lease`. */
export function passOn(
  { name, term, clusterId }: Lease,
  endpoints: readonly string[],
): Record<string, string> {
  const outer = inheritedLeases().filter((each) => each.name !== name || each.clusterId !== clusterId);
  return { [variable]: JSON.stringify([{ name, term, clusterId, endpoints }, ...outer]) };
}
