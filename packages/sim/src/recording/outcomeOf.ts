/** Classifies an error as a definite failure or an unknown outcome. */
import type { Outcome } from "../page/browser/recording.ts";

export function outcomeOf(error: unknown): Outcome {
  const isDefinite = error instanceof Error && "outcome" in error && error.outcome === "none";
  return isDefinite ? "failed" : "unknown";
}
