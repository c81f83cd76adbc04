import type { ClockFault } from "./fault.ts";
import type { Injectors } from "./strikes.ts";

export const clockInjectors: Injectors<ClockFault["kind"]> = {
  clockRate({ cluster, later }, { node, rate, forMs }) {
    const host = cluster.host(node);
    const before = host.clockRate;
    host.clockRate = rate;
    host.process?.clock.setRate(rate);
    later(forMs, () => {
      host.clockRate = before;
      host.process?.clock.setRate(before);
    });
  },

  clockBump({ cluster }, { node, forMs }) {
    cluster.host(node).process?.clock.bump(forMs);
  },

  suspend({ cluster, later }, { node, forMs }) {
    const host = cluster.host(node);
    if (!host.isUp || host.isPaused) return;
    cluster.pause(host, true);
    later(forMs, () => cluster.resume(host, false));
  },
};
