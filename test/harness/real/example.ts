/** Runs the programs in examples/ as child processes. */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { root } from "../../tidy/repoFiles.ts";
import { killWithParent } from "./nodeProcess.ts";
import { diagnostics, within } from "./waiting.ts";

export type Variables = Readonly<Record<string, string>>;

/** Returns a directory that is removed after the test, once the processes that were started later have ended. */
export function testDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "quorate-example-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));
  return directory;
}

/** A running example. It is killed when the test ends. */
export class Example {
  readonly child: ChildProcessWithoutNullStreams;
  readonly exited: Promise<number | null>;
  output = "";

  constructor(
    path: string,
    variables: Variables,
    args: readonly string[] = [],
    node: string = process.execPath,
  ) {
    const env = { ...process.env, ...variables };
    this.child = spawn(node, [join(root, "examples", path), ...args], { env });
    killWithParent(this.child);
    this.exited = new Promise((resolve) => this.child.once("close", resolve));
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream.on("data", (text) => {
        this.output += text;
      });
    }
    const report = (): string =>
      `--- ${variables.QUORATE_ID ?? path} (exit code ${this.child.exitCode})\n${this.output.slice(-1_500)}`;
    diagnostics.add(report);
    onTestFinished(async () => {
      diagnostics.delete(report);
      await this.stop("SIGKILL");
    });
  }

  /** Returns the exit code. */
  stop(signal: NodeJS.Signals): Promise<number | null> {
    this.child.kill(signal);
    return within("the example to exit", this.exited, 60_000);
  }
}

/** Sends a PUT if there is a body, and otherwise a GET. Rejects unless the status is 200. */
export async function call(port: number, path: string, body?: object): Promise<Record<string, unknown>> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    headers: { "content-type": "application/json" },
    signal: AbortSignal.timeout(20_000),
    ...(body === undefined ? {} : { method: "PUT", body: JSON.stringify(body) }),
  });
  if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
  return (await response.json()) as Record<string, unknown>;
}
