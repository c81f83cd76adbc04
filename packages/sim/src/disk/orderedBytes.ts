/**
 * An in-memory map whose keys are sorted in byte order. The simulated `BatchStore` serves reads from this map.
 *
 * Keys are strings with one character per byte, so `<` compares bytes. A sorted array is fast enough, because
 * most keys are inserted in ascending order.
 */
import type { BatchOperation } from "@quorate/raft";

function textOf(key: Uint8Array): string {
  let text = "";
  for (let at = 0; at < key.length; at += 1) text += String.fromCharCode(key[at] as number);
  return text;
}

function bytesOf(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at += 1) bytes[at] = text.charCodeAt(at);
  return bytes;
}

export class OrderedBytes {
  private readonly values = new Map<string, Uint8Array>();
  private readonly keys: string[] = [];

  apply(batch: readonly BatchOperation[]): void {
    for (const operation of batch) {
      const key = textOf(operation.key);
      if (operation.kind === "put") {
        if (!this.values.has(key)) this.keys.splice(this.position(key), 0, key);
        this.values.set(key, operation.value);
      } else if (this.values.delete(key)) {
        this.keys.splice(this.position(key), 1);
      }
    }
  }

  /** Returns a copy, so that the caller cannot modify the disk. */
  get(key: Uint8Array): Uint8Array | undefined {
    return this.values.get(textOf(key))?.slice();
  }

  range(from: Uint8Array, to: Uint8Array, limit: number): readonly (readonly [Uint8Array, Uint8Array])[] {
    const end = textOf(to);
    const found: (readonly [Uint8Array, Uint8Array])[] = [];
    for (let at = this.position(textOf(from)); at < this.keys.length && found.length < limit; at += 1) {
      const key = this.keys[at] as string;
      if (key >= end) break;
      found.push([bytesOf(key), (this.values.get(key) as Uint8Array).slice()]);
    }
    return found;
  }

  /** Returns the index of `key`, or its insertion point. */
  private position(key: string): number {
    let low = 0;
    let high = this.keys.length;
    if (high > 0 && (this.keys[high - 1] as string) < key) return high;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.keys[middle] as string) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
