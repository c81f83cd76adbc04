import { CommandFailure, exitCodes } from "../errors.ts";

export async function within<T>(what: string, promise: Promise<T>, timeoutMs: number): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    const message = `Timed out after ${timeoutMs / 1_000} s waiting for ${what}. The machine may be overloaded. Try again.`;
    timer = setTimeout(() => reject(new CommandFailure(exitCodes.failed, message)), timeoutMs);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}
