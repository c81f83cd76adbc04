/** Runs code blocks with the packages of one checkout, beside a cluster of that checkout. */
import { execFile } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { freePortBlock } from "quorate/internal/freePorts";
import { missingRequirement } from "../harness/real/requirements.ts";
import { SupervisorProcess } from "../harness/real/supervisorProcess.ts";
import type { CodeBlock } from "./codeBlocks.ts";
import { fileOf } from "./compile.ts";

const run = promisify(execFile);

/** Returns the reason to skip a block. */
export function missingProgramOf({ text }: CodeBlock): string | undefined {
  return text.includes("redis()") ? missingRequirement(["redis-server"], false) : undefined;
}

export class BlockRunner implements AsyncDisposable {
  readonly #checkout: string;
  readonly #folder: string;
  readonly #basePort: number;
  readonly #supervisor: SupervisorProcess;

  private constructor(checkout: string, folder: string, basePort: number) {
    this.#checkout = checkout;
    this.#folder = folder;
    this.#basePort = basePort;
    this.#supervisor = new SupervisorProcess(["--base-port", String(basePort), "--ephemeral"], checkout);
  }

  /** `folder` is inside the checkout, and has the compiled `ts` blocks. The `file` blocks are added to it. */
  static async start(checkout: string, folder: string, blocks: readonly CodeBlock[]): Promise<BlockRunner> {
    for (const { file, text } of blocks) if (file !== undefined) await writeFile(join(folder, file), text);
    const runner = new BlockRunner(checkout, folder, await freePortBlock(3));
    await runner.#supervisor.ready();
    return runner;
  }

  /** Resolves with the standard output. Rejects unless the exit code is 0. */
  async run(block: CodeBlock): Promise<string> {
    return block.language === "sh" ? this.#runScript(block) : this.#runProgram(block);
  }

  async #runScript({ text }: CodeBlock): Promise<string> {
    const endpoints = [0, 1, 2].map((i) => `ws://127.0.0.1:${this.#basePort + i}`).join(",");
    const PATH = `${this.#checkout}/node_modules/.bin:${process.env.PATH}`;
    const env = { ...process.env, PATH, QUORATE_ENDPOINTS: endpoints };
    const args = ["-euo", "pipefail", "-c", await this.#onOwnPorts(text)];
    return (await run("bash", args, { cwd: this.#checkout, env, timeout: 60_000 })).stdout;
  }

  async #runProgram(block: CodeBlock): Promise<string> {
    const path = join(this.#folder, fileOf(block));
    const text = block.language === "js" ? block.text : await readFile(`${path}.js`, "utf8");
    const program = `${path}.${block.language === "js" ? "mjs" : "js"}`;
    await writeFile(program, await this.#onOwnPorts(text));
    const limit = { timeout: 120_000, killSignal: "SIGKILL" } as const;
    const running = run(process.execPath, ["--enable-source-maps", program], limit);
    if (block.endsBy === "SIGTERM") running.child.stdout?.once("data", () => running.child.kill("SIGTERM"));
    return (await running).stdout;
  }

  /** Replaces the ports 7101 to 7103 with those of the cluster. A program listens on the next five itself. */
  async #onOwnPorts(text: string): Promise<string> {
    const free = await freePortBlock(5);
    const portOf = (last: number): number => (last <= 3 ? this.#basePort + last - 1 : free + last - 4);
    return text.replace(/127\.0\.0\.1:710([1-8])/g, (_, last) => `127.0.0.1:${portOf(Number(last))}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#supervisor[Symbol.asyncDispose]();
  }
}
