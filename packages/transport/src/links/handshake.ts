/**
 * The hello that members exchange when they connect:
 *
 *     role=peer  protocol=11-11  cluster=9f86…  node=a  incarnation=d081884c7d659a2f  run-id=60b725f10c9c85c7
 *     boot-count=4  sequence=1207  address=ws://10.0.0.1:7101  priority=10  cluster-version=1  to=b
 *
 * An uninitialized node omits `cluster`. Only the dialler sends `to`, which names the node that it expects to reach.
 * The dialler adds `member=1` if that node is a member of its cluster. A greeting adds `greeting=1`.
 * A challenge has `challenge=1` instead of `to`. `precedence`, `heartbeat-ms` and `wall-ms` are optional.
 * `cluster-version` is the latest cluster version that the node supports. It and `priority` default to 1.
 * A node that runs application-defined machines lists them in `features`, as in `features=ledger:2,seats:1`.
 */
import type { Hello } from "@quorate/base";
import {
  formatFeatures,
  incarnationOf,
  isIncarnation,
  maxPriority,
  memberId,
  type NodeId,
  nodeIdOf,
  type PeerHello,
  parseFeatures,
} from "@quorate/raft";
import { isAddress, isClusterId, isNode } from "../codec/fields.ts";
import { formatVersions, peerRole, readCount, type VersionRange } from "../codec/hello.ts";

export function writePeerHello(peer: PeerHello, versions: VersionRange, to?: NodeId): Hello {
  return {
    role: peerRole,
    protocol: formatVersions(versions),
    ...(peer.clusterId === undefined ? {} : { cluster: peer.clusterId }),
    node: nodeIdOf(peer.member),
    incarnation: incarnationOf(peer.member),
    "run-id": peer.runId,
    "boot-count": String(peer.bootCount),
    sequence: String(peer.sequence),
    address: peer.address,
    priority: String(peer.priority),
    ...(peer.heartbeatMs && { "heartbeat-ms": String(peer.heartbeatMs) }),
    ...(peer.wallMs && { "wall-ms": String(peer.wallMs) }),
    "cluster-version": String(peer.supportedVersion),
    ...(peer.features?.size ? { features: formatFeatures(peer.features) } : {}),
    ...(peer.isVolatile && { volatile: "1" }),
    ...(peer.precedence === undefined ? {} : { precedence: String(peer.precedence) }),
    ...(to === undefined ? {} : { to }),
  };
}

/** Returns the parsed hello, or an error message that names the invalid field. */
export function readPeerHello(hello: Hello): PeerHello | string {
  const { role, cluster, node, incarnation, "run-id": runId, address } = hello;
  if (role !== peerRole) return fault("role", role);
  if (cluster !== undefined && !isClusterId(cluster)) return fault("cluster", cluster);
  if (!isNode(node)) return fault("node", node);
  if (incarnation === undefined || !isIncarnation(incarnation)) return fault("incarnation", incarnation);
  if (runId === undefined || !isIncarnation(runId)) return fault("run-id", runId);
  if (!isAddress(address)) return fault("address", address);
  const bootCount = readCount(hello["boot-count"]);
  if (bootCount === undefined) return fault("boot-count", hello["boot-count"]);
  const sequence = readCount(hello.sequence);
  if (sequence === undefined) return fault("sequence", hello.sequence);
  const priority = readCount(hello.priority ?? "1");
  if (priority === undefined || priority < 1 || priority > maxPriority) {
    return fault("priority", hello.priority);
  }
  const supportedVersion = readCount(hello["cluster-version"] ?? "1");
  if (supportedVersion === undefined || supportedVersion < 1) {
    return fault("cluster-version", hello["cluster-version"]);
  }
  const features = hello.features === undefined ? undefined : parseFeatures(hello.features);
  if (hello.features !== undefined && features === undefined) return fault("features", hello.features);
  const precedence = readCount(hello.precedence);
  if (hello.precedence !== undefined && precedence === undefined) {
    return fault("precedence", hello.precedence);
  }
  const heartbeatMs = readCount(hello["heartbeat-ms"]);
  const wallMs = readCount(hello["wall-ms"]);
  return {
    member: memberId(node, incarnation),
    clusterId: cluster,
    runId,
    bootCount,
    sequence,
    address,
    priority,
    supportedVersion,
    ...(heartbeatMs && { heartbeatMs }),
    ...(wallMs && { wallMs }),
    ...(features && { features }),
    ...(precedence === undefined ? {} : { precedence }),
    ...(hello.volatile === "1" && { isVolatile: true }),
  };
}

function fault(field: string, value: string | undefined): string {
  const received = value === undefined ? "is missing" : `is ${JSON.stringify(value.slice(0, 80))}`;
  return `Invalid peer hello: field ${field} ${received}.`;
}
