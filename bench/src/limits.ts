/**
 * Drives each request kind at its limits against the leader of a new three-node cluster: `pnpm bench limits [LOAD...]`.
 *
 * Reports elections and the longest event-loop stall of any node, setup included. The "own" column shows the stall
 * without the time that the node waited for a CPU. A separate client measures keep-alives and small writes. Exits with
 * 1 after an election or a failed load. On a busy machine, raise ELECTION_TIMEOUT_MS (default 150) and look at "own".
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { RequestBody } from "@quorate/protocol";
import { freePortBlock } from "quorate/internal/freePorts";
import { loads } from "./limitLoads.ts";
import { execute, RawClient } from "./rawClient.ts";

interface NodeState {
  readonly kind: string;
  readonly role: string;
  readonly term: number;
  readonly pauseMs: number;
  readonly ownPauseMs: number;
  readonly rss: number;
}

/** A load that takes longer is cut off. */
const loadMs = 5_000;
const electionTimeoutMinMs = Number(process.env.ELECTION_TIMEOUT_MS ?? 150);

/** Runs in its own process, so that it does not delay the measuring client. */
async function applyLoad(name: string, endpoint: string): Promise<void> {
  process.on("disconnect", () => process.exit(0));
  const outcomes = new Map<string, number>();
  const count = (outcome: string): void => void outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
  const dial = async (reads?: boolean): Promise<RawClient> => {
    const client = await RawClient.dial(endpoint, reads);
    client.onOutcome = count;
    return client;
  };
  const http = (path: string): Promise<void> =>
    fetch(endpoint.replace("ws", "http") + path)
      .then((response) => response.arrayBuffer().then(() => `HTTP ${response.status}`))
      .then(count, () => count("disconnected"));
  const load = await loads[name]?.({ client: await dial(), dial, http });
  if (load === undefined) {
    throw new Error(`Unknown load "${name}". Choose from ${Object.keys(loads).join(", ")}.`);
  }
  outcomes.clear();
  await Promise.race([load(), sleep(loadMs)]);
  process.send?.([...outcomes].map(([outcome, times]) => `${times} ${outcome}`).join(", "));
}

/** Returns the longest time between two successful responses until `signal` aborts. */
async function longestGap(client: RawClient, request: RequestBody, signal: AbortSignal): Promise<number> {
  let longestMs = 0;
  let sinceMs = performance.now();
  const aborted = once(signal, "abort").then(() => []);
  while (!signal.aborted) {
    const [body] = await Promise.race([client.request([request]), aborted]);
    longestMs = Math.max(longestMs, performance.now() - sinceMs);
    await sleep(20);
    if (body !== undefined && body.kind !== "failed") sinceMs = performance.now();
  }
  return longestMs;
}

async function measure(name: string, directory: string, children: ChildProcess[]): Promise<void> {
  const peers: Record<string, string> = {};
  for (const id of ["a", "b", "c"]) peers[id] = `ws://127.0.0.1:${await freePortBlock(1)}`;
  const states: NodeState[] = [];
  let leader = "";
  for (const [id, listen] of Object.entries(peers)) {
    const options = {
      listen,
      peers,
      electionTimeoutMs: { min: electionTimeoutMinMs, max: 2 * electionTimeoutMinMs },
      // The loads name past revisions by number.
      smallRevisions: true,
    };
    const node = fork(new URL("./children/snapshotNode.js", import.meta.url), [
      id,
      join(directory, id),
      JSON.stringify(options),
    ]);
    children.push(node);
    node.on("message", (state: NodeState) => {
      if (state.kind === "state") states.push(state);
      if (state.role === "leader") leader = listen;
    });
  }
  for (let waitedMs = 0; leader === ""; waitedMs += 100) {
    if (waitedMs > 30_000) throw new Error("No leader was elected within 30 s.");
    await sleep(100);
  }
  await sleep(300);
  const client = await RawClient.dial(leader);
  await client.request([execute({ kind: "setLimits", limits: { quotaBytes: 2 ** 29 } })]);
  const session = await client.openSession();
  const most = (field: "term" | "pauseMs" | "ownPauseMs" | "rss"): number =>
    Math.max(...states.map((state) => state[field]));
  const term = most("term");
  const rss = most("rss");
  states.length = 0;
  const done = new AbortController();
  const gaps = Promise.all([
    longestGap(client, { kind: "keepAlive", session }, done.signal),
    longestGap(client, execute({ kind: "delete", key: "probe", condition: { kind: "none" } }), done.signal),
  ]);
  const generator = fork(new URL(import.meta.url), ["--apply", name, leader]);
  children.push(generator);
  const [outcomes] = await Promise.race([once(generator, "message"), once(generator, "exit")]);
  const hasFailed = children.some(hasExited);
  // Keep measuring while the node cleans up the closed connections.
  generator.kill("SIGKILL");
  await sleep(700);
  done.abort();
  const elections = most("term") - term;
  const figures = [
    elections,
    most("pauseMs"),
    most("ownPauseMs"),
    ...(await gaps),
    (most("rss") - rss) / 2 ** 20,
  ];
  printRow(
    name,
    figures.map((figure) => figure.toFixed(0)),
    hasFailed ? "FAILED" : String(outcomes),
  );
  if (hasFailed || elections !== 0) process.exitCode = 1;
}

function hasExited(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null;
}

function printRow(name: string, cells: readonly string[], outcomes: string): void {
  console.log(`${name.padEnd(15)}${cells.map((cell) => cell.padStart(10)).join("")}  ${outcomes}`);
}

const names = process.argv.slice(2);
if (names[0] === "--apply") await applyLoad(names[1] ?? "", names[2] ?? "");
else {
  printRow("load", ["elections", "stall ms", "own ms", "renew ms", "write ms", "RSS +MiB"], "responses");
  for (const name of names.length > 0 ? names : Object.keys(loads)) {
    const directory = mkdtempSync(join(tmpdir(), "quorate-bench-"));
    const children: ChildProcess[] = [];
    try {
      await measure(name, directory, children);
    } finally {
      for (const child of children) child.kill("SIGKILL");
      await Promise.all(children.map((child) => hasExited(child) || once(child, "exit")));
      rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
    }
  }
}
