import { join } from "node:path";
import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { root } from "../tidy/repoFiles.ts";

const { scheduleBilling } = await import(join(root, "examples/billing/nightly.js"));
const customers = Array.from({ length: 100 }, (_, at) => at + 1);

it("the billing example charges each customer once if an operator retries its failed run on the next day", () =>
  virtualCluster({ nodes: 3 }, async (world) => {
    const charges = new Map<string, string>();
    let requests = 0;
    const provider = {
      async charge(request: { customer: number; day: string; idempotencyKey: string }) {
        charges.set(request.idempotencyKey, `${request.day} ${request.customer}`);
        // The provider has taken the money, so only the idempotency key keeps this customer from paying twice.
        if (++requests === 61) throw new Error("The provider answered 503.");
      },
    };
    const deploy = (name: string, time: string) => {
      const cluster = world.connect(name);
      world.setWallClock(name, Date.parse(time));
      scheduleBilling(cluster, { customers, provider, onError() {} });
      return cluster;
    };
    const billing = world.connect("operator").schedule("billing");

    const first = deploy("monday", "2030-06-03T22:59:55Z");
    await world.sleep(30_000);
    const [failed] = await billing.history();
    expect(failed).toMatchObject({ id: "billing@2030-06-03T23:00:00.000Z", status: "failed" });
    await first.close();

    deploy("tuesday", "2030-06-04T09:00:00Z");
    expect(await billing.retry(failed!.id, { wait: true })).toMatchObject({ status: "completed" });
    expect([...charges.values()]).toEqual(customers.map((customer) => `2030-06-03 ${customer}`));
    expect(requests).toBe(101);
    expect(await billing.info()).toMatchObject({ consecutiveFailures: 0 });
  }));
