import { crc32 } from "node:zlib";

/** Extends the CRC-32 `sum`. Before Node.js 24, `crc32` may return 0 instead of `sum` if `data` is empty. */
export function extendChecksum(sum: number, data: string | Uint8Array): number {
  return data.length === 0 ? sum : crc32(data, sum);
}
