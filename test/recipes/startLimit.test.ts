/** The cluster renews the holder's session, but keeps refusing a call that comes between the grant and the work. */
import { QuorateError } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import type { AssembledNode } from "@quorate/node/internal";
import { peekCommandKind } from "@quorate/protocol";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it, onTestFinished, vi } from "vitest";
import { RequestHandler } from "../../packages/kv/src/server/handlers/dispatch.ts";
import { resigning } from "../harness/simulated/leases.ts";

/** Refuses a call of the first client while the lease is held. The client retries it until the call times out. */
function refuseWhileSickHolds(world: VirtualWorld, lease: string, call: string): void {
  const { leases } = (world.node("n1") as AssembledNode).host.store;
  const { handle } = RequestHandler.prototype;
  const spy = vi.spyOn(RequestHandler.prototype, "handle");
  onTestFinished(() => spy.mockRestore());
  let sickGuard: unknown;
  spy.mockImplementation(function (this: RequestHandler, body, context) {
    sickGuard ??= context.guard;
    const kind = body.kind === "execute" ? peekCommandKind(body.proposal) : body.kind;
    if (kind !== call || context.guard !== sickGuard || !leases.get(lease)?.grants.length) {
      return handle.call(this, body, context);
    }
    context.respond(this.failed(new QuorateError("OVERLOADED", "Not now.", { retryable: true })));
    return undefined;
  });
}

type Start = (cluster: Cluster, work: () => undefined, onError: (error: unknown) => void) => unknown;

const lead: Start = (cluster, work, onError) => cluster.election("job").lead(resigning(work), { onError });
/** Without the record of a dead process, `once()` makes no call between the grant and the work. */
const once: Start = async (cluster, work, onError) => {
  await cluster.kv.put("quorate/once/job", { state: "started" });
  await cluster.once("job", work, { retentionMs: Infinity }).catch(onError);
};
const schedule: Start = (cluster, work, onError) => cluster.schedule("job", "* * * * * *", work, { onError });

it.for<[string, string, string, Start]>([
  ["a leader", "get", "job", lead],
  ["a leader", "put", "job", lead],
  ["once()", "put", "quorate/once/job", once],
  ["a schedule", "transaction", "quorate/schedule/job", schedule],
])("%s whose %s hangs reports that, and lets a standby work", async ([, call, lease, start]) => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    refuseWhileSickHolds(world, lease, call);
    const workers: string[] = [];
    const errors: unknown[] = [];
    for (const name of ["sick", "standby"]) {
      start(
        world.connect(name),
        () => void workers.push(name),
        (error) => errors.push(error),
      );
      await world.sleep(5_000);
    }
    expect([workers, errors]).toEqual([[], []]);
    await world.sleep(13_000);
    expect(workers[0]).toBe("standby");
    expect(errors).toMatchObject([{ code: "TIMED_OUT", message: expect.stringContaining("cannot start") }]);
  });
});
