/**
 * What a client and a node show each other before any frame is decoded: who speaks, and which versions of the client
 * protocol they know. Both sides use this file, so that they agree on the words.
 */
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

/** The newest version of the state machine that the client's release knows. One that shows none knows the first. */
export function machineOf({ machine = "" }: Hello): number {
  return /^[1-9][0-9]{0,5}$/.test(machine) ? Number(machine) : 1;
}

/** The server's side: the version to speak, or a refusal that names both ranges. */
export function judgeClient(hello: Hello): Negotiated {
  return negotiate(clientVersions, hello.protocol);
}

/** `clusterId` is undefined if the node has not bootstrapped or joined a cluster yet. */
export function serverHello(node: string, clusterId: string | undefined): Hello {
  const hello = { role: "node", node, protocol: formatVersions(clientVersions) };
  return clusterId === undefined ? hello : { ...hello, cluster: clusterId };
}

/** The client's side: the version to speak, or why the server's answer is none. */
export function judgeServer(hello: Hello): number | string {
  if (hello.role !== "node") return "it is no Quorate node";
  const negotiated = negotiate(clientVersions, hello.protocol);
  return negotiated.kind === "refuse" ? negotiated.reason : negotiated.version;
}
