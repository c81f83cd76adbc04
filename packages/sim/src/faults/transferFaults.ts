/** Sends bursts of transfer requests, as a faulty operations tool might. */
import type { TransferFault } from "./fault.ts";
import type { Injectors } from "./strikes.ts";

export const transferInjectors: Injectors<TransferFault["kind"]> = {
  transfer({ cluster, later }, { target, times, forMs }) {
    for (let time = 0; time < times; time += 1) {
      later((forMs * time) / times, () => {
        const leader = cluster.leader();
        if (leader !== undefined) cluster.transfer(leader, target === "" ? undefined : target);
      });
    }
  },
};
