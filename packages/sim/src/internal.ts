/**
 * @quorate/sim/internal: unstable exports for `quorate sim`. They all come from the cluster simulator, so the command
 * runs with the real globals.
 */
export * from "@quorate/sim-cluster";
