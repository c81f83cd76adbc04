/** The machine that the embedded replicas of the group `wide` run. */
import { defineMachine, type MachineDefinition } from "quorate";

type Records = Map<number, { balance: number }>;
type Queries = { one(records: Records, id: number): { balance: number } | undefined };

const records: MachineDefinition<Records, { from: number; count: number }, number, Queries> = defineMachine({
  name: "records",
  initial: (): Records => new Map(),
  apply(state: Records, { from, count }: { from: number; count: number }) {
    for (let id = from; id < from + count; id += 1) state.set(id, { balance: id });
    return state.size;
  },
  queries: { one: (state: Records, id: number) => state.get(id) },
});

// biome-ignore lint/style/noDefaultExport: a node in another thread or process loads the default export.
export default records;
