/** The etcd services under partitions, pauses and crashes. */
import type { Message } from "@quorate/etcd/internal";
import {
  assertLinearizable,
  OperationRecorder,
  type RegisterInput,
  type RegisterOutput,
  registerModel,
} from "@quorate/sim";
import { expect } from "vitest";
import { itUnderFaults } from "../harness/simulated/recipes.ts";
import { callNode, servicesOf, VirtualCall } from "./virtual.ts";

itUnderFaults(
  "reads and writes are linearizable, and a write that fails with `no leader` has no effect",
  ({ world, random, progress }) => {
    const recorder = new OperationRecorder<RegisterInput, RegisterOutput>();
    let puts = 0;
    return {
      async client({ id, sleep }) {
        await sleep(random.below(60));
        const node = random.pick(world.nodes);
        if (servicesOf(world, node) === undefined) return;
        if (random.happens(0.6)) {
          const read = recorder.call(id, { kind: "get" });
          const response = random.happens(0.5)
            ? (await callNode(world, node, "Range", { key: "k" })).responses[0]
            : (await callNode(world, node, "Txn", { success: [{ request_range: { key: "k" } }] }))
                .responses[0]?.responses?.[0]?.response_range;
          const { value, version = 0 } = response?.kvs?.[0] ?? {};
          return response
            ? read.ok({ kind: "value", value: value && Buffer.from(value).toString(), version })
            : read.failed();
        }
        const value = String(++puts);
        const write = recorder.call(id, { kind: "put", value });
        const { responses, error } = await callNode(world, node, "Put", {
          key: "k",
          value: Buffer.from(value),
          prev_kv: true,
        });
        if (responses[0] === undefined) {
          return error?.message === "etcdserver: no leader" ? write.failed() : write.unknown();
        }
        write.ok({ kind: "done", version: (responses[0].prev_kv?.version ?? 0) + 1 });
        expect(servicesOf(world, node)?.backend.store.revision ?? Infinity).toBeGreaterThanOrEqual(
          responses[0].header?.revision as number,
        );
        progress();
      },
      check: () => assertLinearizable(registerModel({ versions: true }), recorder.operations()),
    };
  },
);

/** Every revision from 2 on writes both keys, so the header of a response determines its events. */
function checkStream(responses: readonly Message<"WatchResponse">[], starts: readonly number[]): number {
  const next: number[] = [];
  let notifications = 0;
  for (const { header, watch_id, created, canceled, events, compact_revision } of responses) {
    const id = Number(watch_id);
    const revision = header?.revision as number;
    if (created) next[id] = starts[id] || revision + 1;
    else if (canceled) {
      expect(compact_revision).toBeGreaterThan(next[id] as number);
      delete next[id];
    } else if (events) {
      const first = next[id] as number;
      const revisions = Array.from({ length: Math.max(1, revision + 1 - first) }, (_, at) => first + at);
      expect(events.map(({ kv }) => `${kv?.key}${kv?.mod_revision}`)).toEqual(
        revisions.flatMap((each) => [`a${each}`, `b${each}`]),
      );
      expect(revisions.at(-1)).toBe(revision);
      next[id] = revision + 1;
    } else {
      notifications += 1;
      for (const expected of id === -1 ? Object.values(next) : [next[id]]) {
        expect(revision + 1, "progress").toBe(expected);
      }
    }
  }
  return notifications;
}

itUnderFaults(
  "watches are complete and ordered, and progress is neither ahead of nor behind their events",
  ({ world, random, progress }) => {
    const streams: { call: VirtualCall<"Watch">; starts: number[] }[] = [];
    let revision = 2;
    return {
      async client() {
        const node = random.pick(world.nodes);
        if (streams.length === 0 || random.happens(0.04)) {
          streams.push({ call: new VirtualCall(servicesOf(world, node), "Watch"), starts: [] });
          streams.at(-6)?.call.end();
        }
        const { call, starts } = random.pick(streams.slice(-5));
        if (starts.length < 3) {
          starts.push(random.pick([0, Math.max(2, revision + 3 - random.below(20))]));
          call.request({
            create_request: {
              key: "a",
              range_end: "c",
              start_revision: starts.at(-1),
              progress_notify: true,
            },
          });
        }
        call.request({ progress_request: {} }).read(random.pick([0, 2, 200]));
        if (random.happens(0.03)) await callNode(world, node, "Compact", { revision: revision - 8 });
        const { responses } = await callNode(world, node, "Txn", {
          success: [{ request_put: { key: "a" } }, { request_put: { key: "b" } }],
        });
        revision = responses[0]?.header?.revision ?? revision;
        if (responses.length > 0 && call.responses.some(({ watch_id }) => watch_id === -1n)) progress();
      },
      check() {
        const notifications = streams.map(({ call, starts }) => checkStream(call.responses, starts));
        expect(Math.max(...notifications)).toBeGreaterThan(0);
      },
    };
  },
);
