import type { Cancel, Clock } from "@quorate/raft";

export interface TurnOptions<Answer> {
  readonly clock: Clock;
  readonly candidates: readonly string[];
  /** Number of candidates to try in parallel at the start. Default: 1. */
  readonly together?: number;
  /** How long to wait for an endpoint before also trying the next one. */
  readonly staggerMs: number;
  /** Overall time limit. Requests in flight are not cancelled, so a later round can reuse them. */
  readonly limitMs: number;
  /** Must not reject. */
  readonly ask: (endpoint: string) => Promise<Answer>;
  readonly isGood: (answer: Answer) => boolean;
  /** Returns the endpoint that a response redirects to. That endpoint is tried next. */
  readonly hintOf?: (answer: Answer) => string | undefined;
}

/**
 * Sends hedged requests and returns the first acceptable response, or undefined if none arrives in time.
 *
 * The next endpoint is tried only if an earlier one fails or is slow. This avoids both waiting for a dead
 * node and contacting every node.
 */
export function askInTurn<Answer>(options: TurnOptions<Answer>): Promise<Answer | undefined> {
  const { clock, ask, isGood, staggerMs, limitMs, together = 1 } = options;
  const waiting = [...options.candidates];
  const asked = new Set<string>();
  let underWay = 0;
  let isOver = false;
  let cancelStagger: Cancel | undefined;

  return new Promise((resolve) => {
    const cancelLimit = clock.after(limitMs, () => finish(undefined));

    function finish(answer: Answer | undefined): void {
      isOver = true;
      cancelLimit();
      cancelStagger?.();
      resolve(answer);
    }

    function next(): void {
      cancelStagger?.();
      cancelStagger = undefined;
      const endpoint = waiting.shift();
      if (endpoint !== undefined) start(endpoint);
      else if (underWay === 0) finish(undefined);
    }

    function start(endpoint: string): void {
      if (asked.has(endpoint)) {
        next();
        return;
      }
      asked.add(endpoint);
      underWay += 1;
      void ask(endpoint).then((answer) => answered(answer));
      if (waiting.length > 0) {
        cancelStagger?.();
        cancelStagger = clock.after(staggerMs, next);
      }
    }

    function answered(answer: Answer): void {
      underWay -= 1;
      if (isOver) return;
      if (isGood(answer)) {
        finish(answer);
        return;
      }
      const hint = options.hintOf?.(answer);
      if (hint !== undefined && !asked.has(hint)) waiting.unshift(hint);
      next();
    }

    next();
    for (let more = together - 1; more > 0 && waiting.length > 0; more -= 1) next();
  });
}
