import { QuorateError } from "@quorate/base";
import { expect, it } from "vitest";
import { newSearch } from "../../../../packages/raft/src/node/standing/joining.ts";
import { transition } from "../../../../packages/raft/src/node/standing/transition.ts";
import { facts, survey } from "./examples.ts";

it("a node whose secret is refused says so, and stops only if it has a deadline", () => {
  const error = new QuorateError("UNAUTHENTICATED", "The secret is wrong.");
  const refused = (hasDeadline: boolean) =>
    transition(
      { kind: "joining", search: { ...newSearch, hasDeadline } },
      { ...survey, nodes: [], error },
      facts,
    );
  expect(refused(true).actions).toEqual([{ kind: "fail", error }]);
  expect(refused(false)).toMatchObject({
    state: { search: { reason: { message: expect.stringContaining(error.message) } } },
    actions: [{ kind: "log" }, { kind: "send" }],
  });
});
