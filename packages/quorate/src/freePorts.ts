/** quorate/internal/freePorts: finds free ports for jepsen-lite, the benchmarks and the tests. */
export { freePortBlock } from "@quorate/cli/freePorts";
