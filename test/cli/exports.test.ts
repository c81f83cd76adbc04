import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { expect, it } from "vitest";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { root } from "../tidy/repoFiles.ts";

/** A module whose exports have inferred types. `results` infers what every method of an object returns. */
const application = `
import { connect, defineMachine, type JoinOptions, join } from "quorate";
type Result<T> = T extends (...args: never[]) => infer R ? Awaited<R> : T;
declare function results<T>(value: T): { [K in keyof T]: Result<T[K]> };
declare function item<T>(values: AsyncIterable<T> | readonly T[] | undefined): T;
declare const options: Required<JoinOptions>;
export const nested = [options.etcd, options.autopilot, options.snapshots] as const;
export const client = connect({ endpoints: [] });
export const cluster = await join({ id: "a" });
export const machine = defineMachine({ name: "m", initial: () => [0], apply: (list, by: number) => list.push(by) });
export const replicated = cluster.machine(machine);
export const all = { ...results(cluster) };
export const run = cluster.schedule("s", "@daily", () => {});
export const committed = await cluster.kv.txn({
  if: [],
  then: [{ put: "a", value: 1 }, { get: "a" }, { delete: "b" }],
  else: [{ list: { key: "a" } }, { if: [] }],
});
export const operations = [...committed.results];
export const event = item(cluster.kv.watch({ key: "a" }, { progress: true }));
export const events = [event.kind === "put" && event, event.kind === "delete" && event];
export const message = await all.queue.receive();
export const details = [
  ${[
    ..."node kv lease members sessions users roles group barrier doubleBarrier election".split(" "),
    ..."lock readWriteLock semaphore shards queue schedule status metrics health snapshot".split(" "),
  ].map((name) => `{ ...results(all.${name}) }`)},
  { ...results(await all.lock.acquire()) },
  { ...results(message) },
  { ...item(await cluster.lease.history("a")) },
  { ...item(await run.history()) },
  { ...(await run.info()) },
  { ...(await cluster.members.list()) },
  { ...(await cluster.kv.get("a")) },
  { ...all.metrics.leases, ...all.metrics.sessions, ...all.metrics.requests },
] as const;
`;

it("lets an application emit declarations for the values that the API returns", () => {
  const project = temporaryDirectory();
  mkdirSync(`${project}/node_modules`);
  symlinkSync(`${root}/packages/quorate`, `${project}/node_modules/quorate`);
  writeFileSync(`${project}/app.mts`, application);
  const flags = "--declaration --emitDeclarationOnly --strict --skipLibCheck --module nodenext --types node";
  const args = [
    ...flags.split(" "),
    "--lib",
    "es2023,esnext.disposable",
    "--typeRoots",
    `${root}/test/node_modules/@types,${root}/node_modules/@types`,
    "app.mts",
  ];
  const { stdout } = spawnSync(`${root}/node_modules/.bin/tsc`, args, { cwd: project, encoding: "utf8" });
  expect(stdout).toBe("");
  const imported = readFileSync(`${project}/app.d.mts`, "utf8").match(/import\("[^"]*"\)/g);
  expect(new Set(imported)).toEqual(new Set(['import("quorate")']));
}, 60_000);
