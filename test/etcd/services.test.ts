/** The behaviour that depends on time or on the leader, in virtual time. */

import { virtualCluster } from "@quorate/sim";
import { expect, it, vi } from "vitest";
import type { Services } from "../../packages/etcd/src/services/services.ts";
import { callNode, servicesOf, VirtualCall } from "./virtual.ts";

it("a lease survives a failover while it is renewed, and then expires with its keys", () =>
  virtualCluster({}, async (world) => {
    const node = world.nodes.find((name) => name !== world.leader) as string;
    const { ID, TTL } = (await callNode(world, node, "LeaseGrant", { TTL: 1 })).responses[0] ?? {};
    expect([TTL, (ID as bigint) > 0n]).toEqual([2, true]);
    await callNode(world, node, "Put", { key: "k", lease: ID });
    const watch = await callNode(world, node, "Watch", { create_request: { key: "k" } });
    const stream = new VirtualCall(servicesOf(world, node), "LeaseKeepAlive");
    world.crash(world.leader as string, { silent: true });
    for (let round = 0; round < 4; round += 1) {
      stream.request({ ID }).request({ ID: 5n });
      await world.sleep(900);
    }
    await world.sleep(1_000);
    expect(watch.responses).toHaveLength(1);
    await world.until(() => watch.responses[1]?.events?.[0]?.type === "DELETE");
    stream.request({ ID });
    await world.sleep(100);
    expect(stream.responses.map((each) => each.TTL)).toEqual([2, 0, 2, 0, 2, 0, 2, 0, 0]);
  }));

it("every node lists the leases in the order of their expiry, and then of their grants", () =>
  virtualCluster({}, async (world) => {
    const listedBy = async (node: string) =>
      (await callNode(world, node, "LeaseLeases", {})).responses[0]?.leases?.map(({ ID }) => Number(ID));
    expect(await listedBy("n1")).toEqual([]);
    for (const ID of [3n, 1n, 4n, 2n]) {
      await callNode(world, "n1", "LeaseGrant", { ID, TTL: ID === 2n ? 30 : 60 });
    }
    expect(await listedBy("n2")).toEqual([2, 3, 1, 4]);
    await callNode(world, "n1", "LeaseKeepAlive", { ID: 3n });
    for (const node of world.nodes) expect(await listedBy(node)).toEqual([2, 1, 4, 3]);
    // A new leader starts all timers at the same time.
    const survivor = world.nodes.find((name) => name !== world.leader) as string;
    world.crash(world.leader as string);
    await world.until(() => world.leader !== undefined);
    expect(await listedBy(survivor)).toEqual([2, 3, 1, 4]);
  }));

it("a node without a leader ends its watches, starts no others, and reports no lease as ended", () =>
  virtualCluster({}, async (world) => {
    await callNode(world, "n1", "LeaseGrant", { ID: 1n, TTL: 60 });
    const strict = await callNode(world, "n1", "Watch", { create_request: { key: "k" } });
    const other = await callNode(world, "n1", "Watch", { create_request: { key: "k" } });
    strict.requiresLeader = true;
    world.partition(["n1"], ["n2", "n3"]);
    for (const ID of [1n, 2n]) {
      expect(await callNode(world, "n1", "LeaseKeepAlive", { ID })).toMatchObject({
        responses: [],
        error: { code: 14 },
      });
    }
    expect(strict.error?.message).toBe("etcdserver: no leader");
    expect(other.error).toMatchObject({ code: 14, message: "etcdserver: request timed out" });
    expect(await callNode(world, "n1", "Watch", { create_request: { key: "k" } })).toMatchObject({
      responses: [],
      error: { code: 14 },
    });
    expect((await callNode(world, "n1", "Range", { key: "k", serializable: true })).responses).toHaveLength(
      1,
    );
  }));

it("streams that require a leader end within three election timeouts of its loss, and no others do", () =>
  virtualCluster({}, async (world) => {
    await callNode(world, "n1", "LeaseGrant", { ID: 1n, TTL: 60 });
    const watch = await callNode(world, "n1", "Watch", { create_request: { key: "k" } });
    const keepAlive = await callNode(world, "n1", "LeaseKeepAlive", { ID: 1n });
    const other = await callNode(world, "n1", "Watch", { create_request: { key: "k" } });
    for (const call of [watch, keepAlive]) call.requiresLeader = true;
    const services = servicesOf(world, "n1");
    for (const name of ["n2", "n3"]) world.crash(name);
    await world.until(() => services?.backend.node.status().leader === undefined);
    await world.sleep(1_000);
    const late = Object.assign(new VirtualCall(services, "Watch"), { requiresLeader: true });
    late.request({ create_request: { key: "k" } });
    await world.sleep(10);
    expect([watch, keepAlive, late, other].map(({ error }) => error?.message)).toEqual([
      ...Array(3).fill("etcdserver: no leader"),
      undefined,
    ]);
  }));

it("a watch that requires a leader can be resumed during a failover", () =>
  virtualCluster({}, async (world) => {
    const node = world.nodes.find((name) => name !== world.leader) as string;
    await callNode(world, node, "Put", { key: "k" });
    const services = servicesOf(world, node);
    world.crash(world.leader as string, { silent: true });
    await world.until(() => services?.backend.node.status().leader === undefined);
    const watch = Object.assign(new VirtualCall(services, "Watch"), { requiresLeader: true });
    watch.request({ create_request: { key: "k" } });
    await world.sleep(2_000);
    await callNode(world, node, "Put", { key: "k" });
    await world.until(() => watch.isEnded || watch.responses.length === 2);
    expect(watch.error).toBeUndefined();
  }));

it("a follower that has fallen behind ends its watches and refuses reads, but renews leases", () =>
  virtualCluster({}, async (world) => {
    const sick = world.leader === "n1" ? "n2" : "n1";
    await callNode(world, sick, "LeaseGrant", { ID: 1n, TTL: 60 });
    const watch = await callNode(world, sick, "Watch", { create_request: { key: "other" } });
    const keepAlive = await callNode(world, sick, "LeaseKeepAlive", { ID: 1n });
    for (const call of [watch, keepAlive]) call.requiresLeader = true;
    world.inject({ kind: "hangingDisk", node: sick });
    for (let count = 0; count < 300; count += 1) await world.node("n3").kv.put("k", count);
    await world.until(() => watch.isEnded);
    // The Go client resumes after this error, but gives up after "no leader".
    expect(watch.error).toMatchObject({ code: 14, message: "etcdserver: request timed out" });
    const refusal = async (connection: object) => {
      const call = Object.assign(new VirtualCall(servicesOf(world, sick), "Watch"), { connection });
      call.request({ create_request: { key: "k" } });
      await world.until(() => call.isEnded);
      return call.error?.message;
    };
    const returning = {};
    const balanced = {};
    expect(await refusal(balanced)).toBe(watch.error?.message);
    const firstMs = world.nowMs;
    let tries = 0;
    while (tries < 100 && (await refusal(returning)) !== "etcdserver: no leader") tries += 1;
    expect(Math.floor((world.nowMs - firstMs) / 5_000)).toBe(4);
    // This client has other endpoints, so it returns only with a new watch.
    expect(await refusal(balanced)).toBe(watch.error?.message);
    const startMs = world.nowMs;
    expect((await callNode(world, sick, "Range", { key: "k" })).error?.code).toBe(14);
    expect(world.nowMs - startMs).toBeLessThan(1_500);
    keepAlive.request({ ID: 1n });
    await world.until(() => keepAlive.responses.length === 2);
  }));

it("bounds the keep-alives in flight, and the timers of reads and progress requests that wait", () =>
  virtualCluster({}, async (world) => {
    const watch = await callNode(world, "n1", "Watch", { create_request: { key: "k", start_revision: 99 } });
    const services = servicesOf(world, "n1") as Services;
    world.partition(["n1"], ["n2", "n3"]);
    await world.sleep(1_000);
    const reads = vi.spyOn(services.backend, "catchUp");
    for (let streams = 0; streams < 12; streams += 1) {
      const stream = new VirtualCall(services, "LeaseKeepAlive");
      for (let count = 0; count < 256; count += 1) stream.request({ ID: 5n });
    }
    watch.request({ progress_request: {} });
    await world.sleep(500);
    const timers = vi.spyOn(services.backend.clock, "after");
    const checks = vi.spyOn(watch.queue, "add");
    await world.sleep(500);
    expect.soft(reads.mock.calls.length).toBeLessThan(2_100);
    expect.soft(timers.mock.calls.length).toBeLessThan(1_000);
    expect.soft(checks.mock.calls.length).toBeLessThan(5);
  }));

it("sends fragments and periodic progress only to the watches that ask for them", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    for (const key of ["a", "b"]) await callNode(world, "n1", "Put", { key, value: new Uint8Array(600_000) });
    const range = { key: "a", range_end: "c" };
    const watch = await callNode(world, "n1", "Watch", { create_request: { ...range, prev_kv: true } });
    watch.request({ create_request: { ...range, prev_kv: true, fragment: true, progress_notify: true } });
    await callNode(world, "n1", "DeleteRange", range);
    await callNode(world, "n1", "Put", { key: "other" });
    await world.sleep(16_000);
    const summary = (id: bigint) =>
      watch.responses
        .filter((each) => each.watch_id === id && !each.created)
        .map(
          ({ header, events, fragment }) =>
            `${header?.revision}:${events?.length ?? 0}${fragment ? "+" : ""}`,
        );
    expect(summary(0n)).toEqual(["4:2"]);
    expect(summary(1n)).toEqual(["4:1+", "4:1", "5:0", "5:0"]);
  }));

it("lists the URLs of all members, and moves the leadership", () =>
  virtualCluster({}, async (world) => {
    for (const name of world.nodes) servicesOf(world, name);
    await world.sleep(500);
    const members = (await callNode(world, "n1", "MemberList", {})).responses[0]?.members ?? [];
    expect(members.flatMap(({ clientURLs }) => clientURLs)).toEqual(
      world.nodes.map((name) => `http://${name}:2379`),
    );
    const anonymous = new VirtualCall(servicesOf(world, "n1"), "MemberList");
    anonymous.caller = { kind: "anonymous" };
    anonymous.request({});
    await world.until(() => anonymous.isEnded);
    expect(anonymous.responses).toEqual([{ members: members.map(({ clientURLs }) => ({ clientURLs })) }]);
    const leader = world.leader as string;
    const { name = "", ID: targetID } = members.find((each) => each.name !== leader) ?? {};
    expect((await callNode(world, name, "MoveLeader", { targetID })).error?.message).toBe(
      "etcdserver: not leader",
    );
    expect((await callNode(world, leader, "MoveLeader", { targetID: 1n })).error?.message).toBe(
      "etcdserver: bad leader transferee",
    );
    await callNode(world, leader, "MoveLeader", { targetID });
    expect((await callNode(world, name, "Status", {})).responses).toMatchObject([
      { leader: targetID, header: { member_id: targetID } },
    ]);
  }));

it("a watch that catches up gets many whole revisions in a response, in order, and then one at a time", () =>
  virtualCluster({}, async (world) => {
    const values = Array.from({ length: 60 }, (_, at) => new Uint8Array(at === 30 ? 5_000 : 2_000));
    const revisions: unknown[] = [];
    const put = async (value: Uint8Array) =>
      revisions.push(
        (await callNode(world, "n1", "Put", { key: "k", value })).responses[0]?.header?.revision,
      );
    for (const value of values) await put(value);
    const create_request = { key: "k", start_revision: revisions[0] as number };
    const { responses } = await callNode(world, "n1", "Watch", { create_request });
    await world.sleep(100);
    await Promise.all([put(new Uint8Array(1)), put(new Uint8Array(1))]);
    await world.sleep(100);
    const received = responses.slice(1).map(({ events = [] }) => events.map(({ kv }) => kv?.mod_revision));
    expect(received.flat()).toEqual(revisions);
    expect(received.map(({ length }) => length)).toEqual([30, 1, 29, 1, 1]);
    expect(responses.slice(1).map(({ header }) => header?.revision)).toEqual(
      received.map((all) => all.at(-1)),
    );
  }));
