import type { SnapshotPhase } from "../invariants/history.ts";
import type { FaultOf, ProcessFault } from "./fault.ts";
import type { FaultyHost } from "./faultyCluster.ts";
import type { FaultContext, Injectors } from "./strikes.ts";

export const processInjectors: Injectors<ProcessFault["kind"]> = {
  crash(context, fault) {
    const host = context.cluster.host(fault.node);
    if (fault.whenWriting && host.isUp) crashWhenWriting(context, host, fault);
    else crash(context, host, fault);
  },

  crashAll(context, fault) {
    for (const host of context.cluster.hosts) crash(context, host, fault);
  },

  pause({ cluster, later }, { node, timersFirst, forMs }) {
    const host = cluster.host(node);
    cluster.pause(host);
    later(forMs, () => cluster.resume(host, timersFirst));
  },

  crashAtCall(context, fault) {
    const host = context.cluster.host(fault.node);
    const pendingCrash = { calls: fault.calls, inject: () => crash(context, host, fault) };
    if (host.isUp) host.process?.injectAt(pendingCrash.calls, pendingCrash.inject);
    else host.crashOnNextStart = pendingCrash;
  },

  crashAtSnapshot(context, fault) {
    const { cluster } = context;
    const { history } = cluster.checks;
    history.onSnapshot = (phase, id) => {
      const host = cluster.hosts.find(({ member }) => member?.member === id);
      if (phase !== fault.phase || host?.process === undefined) return;
      history.onSnapshot = undefined;
      host.process.injectAt(fault.calls, () => {
        history.probe(`killed ${placeOf(host, phase)}`);
        crash(context, host, fault);
      });
    };
  },

  starvation({ cluster, later }, { node, eventMs, forMs }) {
    const { process } = cluster.host(node);
    if (process === undefined || !process.isAlive) return;
    const { observer } = cluster.world.trace;
    process.starve(eventMs);
    observer?.began("starved", node);
    later(forMs, () => {
      process.starve(0);
      observer?.ended("starved", node);
    });
  },

  changedTimeouts(context, { kind: _, node, forMs, ...timeouts }) {
    const host = context.cluster.host(node);
    host.timeouts = timeouts;
    crash(context, host, { silent: false, forMs });
  },
};

function crash({ cluster, later }: FaultContext, host: FaultyHost, { silent, forMs }: Crash): void {
  cluster.crash(host, silent);
  later(forMs, () => cluster.start(host));
}

/** Describes the node's current snapshot step, for a probe name. */
function placeOf({ member }: FaultyHost, phase: SnapshotPhase): string {
  if (member?.installing !== undefined) return "while it installs a snapshot";
  if (member?.restoring !== undefined) return "while its machine is restored from a snapshot";
  switch (member?.state?.snapshots.incoming?.phase) {
    case "receiving":
      return "while it receives a snapshot";
    case "received":
      return "between receiving and installing a snapshot";
    default:
      return `in or after ${phase} a snapshot`;
  }
}

interface Crash {
  readonly silent: boolean;
  readonly forMs: number;
}

function crashWhenWriting(context: FaultContext, host: FaultyHost, fault: FaultOf<"crash">): void {
  host.directory.onWrite = () => {
    host.directory.onWrite = undefined;
    // Crash before the write, between the batch and the superblock, or just after the write.
    context.later((fault.forMs % 8) / 8, () => crash(context, host, fault));
  };
}
