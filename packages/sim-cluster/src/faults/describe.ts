/** Describes faults in words. */
import { unreachable } from "@quorate/base";
import type {
  DeploymentFault,
  Fault,
  FaultOf,
  HostReplacement,
  MemberStep,
  MembershipFault,
  Path,
  TransferFault,
} from "./fault.ts";

type Nodes = readonly { readonly name: string }[];

/** Describes a fault for the trace and the viewer. See `describePartition` for `nodes`. */
export function describeFault(fault: Fault, nodes?: Nodes): string {
  const summary = summarize(fault, nodes);
  if (!Number.isFinite(fault.forMs)) return summary;
  return `${summary} ${fault.kind === "clockBump" ? "by" : "for"} ${fault.forMs} ms`;
}

/** Returns a short label for the viewer's timeline, such as `crash n1`. */
export function faultLabel(fault: Fault): string {
  if (fault.kind === "member") return fault.steps.map(describeStep).join(", ");
  if (fault.kind === "lossyPath" || fault.kind === "clog") return `${fault.kind} ${fault.from}→${fault.to}`;
  return "node" in fault ? `${fault.kind} ${fault.node}` : fault.kind;
}

function summarize(fault: Fault, nodes: Nodes | undefined): string {
  switch (fault.kind) {
    case "partition":
      return `partition ${describePartition(fault, nodes)}`;
    case "lossyPath":
      return `${fault.from}→${fault.to} loses ${Math.round(fault.loss * 100)} %`;
    case "slowLink":
      return `the connections of ${fault.node} carry ${fault.bytesPerSecond} bytes per second`;
    case "clog":
      return `${fault.from}→${fault.to} is clogged`;
    case "swizzleClog":
      return `clog ${arrows(fault.stops)}, then release ${arrows(fault.releases)}, one by one`;
    case "flapping":
      return `${arrows(fault.paths)} flapping`;
    case "clientCut":
      return `${fault.node} and its clients lose ${fault.lost === "both" ? "requests and replies" : fault.lost}`;
    case "crash":
      return `${fault.node} ${crashVerb(fault.silent)}${crashMoment(fault)} and stays down`;
    case "crashAll":
      return `all nodes ${fault.silent ? "lose power" : "are killed"} and stay down`;
    case "pause":
      return `${fault.node} is paused`;
    case "crashAtCall":
      return `${fault.node} ${crashVerb(fault.silent)} at call ${fault.calls} and stays down`;
    case "crashAtSnapshot":
      return `the next node ${fault.phase} a snapshot ${crashVerb(fault.silent)} at call ${fault.calls} and stays down`;
    case "starvation":
      return `${fault.node} is starved of CPU (${fault.eventMs} ms per event)`;
    case "changedTimeouts":
      return `${fault.node} is killed, gets election timeouts of ${fault.electionTimeoutMs.min} to ${fault.electionTimeoutMs.max} ms and stays down`;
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
      return `${fault.node} restarts, and its directory is rolled back after the node has run`;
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
    default:
      return summarizeOperation(fault);
  }
}

/**
 * Describes the cut paths. `n1 n2 | n3` is a full split, in which no node reaches both sides. Without `nodes`, the
 * cluster may have nodes that no cut names, so only the shape shows a full split.
 */
export function describePartition(fault: FaultOf<"partition">, nodes?: Nodes): string {
  if ("groups" in fault) return fault.groups.map((group) => group.join(" ")).join(" | ");
  const { cuts, shape } = fault;
  const hosts = [...new Set([...cuts.flat(), ...(nodes ?? []).map(({ name }) => name)])].sort();
  const isCut = (from: string, to: string): boolean => cuts.some((cut) => cut[0] === from && cut[1] === to);
  const [first] = cuts;
  if (first === undefined) return "that cuts no path";
  const senders = hosts.filter((host) => isCut(host, first[1]));
  const receivers = hosts.filter((host) => isCut(first[0], host));
  const isBlock = senders.every((from) => receivers.every((to) => isCut(from, to)));
  const blocks = isBlock ? cuts.length / (senders.length * receivers.length) : 0;
  if (blocks === 1) return `one way from ${senders.join(" ")} to ${receivers.join(" ")}`;
  if (!cuts.every(([from, to]) => isCut(to, from))) {
    return cuts.map(([from, to]) => `${from}↛${to}`).join(" ");
  }
  const isEveryNode = nodes
    ? senders.length + receivers.length === hosts.length
    : shape === "halves" || shape === "isolated";
  if (blocks === 2 && isEveryNode) return `${senders.join(" ")} | ${receivers.join(" ")}`;
  const links = (areCut: boolean): string[] =>
    hosts.flatMap((from) =>
      hosts.filter((to) => from < to && isCut(from, to) === areCut).map((to) => `${from}-${to}`),
    );
  if (nodes === undefined || links(true).length < links(false).length) return `that cuts only ${links(true)}`;
  return `that leaves only ${links(false).join() || "the links of clients"}`;
}

function summarizeOperation(fault: DeploymentFault | TransferFault | MembershipFault): string {
  switch (fault.kind) {
    case "scaleDown":
      return `${fault.nodes.join(", ")} ${fault.leaves ? "leave" : "stop"} ${fault.gapMs} ms apart and stay down`;
    case "replaceHost":
      return `${fault.node} is ${fault.removes ? "removed and then " : ""}${describeReplacement(fault)}`;
    case "loseVoters":
      return `${fault.nodes.join(", ")} are ${describeReplacement(fault)}`;
    case "transfer": {
      const whom = fault.target === "" ? "any node" : fault.target;
      return `leadership transfers to ${whom} are requested (${fault.times}×)`;
    }
    case "member": {
      const crash = fault.crashAt === "never" ? "" : `; the leader is killed at ${fault.crashAt}`;
      return (
        `the membership changes: ${fault.steps.map(describeStep).join(", ")}${crash}; ` +
        "any new, wiped or killed node stays down"
      );
    }
    default:
      return unreachable(fault);
  }
}

function describeStep(step: MemberStep): string {
  return step.action === "replace" ? `${step.node} replaces ${step.of}` : `${step.action} ${step.node}`;
}

function describeReplacement({ silent, unreachableMs, isolatedMs }: HostReplacement): string {
  const delays = `address works after ${unreachableMs} ms, cut off for ${isolatedMs} ms`;
  return `${silent ? "silently " : ""}replaced (empty disk, ${delays}), down`;
}

function crashMoment({ inMachine, whenWriting }: FaultOf<"crash">): string {
  if (inMachine === "apply") return " after a write of a later apply()";
  if (inMachine === "restore") return " now and after a write of a later restore(),";
  return whenWriting ? " during a write" : "";
}

function crashVerb(isSilent: boolean = false): string {
  return isSilent ? "loses power" : "is killed";
}

function arrows(paths: readonly Path[]): string {
  return paths.map(([from, to]) => `${from}→${to}`).join(" ");
}
