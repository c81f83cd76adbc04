/**
 * Arriving messages are matched to sent ones by path and description, because the network carries only bytes.
 * The oldest pending match wins. Without one, the message is a duplicate. Only the newest messages are
 * tracked.
 */
const maxWaitingPerWords = 64;
const maxWords = 50_000;

interface Waiting {
  readonly rows: number[];
  newest: number;
}

export class PendingMessages {
  private readonly waiting = new Map<string, Waiting>();

  sent(words: string, row: number): void {
    const known = this.waiting.get(words);
    if (known === undefined) {
      if (this.waiting.size >= maxWords) this.waiting.delete(this.waiting.keys().next().value as string);
      this.waiting.set(words, { rows: [row], newest: row });
      return;
    }
    if (known.rows.length >= maxWaitingPerWords) known.rows.shift();
    known.rows.push(row);
    known.newest = row;
  }

  /** Returns the row of the matching sent message, or undefined if there is none. */
  arrived(words: string): { readonly row: number; readonly isRepeated: boolean } | undefined {
    const known = this.waiting.get(words);
    if (known === undefined) return undefined;
    const row = known.rows.shift();
    return row === undefined ? { row: known.newest, isRepeated: true } : { row, isRepeated: false };
  }
}
