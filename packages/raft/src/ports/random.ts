export interface Random {
  /** Returns a uniformly distributed integer in [0, 2^32). */
  uint32(): number;
}

/** Returns a random hexadecimal string of the given length. */
export function randomHex(random: Random, digits: number): string {
  let text = "";
  while (text.length < digits) text += random.uint32().toString(16).padStart(8, "0");
  return text.slice(0, digits);
}
