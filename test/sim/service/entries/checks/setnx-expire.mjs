import RedisMock from "ioredis-mock";

const url = "redis://cache:6379";
const redis = new RedisMock(url);

export const options = {
  env: { REDIS_URL: url },
  modules: ({ remote }) => ({ ioredis: remote(RedisMock, { name: "redis" }) }),
  state: () => ({ sent: 0, sentDuringFaults: 0 }),
  hosts: (state) => ({ "mail.internal": () => Response.json(++state.sent) }),
  setup: () => redis.flushall(),
  endLoad: (state) => (state.sentDuringFaults = state.sent),
  eventually: {
    "digests are still sent after the faults": ({ sent, sentDuringFaults }) => sent > sentDuringFaults,
  },
};
