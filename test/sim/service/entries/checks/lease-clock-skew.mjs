import { postgres } from "@quorate/sim";

const db = postgres();

export const options = {
  env: { DATABASE_URL: "postgres://app@db/shop" },
  hosts: { db },
  // A trigger records each takeover, and how long before it the old owner had renewed.
  setup: () =>
    db.query(`CREATE TABLE lease (owner text, expires timestamptz, renewed timestamptz);
      CREATE TABLE takeovers (age interval);
      INSERT INTO lease VALUES ('', '2000-01-01', '2000-01-01');
      CREATE FUNCTION note() RETURNS trigger AS $$ BEGIN
        IF NEW.owner <> OLD.owner THEN INSERT INTO takeovers VALUES (now() - OLD.renewed); END IF;
        NEW.renewed = now(); RETURN NEW; END $$ LANGUAGE plpgsql;
      CREATE TRIGGER note BEFORE UPDATE ON lease FOR EACH ROW EXECUTE FUNCTION note()`),
  eventually: {
    "nobody takes the lease within 5 s of its renewal for 10 s": async () =>
      (await db.query("SELECT 1 FROM takeovers WHERE age < interval '5 seconds'")).rows.length === 0,
  },
  sometimes: {
    "the lease is taken over": async () => (await db.query("SELECT 1 FROM takeovers")).rows.length > 1,
  },
};
