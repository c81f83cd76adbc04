/** Runs one replica of the bank, configured by QUORATE_* variables. Each line of input is a transfer in JSON. */
import { createInterface } from "node:readline";
import { join } from "quorate";
import bank from "./bank.js";

const cluster = await join({ env: process.env, machines: [new URL("./bank.js", import.meta.url)] });
const ledger = cluster.machine(bank);

for await (const line of createInterface({ input: process.stdin })) {
  try {
    console.log(JSON.stringify(await ledger.propose(JSON.parse(line))));
  } catch (error) {
    console.error(error.message);
  }
}
await cluster.close();
