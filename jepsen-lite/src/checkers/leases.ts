/** The checkers for locks and elections: mutual exclusion, rising fencing tokens and fenced writes. */

import type { CheckResult, History, Step } from "../history.ts";
import {
  type FencedInput,
  type FencedOutput,
  type FencedState,
  fencedResourceModel,
} from "../models/fencedResource.ts";
import { checkLinearizable, type Specification } from "./linearizable.ts";
import {
  eventsOf,
  groupBy,
  illegalStep,
  isOk,
  killTimesOf,
  type Operation,
  observationsOf,
  operationsOf,
  resultOf,
  seconds,
  step,
  type Violation,
} from "./operations.ts";

export const leaseTtlMs = 2_000;

/** A period in which a client was entitled to act as the holder of a lease. */
export interface Hold {
  readonly workload: string;
  readonly client: string;
  readonly token: number;
  /** The shard, if the workload has several leases. */
  readonly key: string | undefined;
  readonly start: number;
  readonly end: number;
}

type Grant = Operation<{ readonly token: number }>;
type StoreWrite = Operation<{ readonly token: number; readonly revision: number }>;

/**
 * Returns all holds, sorted by start time. A hold lasts until the last deadline that `lease.check()` reported, unless
 * the lease's signal aborted or the client was killed earlier. A paused client holds its lease until that deadline.
 */
export function holdsOf(history: History): Hold[] {
  const idOf = (event: {
    workload: string;
    worker: number;
    value: { token: number; key?: string };
  }): string => `${event.workload} ${event.worker} ${event.value.token} ${event.value.key}`;
  const ends = groupBy(observationsOf<{ token: number }>(history, "lease-ended"), idOf);
  const checks = observationsOf<{ token: number; key?: string; from: number; until: number }>(
    history,
    "lease-valid",
  );
  const killTimeOf = killTimesOf(history);
  return [...groupBy(checks, idOf)]
    .map(([id, group]) => {
      const { workload, client, value } = group[0]!;
      const deadline = Math.max(...group.map((check) => check.value.until));
      const end = Math.min(deadline, killTimeOf(client), ends.get(id)?.[0]?.time ?? Infinity);
      return { workload, client, token: value.token, key: value.key, start: value.from, end };
    })
    .sort((a, b) => a.start - b.start);
}

const externalResource: Specification<Grant["value"], FencedState, FencedInput, FencedOutput> = {
  model: fencedResourceModel(),
  describe: ({ highest }) => `the highest accepted token is ${highest}`,
  translate: ({ type, value: { token } }) => ({
    object: "the external resource",
    input: { kind: "write", token, value: token },
    output: type === "info" ? undefined : { kind: type === "ok" ? "accepted" : "rejected" },
    text: `write with token ${token}`,
  }),
};

export function checkLeases(history: History): CheckResult[] {
  const grants = operationsOf<Grant["value"]>(history, "acquire").filter(isOk);
  grants.sort((a, b) => a.value.token - b.value.token);
  const writes = operationsOf<StoreWrite["value"]>(history, "write");
  const accepted = writes.filter(isOk);
  const rejected = writes.filter(({ error }) => error?.includes("STALE_TERM"));
  return [
    checkMutualExclusion(history),
    resultOf("rising tokens", fallingTokens(grants), `${grants.length} grants have rising tokens.`),
    resultOf(
      "store fencing",
      staleWrites(grants, accepted),
      `The store accepted ${accepted.length} current writes and rejected ${rejected.length} stale ones.`,
    ),
    {
      ...checkLinearizable(externalResource, operationsOf(history, "write-external")),
      checker: "external fencing",
    },
  ];
}

export const semaphoreCapacity = 2;

export function checkSemaphore(history: History): CheckResult[] {
  const grants = operationsOf<Grant["value"]>(history, "acquire").filter(isOk);
  grants.sort((a, b) => a.value.token - b.value.token);
  const accepted = operationsOf<StoreWrite["value"]>(history, "write").filter(isOk);
  return [
    checkMutualExclusion(history, semaphoreCapacity),
    resultOf("rising tokens", fallingTokens(grants), `${grants.length} grants have rising tokens.`),
    resultOf(
      "store fencing",
      excessWrites(grants, accepted),
      `${accepted.length} accepted writes fit the capacity.`,
    ),
  ];
}

/**
 * Finds grants that exceed the semaphore's capacity. A token is the revision of its grant. An accepted write therefore
 * proves that its permit was held from that revision until the revision of the write.
 */
function* excessWrites(grants: readonly Grant[], writes: readonly StoreWrite[]): Iterable<Violation> {
  for (const grant of grants) {
    const { token } = grant.value;
    const spanning = writes.filter(({ value }) => value.token < token && value.revision > token);
    const older = [...new Map(spanning.map((write) => [write.value.token, write])).values()];
    if (older.length < semaphoreCapacity) continue;
    yield {
      message: `The store accepted writes with ${older.length} older tokens after it had granted token ${token}.`,
      steps: [
        step(grant, "Takes a permit."),
        ...older.map((write) => illegalStep(write, "Accepted afterwards.")),
      ],
    };
  }
}

/** Checks that at most `capacity` holds overlap. */
export function checkMutualExclusion(
  history: History,
  capacity = 1,
  ttlMs: number = leaseTtlMs,
): CheckResult {
  const holds = holdsOf(history);
  const clockFaults = eventsOf(history, "fault").filter((fault) => fault.exceedsClockBound);
  const violations: Violation[] = [];
  let active: Hold[] = [];
  let exempt = 0;
  for (const second of holds) {
    active = active.filter((first) => first.end > second.start);
    const rivals = active.filter(({ key }) => key === second.key);
    for (const first of rivals.slice(capacity - 1)) {
      // A fast clock can shorten only a lease whose last TTL overlaps the fault.
      if (clockFaults.some(({ time, endTime }) => time <= second.start && endTime >= second.start - ttlMs)) {
        exempt += 1;
        continue;
      }
      const overlap = seconds(Math.min(first.end, second.end) - second.start);
      violations.push({
        message:
          capacity > 1
            ? `${rivals.length + 1} clients held a lease of capacity ${capacity}.`
            : `${first.client} and ${second.client} both held the lease for ${overlap}.`,
        steps: [...rivals.map((hold) => holdStep(hold, false)), holdStep(second, true)],
      });
    }
    active.push(second);
  }
  const exemption = exempt > 0 ? `, except ${exempt} while a clock exceeded the drift bound` : "";
  const rule = capacity > 1 ? `exceed the capacity of ${capacity}` : "overlap";
  return resultOf("mutual exclusion", violations, `${holds.length} holds do not ${rule}${exemption}.`);
}

function holdStep({ client, start, end, token }: Hold, illegal: boolean): Step {
  const note = illegal
    ? "Starts before the previous lease ends."
    : "The lease is valid for this whole period.";
  return { actor: client, start, end, text: `hold the lease with token ${token}`, note, illegal };
}

/** `grants` is sorted by token. */
function* fallingTokens(grants: readonly Grant[]): Iterable<Violation> {
  let latest: Grant | undefined;
  for (const [index, grant] of grants.entries()) {
    const { token } = grant.value;
    const previous = grants[index - 1];
    if (previous?.value.token === token) {
      const steps = [step(previous, "The first grant."), illegalStep(grant, "Has the same token.")];
      yield { message: `Token ${token} was granted twice.`, steps };
    }
    if (latest !== undefined && latest.start > grant.end) {
      const steps = [step(grant, "The earlier grant."), illegalStep(latest, "Has a lower token.")];
      yield { message: `Token ${latest.value.token} was granted after token ${token}.`, steps };
    }
    if (latest === undefined || grant.start > latest.start) latest = grant;
  }
}

/** A token is the revision of its grant, so an accepted write must have a revision below the next token. */
function* staleWrites(grants: readonly Grant[], writes: readonly StoreWrite[]): Iterable<Violation> {
  for (const write of writes) {
    const { token, revision } = write.value;
    const next = grants.find((grant) => grant.value.token > token);
    if (next === undefined || (revision < next.value.token && write.start <= next.end)) continue;
    yield {
      message: `The store accepted a write with token ${token} after it had granted token ${next.value.token}.`,
      steps: [step(next, `Makes token ${token} stale.`), illegalStep(write, "Accepted with a stale token.")],
    };
  }
}
