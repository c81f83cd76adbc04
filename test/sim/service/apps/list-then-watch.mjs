// Each replica keeps a routing table: it lists the routes, and then watches them. Replicas also add routes.
// Kind of bug: https://github.com/abronan/libkv/issues/15
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

export const invariant = "every replica learns every route";
export const createState = () => ({ isOpen: true, added: [], tables: new Map() });
export const eventually = ({ added, tables }) =>
  [...tables.values()].every((table) => added.every((key) => table.has(key)));
export const progress = ({ added }) => added.length;

async function route({ kv }, state, name, watchOptions) {
  const table = new Set();
  state.tables.set(name, table);
  const follow = async () => {
    const page = await kv.list({ prefix: "routes/" });
    for (const { key } of page.entries) table.add(key);
    for await (const { key } of kv.watch({ prefix: "routes/" }, watchOptions(page))) table.add(key);
  };
  const add = async () => {
    while (state.isOpen) {
      await sleep(Math.random() * 3_000);
      const key = `routes/${randomUUID()}`;
      await kv.put(key, name).then(
        () => state.added.push(key),
        () => {},
      );
    }
  };
  await Promise.all([follow(), add()]);
}

export const buggy = (cluster, state, name) => route(cluster, state, name, () => ({}));
export const correct = (cluster, state, name) =>
  route(cluster, state, name, ({ revision }) => ({ from: revision + 1 }));
