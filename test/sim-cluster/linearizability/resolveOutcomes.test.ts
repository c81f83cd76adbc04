import {
  checkLinearizability,
  type Operation,
  OperationRecorder,
  type RegisterInput,
  type RegisterOutput,
  registerModel,
} from "@quorate/sim";
import { resolveOutcomes } from "@quorate/sim-cluster/linearizability";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { KnownEffect } from "../../../packages/sim-cluster/src/linearizability/operation.ts";
import { hasFixedSeeds } from "../../harness/settings.ts";
import { somePermutationIsLegal } from "./bruteForce.ts";
import { mutatedHistories, validRuns } from "./randomHistories.ts";
import { appendList, keyValue, plainRegister, sessionCounter, versionedRegister } from "./subjects.ts";

const few = { maxLength: 8, overlap: 6, leastGap: 0, incomplete: 25 };
const many = { maxLength: 80, overlap: 4, leastGap: 1, incomplete: 15 };
const subjects = [plainRegister, versionedRegister, appendList, sessionCounter, keyValue] as const;

const register = registerModel();
const get: RegisterInput = { kind: "get" };
const put = (value: number): RegisterInput => ({ kind: "put", value });
const value = (of: number | undefined): RegisterOutput => ({ kind: "value", value: of });
const done: RegisterOutput = { kind: "done" };

describe("unknown outcomes resolved from the log", () => {
  it.each(subjects.map((subject) => ({ name: subject.model.name, subject })))(
    "hide no violation of a $name, even if the log is wrong",
    ({ subject }) => {
      type Input = Parameters<typeof subject.respond>[1];
      type Output = ReturnType<typeof subject.respond>;
      const model = subject.model as Parameters<typeof somePermutationIsLegal<unknown, Input, Output>>[0];
      const outputs = subject.outputs as fc.Arbitrary<Output>;
      const histories = mutatedHistories(subject as never, few) as fc.Arbitrary<Operation<Input, Output>[]>;
      const claims = fc.array(fc.option(fc.tuple(outputs, fc.nat(8)), { nil: undefined }), { maxLength: 8 });
      let illegal = 0;
      fc.assert(
        fc.property(histories, claims, (history, claimed) => {
          const settled = resolveOutcomes(history, ({ calledAt }, at): KnownEffect<Output> | undefined => {
            const claim = claimed[at];
            return claim === undefined ? undefined : { output: claim[0], at: calledAt + claim[1] };
          });
          expect(settled.some(({ end }) => end.kind === "unknown")).toBe(false);
          if (somePermutationIsLegal(model, history)) return;
          illegal += 1;
          expect(checkLinearizability(model, settled).kind).toBe("illegal");
        }),
        { numRuns: 600 },
      );
      if (!hasFixedSeeds) return;
      expect(illegal).toBeGreaterThan(20);
    },
  );

  it.each(subjects.map((subject) => ({ name: subject.model.name, subject })))(
    "keep the history of a correct $name linearizable",
    ({ subject }) => {
      fc.assert(
        fc.property(validRuns(subject as never, many), (run) => {
          const history = run.map(({ operation }) => operation);
          const settled = resolveOutcomes(history, (_operation, at) => run[at]?.effect);
          expect(checkLinearizability(subject.model as never, settled).kind).toBe("linearizable");
        }),
        { numRuns: 50 },
      );
    },
  );

  it("expose a read that missed an unacknowledged write", () => {
    const recorder = new OperationRecorder<RegisterInput, RegisterOutput>();
    const lost = recorder.call("a", put(1));
    lost.unknown();
    lost.tookEffect(done);
    recorder.call("b", get).ok(value(undefined));
    expect(checkLinearizability(register, recorder.operations()).kind).toBe("linearizable");
    expect(checkLinearizability(register, recorder.settled()).kind).toBe("illegal");
  });

  it("make hundreds of unknown writes tractable and expose a stale read among them", () => {
    const verdictOf = (isStale: boolean): readonly [unresolved: string, settled: string, steps: number] => {
      const recorder = new OperationRecorder<RegisterInput, RegisterOutput>();
      for (let at = 1; at <= 300; at += 1) {
        const write = recorder.call("writer", put(at));
        write.unknown();
        // Only every second write is in the log.
        if (at % 2 === 0) write.tookEffect(done);
        const seen = at - (at % 2);
        recorder.call("reader", get).ok(value((isStale && at === 290 ? seen - 2 : seen) || undefined));
      }
      const unresolved = checkLinearizability(register, recorder.operations(), { maxSteps: 200_000 });
      const settled = checkLinearizability(register, recorder.settled(), { maxSteps: 200_000 });
      return [unresolved.kind, settled.kind, settled.effort.steps];
    };
    const [, correct, steps] = verdictOf(false);
    expect(correct).toBe("linearizable");
    expect(steps).toBeLessThan(2_000);
    const [unresolved, stale] = verdictOf(true);
    expect(unresolved).toBe("unknown");
    expect(stale).toBe("illegal");
  });

  it("leave known outcomes unchanged", () => {
    const recorder = new OperationRecorder<RegisterInput, RegisterOutput>();
    const completed = recorder.call("a", put(1));
    completed.tookEffect(value(7));
    completed.ok(done);
    const failed = recorder.call("a", put(2));
    failed.tookEffect(done);
    failed.failed();
    expect(recorder.settled()).toEqual(recorder.operations());
  });
});
