/** The fault kinds that the core layer supports. */
import type { FaultKind } from "../faults/fault.ts";
import type { Profile } from "../faults/profile.ts";

const supported: Readonly<Record<FaultKind, boolean>> = {
  clog: true,
  swizzleClog: true,
  flapping: true,
  // Clients call a core directly, without a network.
  clientCut: false,
  crash: true,
  crashAll: true,
  pause: true,
  transfer: true,
  partition: true,
  lossyPath: true,
  slowDisk: true,
  hangingDisk: true,
  diskError: true,
  rot: true,
  rotSnapshot: true,
  // Only full nodes have ports, per-host options, clock faults and directory identities.
  crashAtCall: false,
  crashAtSnapshot: false,
  starvation: false,
  changedTimeouts: false,
  clockRate: false,
  clockBump: false,
  suspend: false,
  fullDisk: false,
  slowReads: false,
  foreignDisk: false,
  olderDisk: false,
  // A wiped node needs the bootstrap protocol, which is outside the core.
  wipe: false,
  // A joining node also needs the bootstrap protocol.
  member: false,
};

export function isCoreFault(kind: FaultKind): boolean {
  return supported[kind];
}

/** Removes the faults that the core layer does not support. */
export function coreProfile(profile: Profile): Profile {
  const faults = Object.fromEntries(
    Object.entries(profile.faults).filter(([kind]) => isCoreFault(kind as FaultKind)),
  );
  return { ...profile, faults };
}
