/** Live progress: one line for each fault, and a status line that is redrawn on a terminal. */
import type { HistoryEvent } from "../history.ts";

const phases = {
  main: "Running operations",
  recovery: "Waiting for recovery",
  final: "Running final reads",
  end: "Checking the history",
};
const clearLine = "\r\u001b[K";

export class Progress {
  /** The names of the active nemeses. */
  readonly faults: Set<string> = new Set();
  readonly #output: NodeJS.WriteStream;
  readonly #counts = { invoke: 0, ok: 0, fail: 0, info: 0 };
  readonly #start = performance.now();
  readonly #timer: NodeJS.Timeout;
  #leader = "no leader";

  constructor(output: NodeJS.WriteStream) {
    this.#output = output;
    this.#timer = setInterval(() => this.#showStatus(), output.isTTY ? 250 : 10_000);
  }

  show(event: HistoryEvent): void {
    if (event.kind === "operation") this.#counts[event.type] += 1;
    if (event.kind === "leader") {
      this.#leader = event.leader === null ? "no leader" : `leader ${event.leader} (term ${event.term})`;
    }
    const line = describe(event);
    if (line !== undefined) {
      this.#output.write(`${this.#output.isTTY ? clearLine : ""}${this.#timed(line)}\n`);
    }
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #showStatus(): void {
    const { ok, fail, info } = this.#counts;
    const faults = [...this.faults].join(" + ") || "no fault";
    const line = this.#timed(`${ok} ok, ${fail} failed, ${info} unknown | ${this.#leader} | ${faults}`);
    const { isTTY, columns } = this.#output;
    this.#output.write(isTTY ? clearLine + line.slice(0, (columns || 80) - 1) : `${line}\n`);
  }

  #timed(line: string): string {
    return `${((performance.now() - this.#start) / 1_000).toFixed(1).padStart(6)} s  ${line}`;
  }
}

function describe(event: HistoryEvent): string | undefined {
  switch (event.kind) {
    case "run":
      return `Starting ${event.nodes.length} ${event.database} nodes: ${event.command}`;
    case "phase":
      return phases[event.phase];
    case "fault":
      return `${event.nemesis} [${event.targets.join(", ")}]: ${event.effect ?? "no effect observed"}`;
    case "exit":
      return event.expected
        ? undefined
        : `${event.name} exited unexpectedly with ${event.code ?? event.signal}`;
    case "error":
      return `Error: ${event.message}`;
    default:
      return undefined;
  }
}
