// Replicas accept sign-ups and send welcome mails through a queue. The buggy worker acknowledges first.
// Kind of bug: https://github.com/RichardKnop/machinery/pull/45
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { remote } from "./remote.mjs";

export const invariant = "every accepted sign-up gets a mail";
export const createState = () => ({ isOpen: true, accepted: [], mailed: new Set() });
export const eventually = ({ accepted, mailed }) => accepted.every((id) => mailed.has(id));
export const progress = ({ mailed }) => mailed.size;

async function serve(cluster, state, handler) {
  const queue = cluster.queue("welcome", { maxAttempts: 20 });
  queue.process(handler, { onError() {} });
  while (state.isOpen) {
    const id = randomUUID();
    await queue.send({ id }).then(
      () => state.accepted.push(id),
      () => {},
    );
    await sleep(Math.random() * 3_000);
  }
}

async function mail(state, { id }) {
  await sleep(50); // Renders the template.
  await remote(() => state.mailed.add(id));
}

export const buggy = (cluster, state) =>
  serve(cluster, state, async (message) => {
    await message.ack();
    await mail(state, message.body);
  });

export const correct = (cluster, state) => serve(cluster, state, (message) => mail(state, message.body));
