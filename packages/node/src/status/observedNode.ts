/** Starts a Raft node that publishes its status, and logs its warnings. */

import { callGuarded, guardLogger, Timer } from "@quorate/base";
import { type RaftNode, type StartOptions, startNode } from "@quorate/raft";
import { ObservableStatus, worded } from "./observable.ts";
import { WarningLog } from "./warningLog.ts";

const intervalMs = 1_000;

/** Starts a node that has no other part than Raft. */
export function startRaftOnly<Result>(options: StartOptions<Result>): RaftNode<Result> {
  const raft: RaftNode<Result> = startObserved(new ObservableStatus(() => worded(raft.status())), options);
  return raft;
}

export function startObserved<Result>(
  status: ObservableStatus,
  options: StartOptions<Result>,
): RaftNode<Result> {
  const { clock } = options;
  const raft = startNode({ ...options, statusChanged: (change) => status.publish(change) });
  const logger = guardLogger(options.logger);
  const log = new WarningLog(clock, logger);
  const timer = new Timer(clock);
  const refresh = (): void =>
    callGuarded(
      () => status.publish("time"),
      (err) => logger.error({ err }, "Cannot read the status of this node."),
    );
  const refreshAfter = (delayMs: number): void =>
    timer.set(delayMs, () => {
      refreshAfter(intervalMs);
      refresh();
    });
  const stopObserving = status.observe((change) => {
    if (change === "time") log.update(status.current().warnings);
    // The warning that explains the change may not last for a whole interval.
    if (change === "readiness") refreshAfter(0);
  });
  const stop = (): void => {
    timer.stop();
    // A new warning may explain why the node has stopped.
    refresh();
    stopObserving();
  };
  refreshAfter(intervalMs);
  raft.closed.then(stop, stop);
  return raft;
}
