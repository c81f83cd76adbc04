/** `quorate demo` exits with code 0 only if every scenario has the expected result. */
import { CommandFailure, exitCodes, requireSignals, UsageError } from "../errors.ts";

/** The maximum output width in columns. It is also the width if the output is not a terminal. */
const plainWidth = 100;

export async function runDemo(positionals: readonly string[]): Promise<number> {
  const [story] = positionals;
  if (story !== "billing") {
    throw new UsageError(`Unknown demo ${JSON.stringify(story)}. Available demos: billing.`);
  }
  requireSignals();
  const { runBillingDemo } = await import("./run.ts");
  const { interrupted, forget } = interruption();
  try {
    const mismatches = await runBillingDemo(
      {
        line: (text) => process.stdout.write(`${text}\n`),
        width: Math.min(process.stdout.columns ?? plainWidth, plainWidth),
      },
      interrupted,
    );
    if (mismatches.length > 0) {
      throw new CommandFailure(
        exitCodes.failed,
        `The demo had unexpected results: ${mismatches.join("; ")}.`,
      );
    }
    process.stdout.write("\nThe totals are correct: with fencing, every customer was charged once.\n");
    return exitCodes.done;
  } finally {
    forget();
  }
}

/**
 * Turns a termination signal into a promise rejection, so that the cleanup code runs. Otherwise, a scheduler that the
 * demo has stopped with SIGSTOP would be left behind.
 */
function interruption(): { readonly interrupted: Promise<never>; readonly forget: () => void } {
  let interrupt = (): void => {};
  const interrupted = new Promise<never>((_, reject) => {
    interrupt = () => reject(new CommandFailure(exitCodes.failed, "The demo was interrupted."));
  });
  // Prevent an unhandled rejection, because the promise is not awaited between scenarios.
  interrupted.catch(() => {});
  const signals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
  for (const signal of signals) process.on(signal, interrupt);
  return {
    interrupted,
    forget: () => {
      for (const signal of signals) process.off(signal, interrupt);
    },
  };
}
