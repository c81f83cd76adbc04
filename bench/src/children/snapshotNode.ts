/**
 * The node process of `pnpm bench snapshots` and `pnpm bench limits`, tuned like the CLI's nodes. It reports event-loop
 * pauses and snapshots to its parent.
 */

import { raftStatusOf } from "@quorate/node/internal";
import { dedicateProcess } from "@quorate/node/internal/tuning";
import { join } from "quorate";
import { LoopPauses } from "../loopPauses.ts";

dedicateProcess();

const [id = "", dataDir = "", peersOrVia = ""] = process.argv.slice(2);
const given = JSON.parse(peersOrVia) as { peers?: Record<string, string>; seeds?: string[]; listen: string };

const send = (report: Record<string, unknown>): void => {
  process.send?.({ atMs: performance.timeOrigin + performance.now(), ...report });
};
const ignore = (): void => {};

const node = await join({
  isolation: "inline",
  id,
  dataDir,
  ...given,
  logger: {
    debug: (fields) => {
      if (typeof fields.kind === "string") send(fields);
    },
    info: ignore,
    warn: (fields, message) => send({ kind: "warning", message, ...fields }),
    error: (fields, message) => send({ kind: "error", message, ...fields }),
  },
});
const pauses = new LoopPauses();
setInterval(() => {
  const { role, term, appliedIndex, commitIndex, snapshot } = raftStatusOf(node.node);
  const rss = process.memoryUsage.rss();
  const snapshotBytes = snapshot?.bytes;
  send({ kind: "state", role, term, appliedIndex, commitIndex, ...pauses.take(), rss, snapshotBytes });
}, 100);
process.on("disconnect", () => process.exit(0));
