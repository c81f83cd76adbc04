import { notice, type WarningCode } from "@quorate/base";
import type { ClusterStatus, MemberList } from "@quorate/client";
import { expect, it } from "vitest";
import { clusterFailure, nodeFailure, quorumFailure } from "../../packages/cli/src/commands/health.ts";

it.each<[WarningCode[], number | undefined]>([
  [["QUOTA_LOW", "QUORUM_AT_RISK", "NODE_UNREACHABLE"], undefined],
  [["WRITES_REFUSED"], 1],
  [["WRITES_STALLED"], 3],
  [["WRITES_STALLED", "OTHER_CLUSTER"], 1],
])("the warnings %j give the exit code %s", (codes, exitCode) => {
  const nodes = codes.map((code) => ({ id: "a", warnings: [notice(code, "A message.")] }));
  expect(clusterFailure({ nodes } as unknown as ClusterStatus)?.exitCode).toBe(exitCode);
});

it("a diverged machine fails the check of its own node only", () => {
  const nodes = [[], [notice("MACHINE_DIVERGED", "A message.")]].map((warnings, at) => ({
    endpoint: `n${at}`,
    notReadyReason: null,
    warnings,
  }));
  const status = { nodes } as unknown as ClusterStatus;
  expect(["n0", "n1"].map((each) => nodeFailure(status, [each])?.exitCode)).toEqual([undefined, 1]);
});

/** A wiped voter is now a ready plain client. A cut one has a broken link, and a full one a low disk. */
it.each([
  ["ready", false],
  ["ready ready", false],
  ["ready ready ready", true],
  ["ready ready down", false],
  ["ready ready down spare", false],
  ["ready ready wiped", false],
  ["ready ready ready leaving", false],
  ["ready ready ready down", false],
  ["ready ready ready ready down", true],
  ["ready ready ready down down", false],
  ["ready cut cut", false],
  ["cut cut cut cut down", true],
  ["ready ready full", false],
])("a voter may stop if the members are %s: %s", (text, isOk) => {
  const members = text.split(" ").map((kind, at) => ({
    id: `n${at}`,
    role: kind === "spare" ? "learner" : "voter",
    leaving: kind === "leaving",
  }));
  const nodes = text.split(" ").map((kind, at) => ({
    id: `n${at}`,
    standing: { spare: "learner", wiped: "client" }[kind] ?? "voter",
    role: kind === "down" ? "unreachable" : "follower",
    notReadyReason: null,
    warnings: { cut: [notice("LINK_BROKEN", "Broken.")], full: [notice("DISK_LOW", "Low.")] }[kind] ?? [],
  }));
  const failure = quorumFailure({ nodes } as unknown as ClusterStatus, { members } as unknown as MemberList);
  expect(failure?.exitCode).toBe(isOk ? undefined : 3);
});
