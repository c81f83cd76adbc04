/** Tests failover from a paused leader in virtual time, without a real cluster or real waiting. */
import { virtualCluster } from "@quorate/sim";

const durations = { ttlMs: 4_000, renewDeadlineMs: 3_000, renewIntervalMs: 800 };

await virtualCluster({ nodes: 3, seed: 1 }, async (world) => {
  const led = [];
  const lead = (name) =>
    world
      .connect(name)
      .election("example", durations)
      .lead((lease) => {
        led.push(name);
        console.log(`${world.nowMs} ms: ${name} leads under term ${lease.term}`);
        return new Promise((resolve) => lease.signal.addEventListener("abort", resolve));
      });
  void lead("a");
  void lead("b");
  await world.until(() => led.length === 1);
  world.pause(led[0], 30_000);
  console.log(`${world.nowMs} ms: ${led[0]} is paused`);
  await world.until(() => led.length === 2);
});
