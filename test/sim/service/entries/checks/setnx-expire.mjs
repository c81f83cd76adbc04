import { redis } from "@quorate/sim";

const cache = redis();

export const options = {
  // Without a timeout, a silent connection stops the correct version too.
  env: { REDIS_URL: "redis://cache:6379?socketTimeout=5000" },
  state: () => ({ sent: 0, sentDuringFaults: 0 }),
  hosts: (state) => ({ cache, "mail.internal": () => Response.json(++state.sent) }),
  endLoad: (state) => (state.sentDuringFaults = state.sent),
  eventually: {
    "digests are still sent after the faults": ({ sent, sentDuringFaults }) => sent > sentDuringFaults,
  },
};
