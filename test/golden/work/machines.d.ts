import type { MachineDefinition } from "quorate";
import type { StateMachine } from "quorate/raft";

type Ledger = { total: number };

export const ledger: MachineDefinition<Ledger, number, void, { total(state: Ledger): number }>;
export function wordList(): StateMachine<void> & { words: string[] };
