/**
 * @quorate/client connects to a Quorate cluster over the network. It needs no native module.
 */

export type { Clock, Notice, ProblemCode, Standing, WarningCode } from "@quorate/base";
export type {
  CompareOperator,
  Consistency,
  Format,
  GrantEnd,
  Latency,
  MembershipChange,
  RequestKind,
  RequestMetrics,
  StoreLimits,
} from "@quorate/protocol";
export type { CredentialOptions, TlsOptions, TokenOptions } from "@quorate/transport";
export type {
  AddUserOptions,
  ClusterRoles,
  ClusterUsers,
  Permissions,
  RoleInfo,
  UserInfo,
} from "./api/access.ts";
export type {
  Barrier,
  BarrierSetOptions,
  BarrierSetting,
  DoubleBarrier,
  DoubleBarrierOptions,
  Participant,
} from "./api/barrier.ts";
export type { CacheChange, CacheOptions, KeyValueCache } from "./api/cache.ts";
export type {
  ClientOptions,
  Cluster,
  ClusterMember,
  ClusterMembers,
  ClusterSessions,
  ClusterStatus,
  ConnectEnvironmentOptions,
  ConnectOptions,
  Environment,
  MemberChangeOptions,
  MemberList,
  Namespace,
  NodeReport,
  PrefixedNamespace,
  SessionCloseOptions,
  SessionInfo,
  SessionListOptions,
  SessionLostEvent,
  StoreSnapshot,
  TransferOptions,
  TransferResult,
} from "./api/cluster.ts";
export type { Group, GroupJoinOptions, GroupMember, GroupWatchOptions, Registration } from "./api/group.ts";
export type {
  IncrementOptions,
  KeyValueStore,
  ListOptions,
  ListSelection,
  Page,
  PagesOptions,
  PutOptions,
  ReadOptions,
  Txn,
  TxnCompare,
  TxnDelete,
  TxnGet,
  TxnHolds,
  TxnIncrement,
  TxnKeyCompare,
  TxnList,
  TxnNestedResult,
  TxnOp,
  TxnOpResult,
  TxnPut,
  TxnResult,
  TxnSequentialPut,
  TxnTouch,
  UnconditionalPutOptions,
  Updated,
  Updater,
  WriteOptions,
} from "./api/kv.ts";
export type {
  AcquireOptions,
  BreakOptions,
  HealthCheck,
  Lease,
  LeaseCandidate,
  LeaseCheck,
  LeaseGrant,
  LeaseHistoryOptions,
  LeaseInfo,
  LeaseListOptions,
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
  QueryOptions,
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
  DelayOptions,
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
  ReceiveOptions,
  RedriveOptions,
  SendOptions,
  SentMessage,
} from "./api/queue.ts";
export type {
  Election,
  ElectionOptions,
  JobOptions,
  Leader,
  LeadOptions,
  Lock,
  OnceOptions,
  OnceResult,
  OnceValue,
  ReadWriteLock,
  Semaphore,
  SemaphoreOptions,
  StopOptions,
  Work,
  WorkOptions,
} from "./api/recipes.ts";
export type {
  ActiveRun,
  RetryOptions,
  RunProgress,
  RunRecord,
  RunStatus,
  Schedule,
  ScheduleControl,
  ScheduleInfo,
  ScheduleJob,
  ScheduleListOptions,
  ScheduleOptions,
  ScheduleRun,
  TriggerOptions,
} from "./api/schedule.ts";
export type { Shard, ShardRunOptions, Shards, ShardsOptions, ShardsStatus } from "./api/shards.ts";
export type {
  Fence,
  FencedOptions,
  Json,
  Key,
  KeySet,
  KeyValue,
  LimitOptions,
  RequestOptions,
  Value,
} from "./api/types.ts";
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
