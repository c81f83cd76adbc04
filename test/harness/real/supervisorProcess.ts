/**
 * Runs `quorate cluster --json` in its own process group, as a shell would. Nodes that outlive it are killed
 * by process id.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { commandIn, type Exit } from "./nodeProcess.ts";
import { until, within } from "./waiting.ts";

export interface SupervisorEvent {
  readonly event: string;
  readonly [field: string]: unknown;
}

export interface SupervisedNode {
  readonly id: string;
  readonly pid: number;
  readonly endpoint: string;
}

export class SupervisorProcess implements AsyncDisposable {
  readonly events: SupervisorEvent[] = [];
  readonly startedMs: number = performance.now();
  readonly #child: ChildProcess;
  readonly #exited: Promise<Exit>;
  #errors = "";
  #isOver = false;

  constructor(options: readonly string[], checkout?: string) {
    const args = [commandIn(checkout), "cluster", "--json", ...options];
    this.#child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "pipe"], detached: true });
    let rest = "";
    this.#child.stdout?.setEncoding("utf8").on("data", (text: string) => {
      const lines = (rest + text).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) this.events.push(JSON.parse(line) as SupervisorEvent);
    });
    this.#child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      this.#errors += text;
    });
    this.#exited = new Promise((resolve) => {
      this.#child.once("close", (code, signal) => {
        this.#isOver = true;
        resolve({ code, signal });
      });
    });
  }

  get errors(): string {
    return this.#errors;
  }

  /** The process ids of all nodes that the supervisor has started. */
  get nodePids(): readonly number[] {
    return this.events.flatMap((event) => {
      const several = (event.nodes as readonly SupervisedNode[] | undefined) ?? [];
      const one = event.event === "restart" ? [event.pid] : [];
      return [...several.map((node) => node.pid), ...one].filter((pid) => typeof pid === "number");
    });
  }

  ended(withinMs = 20_000): Promise<Exit> {
    return within("the supervisor to exit", this.#exited, withinMs);
  }

  /** Waits for the first event of this kind at position `from` or later. */
  event(kind: string, from = 0, withinMs?: number): Promise<SupervisorEvent> {
    return until(
      `the event "${kind}" among ${this.events.map((seen) => seen.event).join(", ")}; ${this.#errors}`,
      () => {
        const found = this.events.slice(from).find((event) => event.event === kind);
        if (found === undefined && this.#isOver) throw new Error(`The supervisor exited: ${this.#errors}`);
        return found;
      },
      withinMs === undefined ? {} : { withinMs },
    );
  }

  /** Resolves with the nodes of the `ready` event. */
  async ready(): Promise<readonly SupervisedNode[]> {
    const event = await this.event("ready");
    return event.nodes as readonly SupervisedNode[];
  }

  /** Signals only the supervisor. */
  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Signals the whole process group, as a terminal does. */
  ctrlC(): void {
    process.kill(-(this.#child.pid as number), "SIGINT");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#isOver) this.signal("SIGTERM");
    await within("the supervisor to exit", this.#exited, 10_000).catch(() => this.signal("SIGKILL"));
    for (const pid of this.nodePids) if (isQuorateNode(pid)) process.kill(pid, "SIGKILL");
  }
}

/** Returns false for a zombie, because reaping an orphan can take seconds. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch {
    return false;
  }
  return stateOf(pid) !== "Z";
}

/** Returns the state letter from /proc, or undefined if it is unavailable. */
function stateOf(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    return stat[stat.lastIndexOf(")") + 2];
  } catch {
    return undefined;
  }
}

/** Process ids are reused, so check the command line before killing a process. */
function isQuorateNode(pid: number): boolean {
  return isAlive(pid) && /quorate\S* node /.test(commandLineOf(pid));
}

export function commandLineOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ");
  } catch {
    return "";
  }
}
