import type { AbortScope } from "./cancellation.ts";
import { InFlightList } from "./inFlightMap.ts";
import type { Cancel } from "./ports.ts";
import { Wakeup } from "./waiting.ts";

/** Tracks running tasks, so that their owner can cancel them or wait for them. */
export class TaskSet {
  readonly #hold: (() => Cancel) | undefined;
  readonly #tasks: InFlightList<{ readonly scope: AbortScope | undefined }> = new InFlightList();
  readonly #idle: Wakeup = new Wakeup();
  #release: Cancel | undefined;

  /** `hold` is called when the first task starts. It returns a function, which is called when the last task ends. */
  constructor(hold?: () => Cancel) {
    this.#hold = hold;
  }

  get size(): number {
    return this.#tasks.size;
  }

  /** Runs `body` as a task, and then disposes of `scope`. A task without a scope cannot be cancelled. */
  async run<Scope extends AbortScope | undefined, T>(
    scope: Scope,
    body: (scope: Scope) => Promise<T>,
  ): Promise<T> {
    const remove = this.#tasks.add({ scope });
    this.#release ??= this.#hold?.();
    try {
      return await body(scope);
    } finally {
      remove();
      scope?.[Symbol.dispose]();
      if (this.#tasks.size === 0) {
        this.#release?.();
        this.#release = undefined;
        this.#idle.wake();
      }
    }
  }

  /** Ends the scopes of the running tasks. Later tasks are not affected. */
  cancel(reason: string): void {
    for (const { scope } of [...this.#tasks]) scope?.end({ kind: "closed", reason });
  }

  /** Resolves when no task is running. Never rejects. */
  async settled(): Promise<void> {
    while (this.#tasks.size > 0) await this.#idle.wait();
  }
}
