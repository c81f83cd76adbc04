/** The product code under exploration. Tests substitute versions with injected bugs. */

import * as lease from "../../../packages/client/src/lease/lease.ts";
import * as deadline from "../../../packages/client-base/src/deadline.ts";
import * as machine from "../../../packages/kv/src/machine/index.ts";
import * as timers from "../../../packages/kv/src/server/tasks/leaseTimers.ts";
import * as rules from "../../../packages/kv/src/server/tasks/sessionTracker.ts";

export const product = { deadline, lease, machine, timers, rules };
export type Subject = typeof product;

export const subjectFiles: Readonly<Record<keyof Subject, string>> = {
  deadline: "packages/client-base/src/deadline.ts",
  lease: "packages/client/src/lease/lease.ts",
  machine: "packages/kv/src/machine/index.ts",
  timers: "packages/kv/src/server/tasks/leaseTimers.ts",
  rules: "packages/kv/src/server/tasks/sessionTracker.ts",
};
