/**
 * Limits the memory that grows with the search: configurations and states. Memory that depends only on the
 * length of the history is not counted.
 */
export class MemoryBudget {
  private readonly limit: number;
  private taken = 0;
  private highest = 0;

  constructor(limitBytes: number) {
    this.limit = limitBytes;
  }

  /** Reserves `bytes`, or returns false if that would exceed the limit. */
  reserve(bytes: number): boolean {
    if (this.taken + bytes > this.limit) return false;
    this.taken += bytes;
    this.highest = Math.max(this.highest, this.taken);
    return true;
  }

  release(bytes: number): void {
    this.taken -= bytes;
  }

  get peakBytes(): number {
    return this.highest;
  }
}
