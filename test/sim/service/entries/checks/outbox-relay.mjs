import { postgres } from "@quorate/sim";

const db = postgres();

export const options = {
  env: { DATABASE_URL: "postgres://app@db/shop" },
  state: () => ({ events: new Set() }),
  hosts: ({ events }) => ({
    db,
    async "broker.internal"(request) {
      events.add((await request.json()).eventId);
      return new Response();
    },
  }),
  setup: () =>
    db.query(`CREATE TABLE outbox (id int, sent bool DEFAULT false, claimed_until timestamptz DEFAULT '2000-01-01');
      INSERT INTO outbox SELECT generate_series(1, 4)`),
  eventually: {
    "each row is published under one event id": async ({ events }) =>
      events.size === 4 && (await db.query("SELECT 1 FROM outbox WHERE NOT sent")).rows.length === 0,
  },
};
