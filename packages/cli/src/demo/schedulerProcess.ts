/** The entry point of a scheduler process. It exits when its parent does. */
import { QuorateError } from "@quorate/base";
import {
  bill,
  midnight,
  onSchedule,
  type SchedulerConfig,
  type SchedulerMessage,
  TermRefused,
} from "./scheduler.ts";

const config = JSON.parse(process.argv[2] ?? "null") as SchedulerConfig;

function emit(message: SchedulerMessage): void {
  process.send?.(message);
}

async function run(): Promise<void> {
  const alone = { term: undefined, check: () => {}, lastFinished: async () => 0, finished: async () => {} };
  try {
    if (config.coordination === "none") await bill(config, alone, emit);
    else await onSchedule(config, (leadership) => bill(config, leadership, emit));
    emit({ kind: "finished" });
  } catch (error) {
    if (!(error instanceof TermRefused) && !(error instanceof QuorateError)) throw error;
    emit({ kind: "lost", message: error.message });
  }
}

process.once("disconnect", () => process.exit());
process.on("message", (message) => {
  if (message === midnight) void run();
});
emit({ kind: "ready" });
