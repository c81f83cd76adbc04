/** @quorate/sim-cluster/linearizability: the checker and its models, without the cluster. */

export { assertLinearizable, type CheckOptions, checkLinearizability } from "./linearizability.ts";
export { type Model, type NoResponse, noResponse, perKey } from "./model.ts";
export { appendListModel, type ListValue } from "./models/appendList.ts";
export {
  type FencedInput,
  type FencedOutput,
  type FencedState,
  fencedResourceModel,
} from "./models/fencedResource.ts";
export { type KeyValueInput, type KeyValueOutput, keyValueModel } from "./models/keyValue.ts";
export { type LockInput, type LockOutput, lockModel } from "./models/lock.ts";
export {
  type RegisterInput,
  type RegisterOutput,
  type RegisterState,
  registerModel,
} from "./models/register.ts";
export { type CounterInput, type CounterOutput, sessionCounterModel } from "./models/sessionCounter.ts";
export { type Operation, OperationRecorder, resolveOutcomes } from "./operation.ts";
export { explain, type IllegalVerdict, type Verdict, withoutPrototypes } from "./verdict.ts";
