/** Checks under random faults that the bank never creates or loses money. Usage: node check.js [RUNS] */
import { checkSafety } from "@quorate/sim/property";
import fc from "fast-check";
import bank from "./bank.js";

const account = fc.constantFrom("ann", "bob", "cy");

const { runs, acknowledged } = await checkSafety({
  machine: bank,
  commands: fc.record(
    { from: account, to: account, amount: fc.integer({ min: -1, max: 20 }) },
    { requiredKeys: ["to", "amount"] },
  ),
  invariant({ balances, deposited }) {
    const amounts = [...balances.values()];
    return amounts.every((amount) => amount >= 0) && amounts.reduce((a, b) => a + b, 0) === deposited;
  },
  queryArguments: { balance: ["ann", "nobody"] },
  runs: Number(process.argv[2] ?? 100),
});
console.log(`The invariant held in ${runs} runs with ${acknowledged} commands.`);
