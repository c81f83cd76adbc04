import { deferred, whenAborted } from "@quorate/base";
import type { Namespace } from "@quorate/client";

const ignored = { onError() {} };

function fail(): never {
  throw new Error("The work has failed.");
}

/** Uses every recipe, and stops all work. It leaves every kind of record, and most of them never expire. */
export async function useAndLeave(tenant: Namespace): Promise<void> {
  await tenant.kv.put("owner", "first");
  await tenant.namespace("inner/").kv.put("code", 1, { ttlMs: 3e11 });
  await tenant.lock("import").run((lease) => lease.checkpoint(500));
  await tenant.once("provision", () => "key", { retentionMs: Infinity });
  await tenant.barrier("closed").set();
  await (await tenant.doubleBarrier("start", { parties: 1 }).enter()).leave();
  await (await tenant.group("api").join()).leave();
  await Promise.allSettled([
    tenant.once("import", (lease) => lease.checkpoint(1).then(fail), { retentionMs: Infinity }),
    tenant.election("leader").lead((lease) => lease.checkpoint(1).then(fail), { maxAttempts: 1, ...ignored }),
  ]);

  const schedule = tenant.schedule(
    "billing",
    "0 0 1 1 *",
    (run) => Promise.all([run.checkpoint(1), run.lease.checkpoint(2)]).then(fail),
    ignored,
  );
  await schedule.trigger({ wait: true });
  await schedule.pause();
  await schedule.close();

  const shards = tenant.shards("rooms", { keys: ["x"] });
  const retried = deferred();
  let attempts = 0;
  const running = shards.run(async (shard) => {
    await shard.checkpoint(1);
    if (++attempts === 1) fail();
    retried.resolve();
    await whenAborted(shard.signal);
  }, ignored);
  await retried.promise;
  await Promise.all([shards.close(), running]);

  const queue = tenant.queue("mail", { deduplicationWindowMs: 3e11 });
  for (const id of ["done", "dead", "heldBack"]) {
    await queue.send(id, { deduplicationId: id, orderingKey: "a" });
  }
  await (await queue.receive()).ack();
  await (await queue.receive()).fail("It stays as a dead letter.");
  await queue.send("ready");
  await queue.send("delayed", { delayMs: 3e11 });
  await tenant.queue("empty").pause();
}
