import { serve } from "./serve.js";

const { default: PgBoss } = await import(process.env.LIBRARY);

const boss = new PgBoss(process.env.DATABASE_URL).on("error", console.error);
await boss.start();
await boss.createQueue("refresh", { policy: "stately", retryLimit: 20, expireInSeconds: 20 });
await boss.work("refresh", { batchSize: 5 }, async (jobs) => {
  for (const { data } of jobs) await fetch("https://api.example/index", { method: "POST", body: data.key });
});
serve(async (key) => {
  await boss.send("refresh", { key }, { singletonKey: key });
});
