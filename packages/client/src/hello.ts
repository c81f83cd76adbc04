import type { Hello } from "@quorate/raft";
import { formatVersions, type Negotiated, negotiate, type VersionRange } from "@quorate/transport/links";
import { machineVersion } from "./protocol/index.ts";

/** The value of `role` in a client's hello. */
export const clientRole = "client";

/** The client protocol versions that this release supports. */
export const clientVersions: VersionRange = { min: 1, max: 1 };

export function clientHello(versions: VersionRange = clientVersions): Hello {
  return { role: clientRole, protocol: formatVersions(versions), machine: String(machineVersion) };
}

/** Returns the highest state machine version that the client supports. Default: 1. */
export function machineOf({ machine = "" }: Hello): number {
  return /^[1-9][0-9]{0,5}$/.test(machine) ? Number(machine) : 1;
}

/** Returns the negotiated version, or a rejection that includes both version ranges. */
export function validateClientHello(hello: Hello): Negotiated {
  return negotiate(clientVersions, hello.protocol);
}

/** `clusterId` is undefined if the node has not bootstrapped or joined a cluster yet. */
export function serverHello(node: string, clusterId: string | undefined): Hello {
  const hello = { role: "node", node, protocol: formatVersions(clientVersions) };
  return clusterId === undefined ? hello : { ...hello, cluster: clusterId };
}

/** Returns the negotiated version, or the reason why the server is incompatible. */
export function validateServerHello(hello: Hello): number | string {
  if (hello.role !== "node") return "not a Quorate node";
  const negotiated = negotiate(clientVersions, hello.protocol);
  return negotiated.kind === "refuse" ? negotiated.reason : negotiated.version;
}
