/**
 * Protect SQL databases from a stale leader.
 *
 * **Stability: Stable.**
 *
 * @module
 */

export * from "@quorate/client/fencing/sql";
