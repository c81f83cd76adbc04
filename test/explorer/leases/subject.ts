/** The product code under exploration. Tests substitute versions with injected bugs. */
import * as client from "@quorate/client/internal";
import * as server from "@quorate/kv";
import * as machine from "@quorate/kv/machine";

export interface Subject {
  readonly machine: Pick<
    typeof machine,
    "applyEntry" | "createStore" | "getLease" | "hashState" | "leaseSetOf" | "viewOf"
  >;
  readonly server: Pick<typeof server, "LeaseTimers" | "SessionTracker">;
  readonly client: Pick<typeof client, "HeldLease" | "allowanceMs">;
}

export const product: Subject = { machine, server, client };
