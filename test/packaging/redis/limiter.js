/** veryfront/veryfront-code#2256: a fault between INCR and PEXPIRE blocks a user for ever. */
import Redis from "ioredis";
import { isFixed, serve } from "./serve.js";

const redis = new Redis("redis://cache", { socketTimeout: 5_000 }).on("error", () => {});

async function count(key) {
  if (isFixed) return (await redis.multi().incr(key).pexpire(key, 2_000, "NX").exec())[0][1];
  const attempts = await redis.incr(key);
  if (attempts === 1) await redis.pexpire(key, 2_000);
  return attempts;
}

serve(async (user) => ((await count(`attempts:${user}`)) > 3 ? "limited" : "welcome"));
