/** Exports for this repository's tests. Not a public API. */

export {
  collectorFlags,
  dedicateProcess,
  nodeEnvironment,
  nodeExecArgv,
} from "@quorate/node/internal/tuning";
export { lockDataDir, resolveNodeCount } from "./cluster/dataDirectory.ts";
export type { NodeView, SupervisorEvent } from "./cluster/events.ts";
export { expectFreePorts } from "./cluster/freePorts.ts";
export {
  lineReader,
  type NodeProcess,
  type NodeProcessHandlers,
  type NodeSpec,
  type StartNode,
} from "./cluster/nodeProcess.ts";
export { clusterOptions, nodeSpecs } from "./cluster/options.ts";
export {
  jsonReporter,
  lineReporter,
  liveTable,
  nodeTable,
  type ReporterOutput,
  readableLog,
} from "./cluster/reporters.ts";
export { restartDelayMs, Supervisor, stableAfterMs } from "./cluster/supervisor.ts";
export { statusAsJson, statusLines } from "./commands/admin.ts";
export { issueAuthority, issueCertificate } from "./commands/cert/issue.ts";
export { completionScript } from "./commands/completion.ts";
export { connectionOptions, localEndpoints } from "./commands/connection.ts";
export {
  pageAsJson,
  pairAsJson,
  pairAsLine,
  parseDescription,
  valueFrom,
  writeCondition,
} from "./commands/kv.ts";
export { isHealthy, nodeDirectories, reportLines, requireOneNode } from "./commands/maintenance.ts";
export { commandTable } from "./commandTable.ts";
export { type Outcome as ScenarioOutcome, scenarios } from "./demo/scenarios.ts";
export { type TimelineEvent, timelineLines } from "./demo/timeline.ts";
export {
  CommandFailure,
  errorMessage,
  exitCodeMeanings,
  exitCodeOf,
  exitCodes,
  outcomeOf,
  UsageError,
} from "./errors.ts";
export { type GuardedLease, runGuarded } from "./lease/guardedChild.ts";
export { summarize } from "./node/command.ts";
export { parseConfig, readConfigFile } from "./node/configFile.ts";
export { nodeLogger } from "./node/logger.ts";
export { type NodeOptions, nodeOptions } from "./node/options.ts";
export type { NodeMessage, NodeSummary } from "./node/supervisorLink.ts";
export { reportStatus } from "./node/supervisorLink.ts";
export { type OptionName, optionTable } from "./optionTable.ts";
export { durationOption, integerOption, parseEndpoints, parsePeers } from "./optionValues.ts";
export { errorContextOf, type Invocation, type ParsedOptions, parseInvocation } from "./program.ts";
export { requireBuiltInOperations, simOptions } from "./sim/options.ts";
export { failureLines, listLines, SimTally } from "./sim/report.ts";
export { runSeeds } from "./sim/seedPool.ts";
export type { SeedOutcome } from "./sim/seedRun.ts";
export { textTable } from "./textTable.ts";
