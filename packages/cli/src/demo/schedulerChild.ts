/** Controls a scheduler process. `end` uses SIGKILL, because a frozen process cannot exit by itself. */
import { type ChildProcess, fork } from "node:child_process";
import { CommandFailure, exitCodes } from "../errors.ts";
import { midnight, type SchedulerConfig, type SchedulerMessage } from "./scheduler.ts";
import { within } from "./within.ts";

const stepMs = 20_000;

type Listener = (message: SchedulerMessage) => void;

export class SchedulerChild {
  readonly name: string;
  readonly #child: ChildProcess;
  readonly #listeners = new Set<Listener>();
  readonly #ended: Promise<void>;
  #errors = "";
  #isEnding = false;

  constructor(config: SchedulerConfig, onEvent: (name: string, message: SchedulerMessage) => void) {
    this.name = config.name;
    this.#child = fork(new URL("./schedulerProcess.js", import.meta.url), [JSON.stringify(config)], {
      execArgv: [],
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    });
    this.#child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      this.#errors = (this.#errors + text).slice(-4_000);
    });
    this.#child.on("message", (message) => {
      onEvent(this.name, message as SchedulerMessage);
      for (const listener of this.#listeners) listener(message as SchedulerMessage);
    });
    this.#ended = new Promise((resolve) => {
      this.#child.once("close", () => resolve());
    });
  }

  /**
   * Resolves with the next matching message. If the process exits first, rejects with an error that includes what the
   * process wrote to stderr.
   */
  async next<Message extends SchedulerMessage>(
    what: string,
    is: (message: SchedulerMessage) => message is Message,
  ): Promise<Message> {
    let listener: Listener = () => {};
    const message = new Promise<Message>((resolve, reject) => {
      listener = (candidate) => {
        if (is(candidate)) resolve(candidate);
      };
      this.#listeners.add(listener);
      void this.#ended.then(() => {
        const text = this.#isEnding ? "" : this.#errors.trim();
        reject(
          new CommandFailure(
            exitCodes.failed,
            `Scheduler ${this.name} exited before it could ${what}. ${text}`,
          ),
        );
      });
    });
    try {
      return await within(`scheduler ${this.name} to ${what}`, message, stepMs);
    } finally {
      this.#listeners.delete(listener);
    }
  }

  midnight(): void {
    this.#child.send(midnight);
  }

  freeze(): void {
    this.#child.kill("SIGSTOP");
  }

  wake(): void {
    this.#child.kill("SIGCONT");
  }

  async end(): Promise<void> {
    this.#isEnding = true;
    this.#child.kill("SIGKILL");
    await this.#ended;
  }
}

/** Creates a filter for `next` that matches a kind and, optionally, a customer. */
export function ofKind<Kind extends SchedulerMessage["kind"]>(kind: Kind, customer?: number) {
  return (message: SchedulerMessage): message is Extract<SchedulerMessage, { kind: Kind }> =>
    message.kind === kind &&
    (customer === undefined || ("customer" in message && message.customer === customer));
}
