import { maxRequestTimeoutMs } from "@quorate/protocol";
import { expect, it } from "vitest";
import { CallContext } from "../../packages/client/src/rpc/context.ts";
import { virtualClock } from "../harness/virtualClock.ts";

it("the time that is left of the longest timeout is a valid timeout, although the deadline is rounded", () => {
  const clock = virtualClock();
  clock.stall(0.3);
  expect(new CallContext(clock, { timeoutMs: maxRequestTimeoutMs }).remainingMs).toBe(maxRequestTimeoutMs);
});
