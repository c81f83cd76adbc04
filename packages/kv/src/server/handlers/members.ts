import type { MemberReport, MembershipReport, RequestBody } from "@quorate/protocol";
import { type Configuration, type LocalStatus, type Member, membersOf, nodeIdOf } from "@quorate/raft";
import type { AutopilotTask } from "../tasks/leaderTerm.ts";
import type { TermScope } from "../tasks/termScope.ts";

export type MemberRequest = Extract<
  RequestBody,
  { readonly kind: "listMembers" | "changeMembers" | "joinCluster" }
>;

/** The cluster version that a joining node supports, and the version that the cluster requires. */
export interface KnownVersions {
  readonly supported: number;
  readonly required: () => number;
}

export interface MembershipService {
  /** Creates the autopilot that decides requests until the scope ends. */
  createAutopilot(scope: TermScope): AutopilotTask;
  /** Rejects with a `QuorateError`. */
  handle(request: MemberRequest, versions: KnownVersions): Promise<MembershipReport>;
}

export function targetVoters({
  configuration,
  initialVoters,
}: Pick<LocalStatus, "configuration" | "initialVoters">): number {
  return configuration?.directives?.targetVoters || (initialVoters >= 5 ? 5 : 3);
}

export function membershipReport(status: LocalStatus): MembershipReport {
  const { clusterId = "", configuration, configurationIndex: index } = status;
  const members = configuration === undefined ? [] : membersOf(configuration);
  return {
    clusterId,
    index,
    members: members.map((member) => memberReport(member, configuration)),
    targetVoters: targetVoters(status),
    removed: configuration?.directives?.removed ?? [],
  };
}

function memberReport({ id, address }: Member, configuration: Configuration | undefined): MemberReport {
  const learner = configuration?.learners.find((one) => one.id === id);
  const isStaying = configuration?.voters.some((voter) => voter.id === id) === true;
  return {
    id: nodeIdOf(id),
    member: id,
    endpoint: address,
    role: learner === undefined ? "voter" : "learner",
    leaving: learner === undefined && !isStaying,
    promotes: learner?.promotes === true,
    replaces: learner?.replaces ?? "",
  };
}
