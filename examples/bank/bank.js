/** A replicated ledger. `check.js` property-tests this definition, and `replica.js` runs it. */
import { defineMachine } from "quorate";

// biome-ignore lint/style/noDefaultExport: a node loads the default export.
export default defineMachine({
  name: "bank",
  initial: () => ({ balances: new Map(), deposited: 0 }),
  /** Moves `amount` between two accounts, or deposits it if there is no `from`. */
  apply(state, { from, to, amount }) {
    const { balances } = state;
    if (typeof to !== "string" || !Number.isSafeInteger(amount) || amount <= 0) {
      return { ok: false, reason: "invalid transfer" };
    }
    if (from === undefined) state.deposited += amount;
    else if (balances.get(from) >= amount) balances.set(from, balances.get(from) - amount);
    else return { ok: false, reason: "insufficient funds" };
    balances.set(to, (balances.get(to) ?? 0) + amount);
    return { ok: true, balance: balances.get(to) };
  },
  queries: {
    balance: ({ balances }, account) => balances.get(account) ?? 0,
  },
});
