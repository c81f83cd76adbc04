/** @quorate/sim-cluster/linearizability: the checker and its models, without the cluster. */

export { assertLinearizable, type CheckOptions, checkLinearizability } from "./linearizability.ts";
export { type Model, type NoResponse, noResponse } from "./model.ts";
export { type KeyValueInput, type KeyValueOutput, keyValueModel } from "./models/keyValue.ts";
export * from "./models/register.ts";
export { type CounterInput, type CounterOutput, sessionCounterModel } from "./models/sessionCounter.ts";
export { type Operation, OperationRecorder, resolveOutcomes } from "./operation.ts";
export { explain, type IllegalVerdict, type Verdict, withoutPrototypes } from "./verdict.ts";
