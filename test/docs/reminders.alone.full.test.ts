import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";
import { call, Example, testDirectory } from "../harness/real/example.ts";
import { until } from "../harness/real/waiting.ts";

const ids = ["a", "b", "c"];
const patient = { withinMs: 90_000 };

/** Three replicas of the example. Every process that was ever started stays in `started`, with its output. */
async function service() {
  const base = await freePortBlock(6);
  const directory = testDirectory();
  const endpoints = ids.map((_, at) => `ws://127.0.0.1:${base + at}`);
  const port = (at: number): number => base + 3 + at;
  const started: Example[] = [];
  const replicas: Example[] = [];
  async function start(at: number): Promise<void> {
    replicas[at] = new Example("reminders/service.js", {
      QUORATE_ID: `${ids[at]}`,
      QUORATE_PEERS: ids.map((id, index) => `${id}=${endpoints[index]}`).join(),
      QUORATE_DATA_DIR: join(directory, "{id}"),
      PORT: `${port(at)}`,
    });
    started.push(replicas[at]);
    await until(`replica ${ids[at]} is ready`, () => call(port(at), "/ready"), patient);
  }
  const startAll = () => Promise.all(ids.map((_, at) => start(at)));
  const put = (at: number, path: string, body: object) =>
    until(`PUT ${path} succeeds`, () => call(port(at), `/users/${path}`, body), patient);
  const remove = async (at: number, path: string) =>
    (await fetch(`http://127.0.0.1:${port(at)}/users/${path}`, { method: "DELETE" })).json();
  /** Like a mail provider, drops a reminder whose id it has seen. */
  function sent(): string[] {
    const lines = started.flatMap(({ output }) => output.match(/^{"id".*}$/gm) ?? []);
    const byId = new Map(lines.map((line) => JSON.parse(line)).map((each) => [each.id, each]));
    return [...byId.values()].map(({ user, text, at }) => `${user} ${text} ${at}`).sort();
  }
  await startAll();
  return { endpoints, port, started, replicas, start, startAll, put, remove, sent };
}

const inSeconds = (seconds: number): Date => new Date((Math.ceil(Date.now() / 1_000) + seconds) * 1_000);
const daily = (at: Date): string => `${at.getUTCSeconds()} ${at.getUTCMinutes()} ${at.getUTCHours()} * * *`;

it("loses no reminder and sends none for an old time, through a kill, edits and a restart of all", {
  timeout: 300_000,
}, async () => {
  const { endpoints, port, started, replicas, start, startAll, put, remove, sent } = await service();
  await using client = connect({ endpoints, requestTimeoutMs: 30_000 });
  const expected: string[] = [];
  const set = async (replica: number, user: string, text: string, at: Date): Promise<string[]> => {
    await put(replica, `${user}/schedule`, { cron: daily(at), text: `daily-${text}` });
    await put(replica, `${user}/reminders/1`, { at, text: `single-${text}` });
    return ["daily", "single"].map((kind) => `${user} ${kind}-${text} ${at.toISOString()}`);
  };
  const allSent = () =>
    until("all reminders are sent", () => expected.every((one) => sent().includes(one)), patient);

  // The runner is killed. Users then edit and delete what it would have sent, and it starts again.
  const first = inSeconds(20);
  for (const user of ["ada", "bob"]) expected.push(...(await set(0, user, "kept", first)));
  for (const user of ["cy", "di", "ed"]) await set(0, user, "old", first);
  const { runner } = (await client.schedule("schedules/cy").info()) ?? {};
  const victim = replicas.findIndex(({ child }) => runner?.endsWith(`${child.pid}`));
  expect(victim).not.toBe(-1);
  await replicas[victim]?.stop("SIGKILL");
  const one = (victim + 1) % 3;
  const other = (victim + 2) % 3;
  expected.push(...(await set(one, "cy", "moved", new Date(first.getTime() + 2_000))));
  for (const user of ["di", "ed"]) {
    expect(await remove(other, `${user}/schedule`)).toEqual({ deleted: true });
    expect(await remove(other, `${user}/reminders/1`)).toEqual({ deleted: true });
  }
  expected.push(...(await set(one, "ed", "again", new Date(first.getTime() + 1_000))));
  expect(await call(port(other), "/users/cy/reminders/1")).toMatchObject({ text: "single-moved" });
  await expect(call(port(one), "/users/ada/schedule", { cron: "often" })).rejects.toThrow(/^400.*cron/);
  await expect(call(port(one), "/users/ada/reminders/1", { at: "soon" })).rejects.toThrow(/^400/);
  expect(Date.now(), "the edits precede the old time").toBeLessThan(first.getTime());
  await start(victim);
  await allSent();

  // Both the old and the new time pass while all replicas are down.
  for (const signal of ["SIGTERM", "SIGKILL"] as const) {
    const due = inSeconds(5);
    await set(0, "ada", "old", due);
    expected.push(...(await set(1, "ada", signal, new Date(due.getTime() + 1_000))));
    const codes = await Promise.all(replicas.map((replica) => replica.stop(signal)));
    expect(codes).toEqual(ids.map(() => (signal === "SIGTERM" ? 0 : null)));
    await sleep(due.getTime() + 1_500 - Date.now());
    await startAll();
    await allSent();
  }

  expect(sent()).toEqual(expected.sort());
  expect(await client.schedule("schedules/di").info()).toBeUndefined();
  for (const user of ["ada", "bob", "cy", "ed"]) {
    const info = () => client.schedule(`schedules/${user}`).info();
    await expect.poll(info, { timeout: 30_000 }).toMatchObject({ standbys: 2, consecutiveFailures: 0 });
  }
  expect(started.map(({ output }) => output).join()).not.toContain("QUORATE_SCHEDULE_CHANGED");
});
