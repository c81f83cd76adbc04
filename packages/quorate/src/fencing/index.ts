/**
 * Protect files and HTTP services from a stale leader.
 *
 * **Stability: Stable.**
 *
 * @module
 */

export * from "@quorate/client/fencing";
