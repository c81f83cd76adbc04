/** Inputs of the state machine, for node a in the cluster "own". */
import {
  type MemberListing,
  memberId,
  type NodeId,
  type PeerAddress,
  type Survey,
  type SurveyedNode,
} from "@quorate/raft";
import type { Facts } from "../../../../packages/raft/src/node/joinAndLeave/contract.ts";

export function peer(id: string): PeerAddress {
  return { nodeId: id as NodeId, address: `ws://${id}` };
}

export const facts: Facts = {
  self: memberId("a" as NodeId, "0000000000000001"),
  address: "ws://a",
  peers: [..."abc"].map(peer),
  electionTimeoutMaxMs: 300,
  bootstrapDelayMs: 1_200,
  sendsRequests: true,
  hasAutopilot: false,
  nowMs: 0,
  clusterId: "own",
  hasLeader: true,
  isVoter: true,
  commitIndex: 0,
  removedAt: undefined,
  others: [..."bc"].map(peer),
  mayHandOver: true,
};

export const follower: SurveyedNode = {
  ...peer("b"),
  clusterId: "own",
  isUnrelated: false,
  isLeader: false,
  commitIndex: 7,
  warnings: [],
};

export const survey: Survey = {
  kind: "surveyed",
  nodes: [follower],
  error: undefined,
};

export const listing: MemberListing = {
  kind: "listed",
  clusterId: "own",
  index: 7,
  members: facts.others,
  self: "absent",
};
