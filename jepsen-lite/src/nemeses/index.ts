/** All nemeses, by the name that `--nemesis` takes. */
import { clockDrift, clockJump } from "./clock.ts";
import { deployMachine } from "./deployment.ts";
import { bitFlips, diskDelay, diskError, powerLoss } from "./disk.ts";
import {
  changeMembers,
  replaceWithSpare,
  restoreBackup,
  transferLeadership,
  wipeDisk,
} from "./membership.ts";
import type { Nemesis } from "./nemesis.ts";
import {
  clientLinks,
  cut,
  flap,
  isolate,
  loseResponses,
  network,
  oneWay,
  peerLinks,
  shaped,
  slow,
} from "./network.ts";
import { kill, pause, rollingRestart, stopHolder } from "./processes.ts";
import { scaleDown } from "./scaling.ts";
import { malformedTraffic, requestsAtLimits } from "./traffic.ts";

export const nemeses: Readonly<Record<string, Nemesis>> = {
  "kill-leader": kill("leader"),
  "kill-minority": kill("minority"),
  "kill-majority": kill("majority"),
  "kill-all": kill("all"),
  "kill-holder": stopHolder("kill"),
  "pause-leader": pause("leader"),
  "pause-minority": pause("minority"),
  "pause-majority": pause("majority"),
  "pause-all": pause("all"),
  "pause-holder": stopHolder("pause"),
  "power-loss": powerLoss("all"),
  "power-loss-majority": powerLoss("majority"),
  "partition-leader": network(isolate("leader"), cut("frozen")),
  "partition-reset": network(isolate("leader"), cut("reset")),
  "partition-halves": network(isolate("minority"), cut("frozen")),
  "partition-bridge": network(shaped("bridge"), cut("frozen")),
  "partition-ring": network(shaped("ring"), cut("frozen")),
  "partition-one-way": network(oneWay, cut("frozen")),
  "partition-flapping": network(isolate("leader"), flap),
  "partition-slow": network(peerLinks, slow),
  "partition-clients": network(clientLinks, cut("frozen", 2)),
  "reset-clients": network(clientLinks, loseResponses),
  "clock-jump": clockJump,
  "clock-drift": clockDrift,
  "disk-eio": diskError("EIO"),
  "disk-enospc": diskError("ENOSPC"),
  "disk-slow": diskDelay("slow"),
  "disk-hung": diskDelay("hung"),
  "disk-bit-flips": bitFlips,
  "member-grow": changeMembers("grow"),
  "member-shrink": changeMembers("shrink"),
  "member-replace": changeMembers("replace"),
  "member-wipe": wipeDisk,
  "autopilot-kill": replaceWithSpare("kill"),
  "autopilot-pause": replaceWithSpare("pause"),
  "scale-down-voters": scaleDown("voters"),
  "scale-down-any": scaleDown("any"),
  transfer: transferLeadership,
  "rolling-restart": rollingRestart,
  "machine-deploy": deployMachine,
  restore: restoreBackup,
  malformed: malformedTraffic,
  limits: requestsAtLimits,
};
