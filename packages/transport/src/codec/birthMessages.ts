import { type Configuration, type Member, type PeerMessage, unreachable, votersOnly } from "@quorate/raft";
import { maxListedNodes, maxReasonLength } from "../limits.ts";
import { asText, isAddress, isClusterId, isListOf, isMember, isNode, isText, isTuple } from "./fields.ts";
import { tags } from "./tags.ts";

type Of<Kind extends PeerMessage["kind"]> = Extract<PeerMessage, { kind: Kind }>;
type BootstrapMessage = Of<
  "bootstrapPrepare" | "bootstrapPromise" | "bootstrapReject" | "bootstrapCommit" | "bootstrapAck"
>;
type PeerAddresses = Of<"bootstrapPrepare">["peers"];

export function writeBootstrapMessage(message: BootstrapMessage): unknown[] {
  switch (message.kind) {
    case "bootstrapPrepare":
      return [tags.bootstrapPrepare, writePeers(message.peers)];
    case "bootstrapPromise":
      return [tags.bootstrapPromise, message.coordinator, writePeers(message.peers)];
    case "bootstrapReject":
      return [tags.bootstrapReject, asText(message.reason, maxReasonLength)];
    case "bootstrapCommit": {
      const { clusterId, configuration } = message.bootstrap;
      return [tags.bootstrapCommit, clusterId, configuration.voters.map(({ id, address }) => [id, address])];
    }
    case "bootstrapAck":
      return [tags.bootstrapAck, message.clusterId];
    default:
      return unreachable(message);
  }
}

function writePeers(peers: PeerAddresses): unknown[] {
  return peers.map(({ nodeId, address }) => [nodeId, address]);
}

export function readBootstrapMessage(fields: readonly unknown[]): BootstrapMessage | undefined {
  switch (fields[0]) {
    case tags.bootstrapPrepare: {
      const peers = readPeers(fields[1]);
      return peers === undefined || fields.length !== 2 ? undefined : { kind: "bootstrapPrepare", peers };
    }
    case tags.bootstrapPromise: {
      const [, coordinator, list] = fields;
      const peers = readPeers(list);
      if (peers === undefined || fields.length !== 3 || !isMember(coordinator)) return undefined;
      return { kind: "bootstrapPromise", coordinator, peers };
    }
    case tags.bootstrapReject: {
      const [, reason] = fields;
      if (fields.length !== 2 || !isText(reason, maxReasonLength)) return undefined;
      return { kind: "bootstrapReject", reason };
    }
    case tags.bootstrapCommit: {
      const [, clusterId, voters] = fields;
      const configuration = readConfiguration(voters);
      if (configuration === undefined || fields.length !== 3 || !isClusterId(clusterId)) return undefined;
      return { kind: "bootstrapCommit", bootstrap: { clusterId, configuration } };
    }
    case tags.bootstrapAck: {
      const [, clusterId] = fields;
      return fields.length === 2 && isClusterId(clusterId) ? { kind: "bootstrapAck", clusterId } : undefined;
    }
    default:
      return undefined;
  }
}

type Pair<Name> = readonly [Name, string];

function readPeers(value: unknown): PeerAddresses | undefined {
  const isPair = (item: unknown): item is Pair<Of<"bootstrapPrepare">["peers"][number]["nodeId"]> =>
    isTuple(item, 2) && isNode(item[0]) && isAddress(item[1]);
  if (!isListOf(value, maxListedNodes, isPair) || !hasUniqueNames(value)) return undefined;
  return value.map(([nodeId, address]) => ({ nodeId, address }));
}

function readConfiguration(value: unknown): Configuration | undefined {
  const isPair = (item: unknown): item is Pair<Member["id"]> =>
    isTuple(item, 2) && isMember(item[0]) && isAddress(item[1]);
  if (!isListOf(value, maxListedNodes, isPair) || !hasUniqueNames(value)) return undefined;
  return value.length === 0 ? undefined : votersOnly(value.map(([id, address]) => ({ id, address })));
}

/** A duplicate voter would be counted twice. */
function hasUniqueNames(pairs: readonly Pair<string>[]): boolean {
  return new Set(pairs.map(([name]) => name)).size === pairs.length;
}
