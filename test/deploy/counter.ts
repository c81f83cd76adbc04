/** Runs `counterClient.js` beside a deployment, and checks that no acknowledged write is lost. */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { expect, onTestFailed, onTestFinished } from "vitest";
import { until } from "../harness/real/waiting.ts";
import { root } from "../tidy/repoFiles.ts";

export interface Increment {
  readonly value?: number;
  readonly error?: string;
  readonly durationMs: number;
}

/**
 * Returns a list that grows with each call of the client. `variables` give it a secret or a token, and a CA if it
 * needs one. The client ends with the test.
 */
export function startCounter(
  host: { wrap(commandLine: readonly string[]): [string, ...string[]] },
  variables: readonly string[],
  endpoints: readonly string[],
): readonly Increment[] {
  const client = `${root}/test/deploy/counterClient.js`;
  const [command, ...args] = host.wrap([...variables, process.execPath, client, ...endpoints]);
  const child = spawn(command, args, { stdio: ["pipe", "pipe", "inherit"] });
  onTestFinished(() => void child.stdin.destroy());
  const increments: Increment[] = [];
  createInterface(child.stdout).on("line", (line) => increments.push(JSON.parse(line)));
  onTestFailed(() => console.log("The last increments:", increments.slice(-3)));
  return increments;
}

const valuesOf = (increments: readonly Increment[]): number[] =>
  increments.flatMap(({ value }) => value ?? []);

/** Waits for 100 more acknowledgements. Each has a higher value than the last, unless a write was lost. */
export async function expectWrites(increments: readonly Increment[], when: string): Promise<void> {
  const before = valuesOf(increments).length;
  await until(`writes succeed ${when}`, () => valuesOf(increments).length >= before + 100, {
    withinMs: 120_000,
  });
  const values = valuesOf(increments);
  const reused = values.filter((value, at) => value <= (values[at - 1] ?? 0));
  expect(reused, `values that show a lost write ${when}`).toEqual([]);
  expect(values.at(-1), "no increment is applied twice").toBeLessThanOrEqual(increments.length);
}

export function expectNoFailure(increments: readonly Increment[], title: string): void {
  const longestMs = increments.reduce((longest, { durationMs }) => Math.max(longest, durationMs), 0);
  console.log(`${title}: ${increments.length} increments, of which the slowest took ${longestMs} ms.`);
  expect(increments.filter(({ error }) => error !== undefined)).toEqual([]);
}
