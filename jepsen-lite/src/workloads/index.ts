/** The workloads by name. They can run together, so each uses its name as a key prefix. */

import type { Workload } from "../workload.ts";
import { append } from "./append.ts";
import { bank } from "./bank.ts";
import { batch } from "./batch.ts";
import { counter } from "./counter.ts";
import { election, lock, semaphore } from "./lease.ts";
import { machine } from "./machine.ts";
import { queue } from "./queue.ts";
import { register } from "./register.ts";
import { schedule } from "./schedule.ts";
import { session } from "./session.ts";
import { set } from "./set.ts";
import { shards } from "./shards.ts";
import { watch } from "./watch.ts";

export const workloads: Readonly<Record<string, Workload>> = {
  register,
  bank,
  append,
  set,
  counter,
  batch,
  queue,
  watch,
  session,
  schedule,
  lock,
  election,
  semaphore,
  shards,
  machine,
};
