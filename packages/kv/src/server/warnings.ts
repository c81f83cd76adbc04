/** The warnings that follow from the store and the status of Raft. The server's tasks report the others. */

import type { Notice, WarningCode } from "@quorate/base";
import { warningOf } from "@quorate/protocol";
import { type LocalStatus, type MemberId, nodeIdOf, type RaftNode, reachedByQuorum } from "@quorate/raft";
import { isNearlyFull, machineProblem, type StoreState } from "../machine/index.ts";
import type { MachineHost } from "./stateMachine.ts";

/** Every user may check the health, which depends on these warnings. Others can name the leases of other users. */
export const publicWarningCodes: readonly WarningCode[] = [
  "DISK_LOW",
  "LINK_BROKEN",
  "OTHER_CLUSTER",
  "WRITES_REFUSED",
  "WRITES_STALLED",
];

type Node = Pick<RaftNode<unknown>, "lowDisks">;

/** Returns the warnings with a public code. It does not compute the others, because their cost grows with the users. */
export function publicWarnings(node: Node, store: StoreState, status: LocalStatus): Notice[] {
  return [
    ...status.warnings.filter(({ code }) => publicWarningCodes.includes(code)).map(warningOf),
    ...diskWarnings(status),
    ...refusalWarnings(node, store, status),
  ];
}

export function diskWarnings({ disk, standing }: LocalStatus): Notice[] {
  if (disk === undefined || disk.level === "ok") return [];
  return [warningOf({ code: "DISK_LOW", isVoter: standing === "voter", ...disk })];
}

/** Only the leader reports these, because it decides which writes are refused. */
export function refusalWarnings(node: Node, store: StoreState, { role }: LocalStatus): Notice[] {
  if (role !== "leader") return [];
  const lowDisks = node.lowDisks().map(({ member }) => nodeIdOf(member));
  const warnings = isNearlyFull(store) ? [warningOf({ code: "WRITES_REFUSED" })] : [];
  if (lowDisks.length > 0) warnings.push(warningOf({ code: "WRITES_REFUSED", lowDisks }));
  return warnings;
}

export function revisionWarning({ revision }: StoreState, minRevision = 0): Notice | undefined {
  if (revision === 0 || revision >= minRevision) return undefined;
  return warningOf({ code: "REVISION_LOW", revision, minRevision });
}

export function machineWarnings({ store, runs }: MachineHost, status: LocalStatus): readonly Notice[] {
  const problems = [...new Set([...store.machines.keys(), ...store.machineCode.keys()])].flatMap((name) => {
    const run = runs.get(name);
    const message = run?.saveFailure;
    const unsaved = message === undefined ? [] : warningOf({ code: "MACHINE_SAVE_FAILED", message });
    return machineProblem(store, name, 1) ?? run?.halt ?? unsaved;
  });
  const ofCode = [...store.machineCode].flatMap(([name, code]) => {
    const needed = code.minVersion ?? code.version;
    const isNew = needed > (store.machines.get(name)?.version ?? 0);
    return [...code.warnings(), ...(isNew ? upgradeWarnings(status, name, needed) : [])];
  });
  return [...problems, ...ofCode];
}

/** The node stays ready, because a rolling deployment would otherwise never reach a majority. */
function upgradeWarnings({ configuration, peers }: LocalStatus, name: string, needed: number): Notice[] {
  const versionOn = (id: MemberId): number => {
    const peer = peers.find(({ member, connected }) => member === id && connected);
    return peer === undefined ? needed : (peer.features?.get(name) ?? 0);
  };
  if (configuration === undefined || reachedByQuorum(configuration, versionOn) >= needed) return [];
  return [warningOf({ code: "MACHINE_UPGRADE_PENDING", machine: name, version: needed })];
}
