/** A holder that is paused writes after its lock has expired. The fixed version has a fencing token. */
import Redis from "ioredis";
import Redlock from "redlock";
import { isFixed, serve } from "./serve.js";

const redis = new Redis("redis://cache", { socketTimeout: 5_000 }).on("error", () => {});
const redlock = new Redlock([redis]).on("error", () => {});

const fencedSet = `-- Sets the key if no later token exists
  if redis.call("GET", "token") ~= ARGV[1] then return redis.error_reply("stale token") end
  return redis.call("SET", KEYS[1], ARGV[2])`;

serve(() =>
  redlock.using(["lock"], Number(process.env.TTL_MS), async (signal) => {
    const token = isFixed && (await redis.incr("token"));
    const ticket = Number(await redis.get("tickets")) + 1;
    if (signal.aborted) throw signal.error;
    await (isFixed ? redis.eval(fencedSet, 1, "tickets", token, ticket) : redis.set("tickets", ticket));
    return ticket;
  }),
);
