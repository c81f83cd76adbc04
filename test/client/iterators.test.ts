import { getEventListeners } from "node:events";
import type { Cluster } from "@quorate/client";
import { virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";

type Open = (cluster: Cluster, options: { readonly signal: AbortSignal }) => AsyncIterable<unknown>;

describe.each<[string, Open]>([
  ["lease.watch", (cluster, options) => cluster.lease.watch("l", options)],
  ["lease.watch in a namespace", (cluster, options) => cluster.namespace("n/").lease.watch("l", options)],
  ["election.watch", (cluster, options) => cluster.election("e").watch(options)],
  ["group.watch", (cluster, options) => cluster.group("g").watch(options)],
])("%s", (_name, open) => {
  it.each(["return()", "its signal"])(
    "ends a pending next() on %s, and removes its listener",
    async (cause) => {
      await virtualCluster({ nodes: 1 }, async (world) => {
        const controller = new AbortController();
        const { signal } = controller;
        const items = open(world.connect("app"), { signal })[Symbol.asyncIterator]();
        expect((await items.next()).done).toBe(false);
        const pending = items.next();
        await world.sleep(100);
        const ended = cause === "return()" ? items.return?.() : controller.abort();
        const results = Promise.all([pending, ended]).then(([result]) => result);
        expect(await Promise.race([results, world.sleep(1_000)])).toMatchObject({ done: true });
        expect(getEventListeners(signal, "abort")).toEqual([]);
      });
    },
  );

  it("yields nothing if its signal has already aborted", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const items = open(world.connect("app"), { signal: AbortSignal.abort() })[Symbol.asyncIterator]();
      expect((await items.next()).done).toBe(true);
    }));
});
