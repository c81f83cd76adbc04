/** Sends the same operations to a fresh etcd and a fresh three-node cluster, and compares everything they return. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { isDeepStrictEqual } from "node:util";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, vi } from "vitest";
import { startQuorate, type Target } from "../cluster.ts";
import type { Operation } from "./operations.ts";
import { Session } from "./session.ts";

/** `secure` adds a TLS port with its own flags. */
export async function startEtcd(secure?: { url: string; flags: readonly string[] }): Promise<Target> {
  const directory = mkdtempSync(`${existsSync("/dev/shm") ? "/dev/shm" : tmpdir()}/quorate-etcd-`);
  const url = `http://127.0.0.1:${await freePortBlock(1)}`;
  const flags = `--listen-client-urls ${secure ? `${url},${secure.url}` : url} --advertise-client-urls ${url} --listen-peer-urls http://127.0.0.1:0 --heartbeat-interval 10 --election-timeout 100`;
  const child = spawn("etcd", ["--data-dir", directory, ...flags.split(" "), ...(secure?.flags ?? [])], {
    stdio: "ignore",
  });
  const exited = once(child, "exit");
  const stop = async (): Promise<void> => {
    child.kill("SIGKILL");
    await exited;
    rmSync(directory, { recursive: true, force: true });
  };
  const isReady = async (): Promise<void> =>
    expect((await fetch(`${url}/v3/kv/range`, { method: "POST", body: '{"key":"AA=="}' })).ok).toBe(true);
  await vi.waitFor(isReady, { timeout: 30_000 }).catch((error) => stop().then(() => Promise.reject(error)));
  return { urls: [url], [Symbol.asyncDispose]: stop };
}

/** A step without an operation finishes the watches. */
interface Step {
  readonly operation: Operation | undefined;
  readonly etcd: unknown;
  readonly quorate: unknown;
}

const agrees = (step: Step | undefined): boolean => isDeepStrictEqual(step?.etcd, step?.quorate);

/** Stops after the first difference. */
async function runBoth(operations: readonly Operation[]): Promise<Step[]> {
  await using reference = await startEtcd();
  await using subject = await startQuorate(true);
  using left = new Session(reference.urls, "etcd");
  using right = new Session(subject.urls, "quorate");
  const steps: Step[] = [];
  for (const operation of [...operations, undefined]) {
    const [etcd, quorate] = await Promise.all(
      [left, right].map((each) => (operation ? each.run(operation) : each.finishWatches())),
    );
    steps.push({ operation, etcd, quorate });
    if (!agrees(steps.at(-1))) break;
  }
  return steps;
}

const shrinkMs = 60_000;

/** Returns etcd's transcript as JSON lines. On a difference, removes ever smaller blocks of operations and fails. */
export async function expectSameAsEtcd(operations: readonly Operation[]): Promise<string> {
  let steps = await runBoth(operations);
  const remaining = (): Operation[] => steps.flatMap(({ operation }) => operation ?? []);
  const deadlineMs = performance.now() + (agrees(steps.at(-1)) ? 0 : shrinkMs);
  for (let size = steps.length - 1; size >= 1; size >>= 1) {
    for (let at = 0; at + size < steps.length && performance.now() < deadlineMs; ) {
      const shorter = await runBoth(remaining().toSpliced(at, size));
      if (agrees(shorter.at(-1))) at += size;
      else steps = shorter;
    }
  }
  const last = remaining()
    .slice(-20)
    .map((each) => JSON.stringify(each));
  expect(steps.at(-1)?.quorate, `step ${steps.length}, after\n${last.join("\n")}\n`).toEqual(
    steps.at(-1)?.etcd,
  );
  return steps.map(({ operation, etcd }) => `${JSON.stringify({ operation, etcd })}\n`).join("");
}
