/**
 * @quorate/client connects to a Quorate cluster over the network. It needs no native module.
 *
 * The list has the type of every value that the API returns, because a user's declaration files must be able to name
 * it. It has only those argument types that applications commonly pass around.
 */

export type { Clock, Notice, ProblemCode, Standing, WarningCode } from "@quorate/base";
export type {
  CompareOperator,
  Format,
  GrantEnd,
  Latency,
  MembershipChange,
  RequestKind,
  RequestMetrics,
  StoreLimits,
} from "@quorate/protocol";
export type { ClusterRoles, ClusterUsers, RoleInfo, UserInfo } from "./api/access.ts";
export type { Barrier, BarrierSetting, DoubleBarrier, Participant } from "./api/barrier.ts";
export type { CacheChange, KeyValueCache } from "./api/cache.ts";
export type {
  Cluster,
  ClusterMember,
  ClusterMembers,
  ClusterSessions,
  ClusterStatus,
  ConnectEnvironmentOptions,
  ConnectOptions,
  MemberChangeOptions,
  MemberList,
  Namespace,
  NodeReport,
  SessionInfo,
  SessionLostEvent,
  StoreSnapshot,
  TransferResult,
} from "./api/cluster.ts";
export type { Group, GroupJoinOptions, GroupMember, GroupWatchOptions, Registration } from "./api/group.ts";
export type {
  KeyValueStore,
  ListOptions,
  Page,
  PutOptions,
  ReadOptions,
  Txn,
  TxnCompare,
  TxnNestedResult,
  TxnOp,
  TxnOpResult,
  TxnResult,
  Updated,
  WriteOptions,
} from "./api/kv.ts";
export type {
  AcquireOptions,
  HealthCheck,
  Lease,
  LeaseCandidate,
  LeaseCheck,
  LeaseGrant,
  LeaseInfo,
  LeaseMode,
  LeaseOptions,
  LeaseStatus,
  LeaseStore,
  Sequencer,
} from "./api/lease.ts";
export type {
  AnyMachineDefinition,
  CommandContext,
  MachineDefinition,
  MachineQueries,
  ReplicatedMachine,
} from "./api/machine.ts";
export type {
  ClusterHealth,
  ClusterMetrics,
  LeaseMetrics,
  OverdueWork,
  RecipeMetrics,
  RecipeProblem,
  RequestTrace,
  SessionMetrics,
  WorkTrace,
} from "./api/metrics.ts";
export type {
  MessageInfo,
  MessageSelector,
  MessageState,
  NackOptions,
  ProcessOptions,
  Queue,
  QueueHandler,
  QueueMessage,
  QueueOptions,
  QueueStats,
  QueueWorker,
  SendOptions,
  SentMessage,
} from "./api/queue.ts";
export type {
  Election,
  ElectionOptions,
  Leader,
  LeadOptions,
  Lock,
  OnceResult,
  OnceValue,
  ReadWriteLock,
  Semaphore,
  StopOptions,
} from "./api/recipes.ts";
export type {
  ActiveRun,
  RunRecord,
  RunStatus,
  Schedule,
  ScheduleControl,
  ScheduleInfo,
  ScheduleOptions,
  ScheduleRun,
  TriggerOptions,
} from "./api/schedule.ts";
export type { Shard, ShardRunOptions, Shards, ShardsOptions, ShardsStatus } from "./api/shards.ts";
export type { Json, Key, KeySet, KeyValue, RequestOptions, Value } from "./api/types.ts";
export type {
  ChangeEvent,
  DeleteEvent,
  ProgressEvent,
  PutEvent,
  Watch,
  WatchEvent,
  WatchOptions,
} from "./api/watch.ts";
export { connect } from "./connect.ts";
export { CompactedError, ConflictError, LeaseLostError, type LossReason, OverflowError } from "./errors.ts";
export { StaleTermError } from "./fencing/term.ts";
export { parseSequencer } from "./lease/lease.ts";
export { defineMachine } from "./machine.ts";
export { prometheusText } from "./metrics/prometheus.ts";
export { type SharedCluster, shared } from "./shared.ts";
