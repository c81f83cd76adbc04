import { setTimeout as sleep } from "node:timers/promises";
import { postgres } from "@quorate/sim";

// Transactions never overlap in PGlite.
const db = postgres(process.env.POSTGRES_URL);
const topUp = { method: "POST", headers: { "content-type": "application/json" }, body: '{"amount":5}' };

export const options = {
  env: { DATABASE_URL: "postgres://app@db/shop" },
  hosts: { db },
  setup: () =>
    db.query(`CREATE TABLE wallets (id int, balance int); INSERT INTO wallets VALUES (1, 0);
      CREATE TABLE entries (amount int)`),
  async load({ fetch, signal }) {
    while (!signal.aborted) {
      fetch("/top-ups", topUp).catch(() => {});
      await sleep(Math.random() * 2_000);
    }
  },
  eventually: {
    "the balance is the sum of the entries": async () =>
      (
        await db.query(
          "SELECT balance = (SELECT coalesce(sum(amount), 0) FROM entries) AS holds FROM wallets",
        )
      ).rows[0].holds,
  },
  sometimes: {
    "the wallet is topped up": async () => (await db.query("SELECT 1 FROM entries")).rows.length > 3,
  },
};
