import type { QueueMessage } from "@quorate/client";
import { expect } from "vitest";
import { itUnderFaults } from "../harness/simulated/recipes.ts";

const options = { visibilityTimeoutMs: 500, maxAttempts: 3 };

itUnderFaults(
  "a message has one receiver at a time, and is acknowledged once or becomes a dead letter",
  ({ world, random, observer, progress }) => {
    const queue = observer.queue<number>("q", options);
    const latest = new Map<number, QueueMessage<number>>();
    const sent = new Set<number>();
    const acked = new Set<number>();
    /** The deliveries whose ack succeeded or has an unknown outcome. */
    const acks = new Set<QueueMessage<number>>();
    let isSending = true;

    function received(message: QueueMessage<number>): void {
      const previous = latest.get(message.body);
      expect(acked).not.toContain(message.body);
      expect(previous?.remainingMs() ?? 0).toBe(0);
      expect(message.id).toBe(previous?.id ?? message.id);
      expect(message.term).toBeGreaterThan(previous?.term ?? 0);
      expect(message.attempt).toBeGreaterThanOrEqual(previous?.attempt ?? 1);
      expect(message.attempt).toBeLessThanOrEqual(options.maxAttempts);
      latest.set(message.body, message);
    }

    return {
      async client({ cluster, signal, sleep }) {
        const own = cluster.queue<number>("q", options);
        if (isSending && random.happens(0.6)) {
          // Concurrent and repeated sends use the same body, which tests deduplication.
          const body = sent.size;
          await own.send(body, { deduplicationId: String(body), delayMs: random.pick([0, 0, 200]) });
          sent.add(body);
        }
        const message = await own.receive({ signal, timeoutMs: random.pick([8, 1_000, 3_000]) });
        received(message);
        if (random.happens(0.2)) await message.extend(random.pick([100, 1_000]));
        await sleep(random.below(1_000));
        if (random.happens(0.2)) return message.nack({ delayMs: random.pick([0, 200]) });
        acks.add(message);
        await message.ack().catch((error) => {
          if (error.outcome === "none") acks.delete(message);
          throw error;
        });
        expect(latest.get(message.body)?.term).toBe(message.term);
        acked.add(message.body);
        progress();
      },
      async settle() {
        isSending = false;
        for (let left = 1; left > 0; await world.sleep(300)) {
          const { ready, delayed, inFlight } = await queue.stats();
          left = ready + delayed + inFlight;
        }
      },
      async check() {
        // A send that was still in flight can have added a message after the queue was drained.
        const stored: number[] = [];
        for (const state of ["inFlight", "delayed", "heldBack", "ready", "dead"] as const) {
          stored.push(...(await queue.peek(state)).map(({ body }) => body));
        }
        const accounted = new Set([...stored, ...[...acks].map(({ body }) => body)]);
        expect([...sent].filter((body) => !accounted.has(body))).toEqual([]);
        expect(stored.filter((body) => acked.has(body))).toEqual([]);
      },
    };
  },
);
