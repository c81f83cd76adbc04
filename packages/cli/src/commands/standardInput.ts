import { UsageError } from "../usageError.ts";

/** Reads all of standard input. Throws `UsageError` if it exceeds `maxBytes`. */
export async function readStandardInput(what: string, maxBytes: number): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of process.stdin as AsyncIterable<Uint8Array>) {
    chunks.push(chunk);
    length += chunk.length;
    if (length > maxBytes) {
      const mebibytes = maxBytes / 1024 / 1024;
      throw new UsageError(
        `${what} on standard input exceeds the limit of ${maxBytes} bytes (${mebibytes} MiB).`,
      );
    }
  }
  return Buffer.concat(chunks);
}
