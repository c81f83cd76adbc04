/**
 * Arriving messages are matched to sent ones by path and description, because the network carries only bytes.
 * The oldest pending match wins. Without one, the message is a duplicate. Only the newest messages are
 * tracked.
 */
const maxPendingPerKey = 64;
const maxKeys = 50_000;

interface Waiting {
  readonly rows: number[];
  newest: number;
}

export class PendingMessages {
  private readonly waiting = new Map<string, Waiting>();

  sent(key: string, row: number): void {
    const known = this.waiting.get(key);
    if (known === undefined) {
      if (this.waiting.size >= maxKeys) this.waiting.delete(this.waiting.keys().next().value as string);
      this.waiting.set(key, { rows: [row], newest: row });
      return;
    }
    if (known.rows.length >= maxPendingPerKey) known.rows.shift();
    known.rows.push(row);
    known.newest = row;
  }

  /** Returns the row of the matching sent message, or undefined if there is none. */
  arrived(key: string): { readonly row: number; readonly isRepeated: boolean } | undefined {
    const known = this.waiting.get(key);
    if (known === undefined) return undefined;
    const row = known.rows.shift();
    return row === undefined ? { row: known.newest, isRepeated: true } : { row, isRepeated: false };
  }
}
