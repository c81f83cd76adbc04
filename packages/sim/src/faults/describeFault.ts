/** Describes a fault for the trace and the viewer. */
import { unreachable } from "@quorate/raft";
import type { Fault, MemberStep, Path } from "./fault.ts";

export function describeFault(fault: Fault): string {
  return `${summarize(fault)} for ${fault.forMs} ms`;
}

function summarize(fault: Fault): string {
  switch (fault.kind) {
    case "partition":
      return `partition (${fault.shape}) ${fault.cuts.map(([from, to]) => `${from}↛${to}`).join(" ")}`;
    case "lossyPath":
      return `${fault.from}→${fault.to} loses ${Math.round(fault.loss * 100)} %`;
    case "clog":
      return `${fault.from}→${fault.to} is clogged`;
    case "swizzleClog":
      return `clog ${arrows(fault.stops)}, then release ${arrows(fault.releases)}, one by one`;
    case "flapping":
      return `${arrows(fault.paths)} flapping`;
    case "clientCut":
      return `${fault.node} and its clients lose ${fault.lost === "both" ? "requests and replies" : fault.lost}`;
    case "crash":
      return `${fault.node} ${crashVerb(fault.silent)}${fault.whenWriting ? " while it writes" : ""}`;
    case "crashAll":
      return `all nodes ${fault.silent ? "lose power" : "are killed"}`;
    case "pause":
      return `${fault.node} is paused`;
    case "crashAtCall":
      return `${fault.node} ${crashVerb(fault.silent)} at call ${fault.calls} and stays down`;
    case "crashAtSnapshot":
      return `the next node ${fault.phase} a snapshot ${crashVerb(fault.silent)} at call ${fault.calls} and stays down`;
    case "starvation":
      return `${fault.node} is starved of CPU (${fault.eventMs} ms per event)`;
    case "changedTimeouts":
      return `${fault.node} gets election timeouts of ${fault.electionTimeoutMinMs} to ${fault.electionTimeoutMaxMs} ms and stays down`;
    case "clockRate":
      return `the clock of ${fault.node} runs at ${fault.rate}`;
    case "clockBump":
      return `the clock of ${fault.node} jumps forward`;
    case "suspend":
      return `the machine of ${fault.node} is suspended`;
    case "fullDisk":
      return `the disk of ${fault.node} is full`;
    case "slowReads":
      return `${fault.node} reads slowly (mean ${fault.meanLatencyMs} ms)`;
    case "foreignDisk":
      return `${fault.node} has a copy of the directory of ${fault.from}`;
    case "olderDisk":
      return `${fault.node} restarts, and its directory is rolled back after it has run`;
    case "slowDisk":
      return `${fault.node} writes slowly (mean ${fault.meanLatencyMs} ms)`;
    case "hangingDisk":
      return `the disk of ${fault.node} hangs`;
    case "diskError":
      return `the next write of ${fault.node} fails, and the node stops`;
    case "rot":
      return `${fault.node} is killed, loses some batches and stays down`;
    case "rotSnapshot":
      return `${fault.node} is killed, has its newest snapshot corrupted and stays down`;
    case "wipe":
      return `${fault.node} is killed, loses its directory and stays down`;
    case "transfer": {
      const whom = fault.target === "" ? "any node" : fault.target;
      return `leadership transfers to ${whom} are requested (${fault.times}×)`;
    }
    case "member": {
      const crash = fault.crashAt === "never" ? "" : `, and the leader is killed at ${fault.crashAt}`;
      return `the membership changes: ${fault.steps.map(describeStep).join(", ")}${crash}`;
    }
    default:
      return unreachable(fault);
  }
}

function describeStep(step: MemberStep): string {
  return step.action === "replace" ? `${step.node} replaces ${step.of}` : `${step.action} ${step.node}`;
}

function crashVerb(isSilent: boolean): string {
  return isSilent ? "loses power" : "is killed";
}

function arrows(paths: readonly Path[]): string {
  return paths.map(([from, to]) => `${from}→${to}`).join(" ");
}
