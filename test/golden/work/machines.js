/** The state machines of the recorded service. */
import { json } from "node:stream/consumers";

export const ledger = {
  name: "ledger",
  initial: () => ({ total: 0 }),
  apply(state, by) {
    state.total += by;
  },
  queries: { total: (state) => state.total },
};

/** For `quorate/raft`. */
export function wordList() {
  return {
    words: [],
    apply({ data }) {
      this.words.push(Buffer.from(data).toString());
    },
    snapshot() {
      return JSON.stringify(this.words);
    },
    async restore(source) {
      this.words = await json(source);
    },
  };
}
