/** The commands that change a setting of the whole cluster. */
import type { StoreLimits } from "@quorate/client";
import type { Run } from "../commandSpec.ts";
import { UsageError } from "../errors.ts";
import type { OptionName } from "../optionTable.ts";
import { integerOption, sizeOption } from "../optionValues.ts";
import { print } from "../textTable.ts";
import { connected } from "./connection.ts";

export const runTransfer: Run = connected(async (cluster, [target], options) => {
  if (target === "") throw new UsageError("NODE is empty. Omit it to let the leader choose.");
  const { leader, raftTerm } = await cluster.transferLeadership(target === undefined ? {} : { target });
  print(options, { leader, raftTerm }, [`${leader} leads in Raft term ${raftTerm}`]);
});

export const runUpgrade: Run = connected(async (cluster, _, options) => {
  const version = await cluster.upgrade();
  print(options, { version }, [`The cluster is at version ${version}, the newest that its members support.`]);
});

const limitOptions: readonly (readonly [OptionName, keyof StoreLimits])[] = [
  ["history-revisions", "historyRevisions"],
  ["history-bytes", "historyBytes"],
  ["quota-bytes", "quotaBytes"],
];

export const runLimits: Run = connected(async (cluster, _, options) => {
  const wanted: { -readonly [Name in keyof StoreLimits]?: number } = {};
  for (const [option, name] of limitOptions) {
    const value = name.endsWith("Bytes")
      ? sizeOption(options, option)
      : integerOption(options, option, { from: 1, to: Number.MAX_SAFE_INTEGER });
    if (value !== undefined) wanted[name] = value;
  }
  const limits = await cluster.setLimits(wanted);
  const lines = limitOptions.map(([option, name]) => `${option}\t${limits[name]}`);
  print(options, limits, lines);
});
