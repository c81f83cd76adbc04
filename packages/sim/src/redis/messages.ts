/** The server keeps subscriptions in hash tables, whose order differs between its starts. */
import { type Value, wordsOf } from "./resp.ts";

/** Sorts the copies of a message that matches several patterns, and the names that one command has unsubscribed. */
export function inStableOrder(values: readonly Value[]): readonly string[] {
  const groups: Value[][] = [];
  for (const value of values) {
    const [kind = "", name, ...message] = wordsOf(value);
    const isSibling = (other: Value): boolean => {
      const [otherKind, otherName, ...otherMessage] = wordsOf(other);
      const isCopy = kind === "pmessage" && `${otherMessage}` === `${message}`;
      return otherKind === kind && otherName !== name && (isCopy || kind.endsWith("unsubscribe"));
    };
    if (groups.at(-1)?.every(isSibling)) groups.at(-1)?.push(value);
    else groups.push([value]);
  }
  // Each value keeps its place, because it may have the number of subscriptions that are left.
  return groups.flatMap((group) => {
    const names = group.map(({ items }) => items[1]?.raw).sort();
    return group.map(({ items, raw }, at) => raw.replace(`${items[1]?.raw}`, () => `${names[at]}`));
  });
}
