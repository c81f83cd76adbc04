/** Shows the progress of a long command on standard error. */

/** Prints one line when a step starts, and then at most one line per second. */
export function progressPrinter(): (step: string, detail: string) => void {
  let last = { step: "", atMs: 0 };
  return (step, detail) => {
    const atMs = performance.now();
    if (step === last.step && atMs - last.atMs < 1_000) return;
    last = { step, atMs };
    process.stderr.write(`${step}: ${detail}\n`);
  };
}
