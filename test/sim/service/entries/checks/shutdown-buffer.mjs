import { setTimeout as sleep } from "node:timers/promises";

export const options = {
  // By design, both twins lose their buffer in a crash, or in an outage that outlasts a shutdown.
  faults: ["deploy", "lostRequest", "lostResponse"],
  state: () => ({ accepted: [], stored: new Set() }),
  hosts: ({ stored }) => ({
    async "warehouse.internal"(request) {
      for (const { id } of await request.json()) stored.add(id);
      return new Response();
    },
  }),
  async load({ fetch, signal, state }) {
    while (!signal.aborted) {
      const response = await fetch("/events", { method: "POST", body: '{"page":"/"}' }).catch(() => {});
      if (response?.status === 202) state.accepted.push((await response.json()).id);
      await sleep(Math.random() * 1_000);
    }
  },
  eventually: {
    "every accepted event is stored": ({ accepted, stored }) => accepted.every((id) => stored.has(id)),
  },
  sometimes: { "events are stored": ({ stored }) => stored.size > 3 },
};
