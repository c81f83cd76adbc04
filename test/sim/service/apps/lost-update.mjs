// Replicas add members to a team that is stored as one document.
// Kind of bug: https://github.com/apache/openwhisk/issues/1815
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

export const invariant = "every confirmed member is in the team";
export const createState = () => ({ isOpen: true, confirmed: [] });
export const progress = ({ confirmed }) => confirmed.length;
export async function eventually(state, { kv }) {
  const confirmed = [...state.confirmed];
  const team = (await kv.get("team"))?.value ?? [];
  return confirmed.every((id) => team.includes(id));
}

async function invite(state, add) {
  while (state.isOpen) {
    await sleep(Math.random() * 6_000);
    const id = randomUUID();
    await add(id).then(
      () => state.confirmed.push(id),
      () => {},
    );
  }
}

export const buggy = ({ kv }, state) =>
  invite(state, async (id) => kv.put("team", [...((await kv.get("team"))?.value ?? []), id]));

export const correct = ({ kv }, state) =>
  invite(state, (id) => kv.update("team", (team = []) => [...team, id]));
