import { setTimeout as sleep } from "node:timers/promises";
import { postgres } from "@quorate/sim";

const db = postgres();
const headers = { "content-type": "application/json" };

export const options = {
  env: { DATABASE_URL: "postgres://app@db/shop" },
  state: () => ({ payments: 0 }),
  hosts: { db },
  setup: () => db.query("CREATE TABLE seen (id int PRIMARY KEY); CREATE TABLE credits (id int, amount int)"),
  /** The payment provider, which repeats an event until it gets a 200. */
  async load({ fetch, signal, state }) {
    while (!signal.aborted) {
      const body = JSON.stringify({ id: state.payments++, amount: 5 });
      const send = () => fetch("/webhooks/payment", { method: "POST", headers, body }).catch(() => {});
      while (!(await send())?.ok) await sleep(10_000);
      await sleep(Math.random() * 2_000);
    }
  },
  eventually: {
    "each payment is credited once": async ({ payments }) =>
      (await db.query("SELECT id FROM credits GROUP BY id HAVING count(*) = 1")).rows.length === payments,
  },
};
