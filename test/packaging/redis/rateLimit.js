/** Version 3.0.1 of rate-limit-redis loads its script once, so it fails for good after a restart of Redis. */
import Redis from "ioredis";
import { isFixed, serve } from "./serve.js";

const { default: RedisStore } = await import(isFixed ? "rate-limit-redis-fixed" : "rate-limit-redis-old");
const redis = new Redis("redis://cache", { socketTimeout: 5_000 }).on("error", () => {});
const store = new RedisStore({ sendCommand: (...words) => redis.call(...words) });
await store.init({ windowMs: 2_000 });
// The old version cannot recover from an outage during its start either, so the service then starts again.
await store.loadedScriptSha1;

serve(async (user) => ((await store.increment(user)).totalHits > 3 ? "limited" : "welcome"));
