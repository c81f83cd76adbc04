/**
 * Returns the load average per core, at least 1. Time limits scale with it, because tests run on shared
 * machines.
 */
import { availableParallelism, loadavg } from "node:os";

export function busyness(): number {
  const [lastMinute = 0] = loadavg();
  return Math.max(1, lastMinute / availableParallelism());
}
