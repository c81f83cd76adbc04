/** The node's Prometheus metrics. Counters are updated when events occur, and gauges are computed on each scrape. */

import { type Clock, type Notice, release, type Steps } from "@quorate/base";
import {
  type ClusterMetrics,
  counter,
  gauge,
  histogram,
  histogramSamples,
  labelled,
  type Metric,
  metricLines,
  metricsOf,
  minExportedMs,
  requestLatencySamples,
  type Sample,
} from "@quorate/client/internal";
import type { ClientServer, MachineHost } from "@quorate/kv";
import { createKeyMap, getLease, machineSizes, revision, type StoreState } from "@quorate/kv/machine";
import {
  type ByteString,
  type CommandResult,
  messageStates,
  recipeKey,
  textOfByteString,
} from "@quorate/protocol";
import { type LocalStatus, nodeIdOf, type RaftNode, type Role } from "@quorate/raft";
import type { CredentialStatus } from "@quorate/transport";
import type { DelayMonitor } from "../isolation/delayMonitor.ts";
import { memoryLimitBytes, neededMemoryBytes } from "../isolation/tuning.ts";
import { type AlarmScan, alarmMetric, firstQueueKey, queueRoot } from "../jobs/jobAlarms.ts";
import { readSchedules, scheduleMetrics } from "../jobs/scheduleMetrics.ts";
import { selectNames } from "../jobs/userData.ts";
import type { NodeControl } from "../nodeControl.ts";

export interface MetricSources {
  readonly raft: RaftNode<CommandResult>;
  readonly host: MachineHost;
  readonly server: ClientServer;
  readonly node: Pick<NodeControl, "status">;
  readonly clock: Clock;
  readonly delays?: DelayMonitor;
  readonly credentialStatus?: (() => CredentialStatus) | undefined;
  /** The metrics of the local client. */
  readonly metrics: () => ClusterMetrics;
}

const roles: readonly Role[] = ["follower", "preCandidate", "candidate", "leader"];
/** Limits how many leases, schedules or queues get their own time series, so that the response is bounded. */
const maxNames = 1_000;
/** A lock that is granted this often has a lasting name, however briefly it is held. */
const minExportedGrants = 10;
const leasesPerStep = 256;
/** What can precede a role's prefix in the name of a lease. */
const leaseRoots = [
  "",
  ...["double-barrier", "group", "once", "schedule", "shards"].map((kind) => recipeKey(kind, "")),
];

export class NodeMetrics {
  readonly #sources: MetricSources;
  readonly #alarms: AlarmScan;
  #role: Role = "follower";
  #leaderSinceMs: number | undefined;
  #elections = 0;
  #electionsLost = 0;
  #leaderChanges = 0;
  #leader: string | undefined;
  #snapshots = { taken: 0, installed: 0, failed: 0 };

  /** Subscribes to events for the lifetime of the node. */
  constructor(sources: MetricSources, alarms: AlarmScan) {
    this.#alarms = alarms;
    this.#sources = sources;
    sources.raft.observe((event) => {
      switch (event.kind) {
        case "roleChanged":
          this.#roleChanged(event.role, event.leader);
          break;
        case "snapshotTaken":
          this.#snapshots.taken += 1;
          break;
        case "snapshotInstalled":
          this.#snapshots.installed += 1;
          break;
        case "snapshotFailed":
          this.#snapshots.failed += 1;
          break;
        default:
          break;
      }
    });
  }

  /** Returns the metrics in the Prometheus text format. */
  *text(): Steps<string> {
    const { raft, host } = this.#sources;
    // While the node replays its log, the store names former holders, and schedules look overdue.
    const limit = raft.hasCaughtUp ? maxNames : 0;
    const schedules = yield* readSchedules(host.store, limit);
    const leases = yield* this.#leases(limit);
    const queues = yield* this.#queues(limit);
    const alarms = raft.hasCaughtUp ? (yield* this.#alarms.read(maxNames)).alarms : [];
    const status = raft.status();
    const metrics = [
      ...this.#raft(status),
      ...delays(this.#sources.delays),
      ...this.#elected(),
      ...peers(status),
      ...credentials(this.#sources.credentialStatus?.()),
      ...this.#snapshotCounts(status),
      ...this.#store(),
      ...this.#load(),
      ...diskSpace(status),
      ...leases,
      ...scheduleMetrics(schedules),
      ...queues,
      alarmMetric(alarms),
      ...metricsOf(this.#sources.metrics()),
    ];
    let text = "";
    for (const line of metricLines(metrics)) {
      text += line;
      yield;
    }
    return text;
  }

  #roleChanged(role: Role, leader: string | undefined): void {
    if (role === "candidate" && this.#role !== "candidate") this.#elections += 1;
    if (this.#role === "candidate" && role !== "leader" && role !== "candidate") this.#electionsLost += 1;
    if (role === "leader" && this.#role !== "leader") this.#leaderSinceMs = this.#sources.clock.nowMs();
    if (role !== "leader") this.#leaderSinceMs = undefined;
    if (leader !== undefined && leader !== this.#leader) {
      this.#leaderChanges += 1;
      this.#leader = leader;
    }
    this.#role = role;
  }

  #raft(status: LocalStatus): readonly Metric[] {
    return [
      gauge(
        "raft_role",
        "1 for the current role of this node",
        roles.map((role) => ({ labels: { role }, value: Number(role === status.role) })),
      ),
      gauge(
        "ready",
        "1 if this node is ready, as reported by /readyz",
        Number(status.notReadyReason === undefined),
      ),
      warningMetric(this.#sources.node.status().warnings),
      gauge("raft_term", "Current Raft term", status.term),
      gauge(
        "raft_has_leader",
        "1 if this node knows a leader (absent on a plain client)",
        status.standing === "client" ? [] : Number(status.leader !== undefined),
      ),
      gauge(
        "raft_recovering",
        "1 if this node lost acknowledged entries and cannot vote yet",
        Number(status.recoveryTarget !== undefined),
      ),
      gauge("raft_last_index", "Index of the last log entry", status.lastIndex),
      gauge("raft_durable_index", "Index of the last entry synced to disk", status.durableIndex),
      gauge("raft_commit_index", "Index of the last entry known to be committed", status.commitIndex),
      gauge("raft_applied_index", "Index of the last applied entry", status.appliedIndex),
      gauge("raft_compacted_index", "Index of the last compacted entry", status.compactedIndex),
    ];
  }

  #elected(): readonly Metric[] {
    const sinceMs = this.#leaderSinceMs;
    const tenureMs = sinceMs === undefined ? 0 : this.#sources.clock.nowMs() - sinceMs;
    return [
      gauge(
        "raft_leader_tenure_seconds",
        "Time since this node became leader, or 0 if it is not the leader",
        tenureMs / 1_000,
      ),
      counter("raft_elections_started_total", "Elections that this node started", this.#elections),
      counter("raft_elections_lost_total", "Elections that this node started and lost", this.#electionsLost),
      counter("raft_leader_changes_total", "Leader changes seen by this node", this.#leaderChanges),
    ];
  }

  #snapshotCounts({ snapshot }: LocalStatus): readonly Metric[] {
    const { taken, installed, failed } = this.#snapshots;
    return [
      gauge(
        "raft_snapshot_index",
        "Index of the last entry in the newest snapshot, or 0",
        snapshot?.index ?? 0,
      ),
      gauge("raft_snapshot_bytes", "Size of the newest snapshot", snapshot?.bytes ?? 0),
      counter("raft_snapshots_taken_total", "Snapshots that this node took", taken),
      counter("raft_snapshots_installed_total", "Snapshots received from a leader and installed", installed),
      counter("raft_snapshots_failed_total", "Snapshots that failed", failed),
    ];
  }

  #store(): readonly Metric[] {
    const { host, server } = this.#sources;
    const machines = machineSizes(host.store.machines);
    const eachMachine = (field: "imageBytes" | "commandBytes"): readonly Sample[] =>
      machines.map((machine) => ({ labels: { name: machine.name }, value: machine[field] }));
    return [
      gauge("build_info", "The release of this node", [{ labels: { release }, value: 1 }]),
      gauge("cluster_version", "Cluster version on this node", host.store.version),
      gauge(
        "supported_cluster_version",
        "Newest cluster version of this release",
        host.store.supportedVersion,
      ),
      gauge("store_revision", "Store revision on this node", revision(host.store)),
      gauge("store_keys", "Keys in the store", host.store.pairs.size),
      gauge("store_sessions", "Sessions in the store", host.store.sessions.size),
      gauge(
        "machine_image_bytes",
        "Size of a machine's state when it was last saved",
        eachMachine("imageBytes"),
      ),
      gauge(
        "machine_command_bytes",
        "Size of a machine's commands since its state was saved",
        eachMachine("commandBytes"),
      ),
      counter("sessions_expired_total", "Session expiries applied by this process", server.sessionsExpired),
      gauge("server_connections", "Open client connections", server.connections),
      gauge("server_requests_in_flight", "Client requests in flight", server.requestsInFlight),
      counter("server_denials_total", "Denied requests and rejected tokens", server.access.audit.denials),
    ];
  }

  #load(): readonly Metric[] {
    const { host, server, raft } = this.#sources;
    const { bytes, leaseBytes, limits } = host.store;
    const shared = server.access.accounts.report();
    const eachLimit = (field: "used" | "ratio"): readonly Sample[] =>
      shared.map((usage) => ({ labels: { limit: usage.name }, value: usage[field] }));
    return [
      gauge("limit_used", "How much all clients hold of a shared limit", eachLimit("used")),
      gauge(
        "limit_usage_ratio",
        "The used part of a shared limit or of one user's share, whichever is larger",
        eachLimit("ratio"),
      ),
      gauge("store_used_bytes", "Bytes that count towards the quota", bytes + leaseBytes),
      gauge("store_quota_bytes", "The quota of the store", limits.quotaBytes),
      gauge(
        "memory_needed_bytes",
        "The memory that this node needs with a full quota",
        neededMemoryBytes(limits.quotaBytes),
      ),
      gauge("memory_limit_bytes", "The memory of this node's container or host", memoryLimitBytes()),
      histogram(
        "server_request_duration_seconds",
        "Duration of the client requests that this node served",
        requestLatencySamples(server.requestCounts.read()),
      ),
      // Report `TIMED_OUT` even while its count is 0, so that a query for the failure rate always has a result.
      counter(
        "server_request_failures_total",
        "Client requests that failed on this node or were redirected, by error code",
        labelled("code", { TIMED_OUT: 0, ...server.requestCounts.failures }),
      ),
      histogram(
        "disk_write_duration_seconds",
        "Duration of log writes, including their syncs",
        histogramSamples(raft.logWrites()),
      ),
    ];
  }

  *#queues(limit: number): Steps<Metric[]> {
    const { host, clock } = this.#sources;
    const messages: Sample[] = [];
    const ages: Sample[] = [];
    const workers: Sample[] = [];
    const rates: Sample[] = [];
    const firstFrom = (from: ByteString) => firstQueueKey(host, from, clock.wallMs());
    for (const key of yield* selectNames(host.store, [queueRoot], limit, firstFrom)) {
      const queue = host.queues.report(key.slice(queueRoot.length), clock.wallMs());
      const labels = { name: textOfByteString(queue.name) };
      for (const state of messageStates) messages.push({ labels: { ...labels, state }, value: queue[state] });
      ages.push({ labels, value: queue.oldestReadyAgeMs / 1_000 });
      workers.push({ labels, value: queue.workers });
      rates.push({ labels, value: queue.ackedPerMinute / 60 });
      yield;
    }
    return [
      gauge("queue_messages", "Messages in a queue that is in use", messages),
      gauge("queue_oldest_ready_seconds", "Age of the oldest ready message", ages),
      gauge("queue_workers", "Clients that received in the last minute", workers),
      gauge("queue_ack_rate", "Acks per second, averaged over a minute", rates),
    ];
  }

  *#leases(limit: number): Steps<readonly Metric[]> {
    const { host, server, clock } = this.#sources;
    const select = (names: { getPairOrNextHigher(from: ByteString): [ByteString, unknown] | undefined }) =>
      selectNames(host.store, leaseRoots, limit, (from) => names.getPairOrNextHigher(from)?.[0]);
    const allFlapping = createKeyMap<true>();
    for (const name of server.leadership.current?.ready?.flapping.names ?? []) {
      yield void allFlapping.set(name, true);
    }
    const flapping = yield* select(allFlapping);
    // Elections are selected on their own, so that no number of other leases can displace one.
    const { elections, others } = yield* exportedLeases(host.store, clock.wallMs());
    const leases = [...(yield* select(elections)), ...(yield* select(others))]
      .filter((name) => host.store.leases.has(name))
      .map((name) => ({ ...getLease(host.store, name), name: textOfByteString(name) }));
    const each = (value: (lease: (typeof leases)[number]) => number): readonly Sample[] =>
      leases.map((lease) => ({ labels: { name: lease.name }, value: value(lease) }));
    return [
      gauge("store_leases", "Lease names in the store", host.store.leases.size),
      counter(
        "lease_ends_total",
        "Lease grants that ended, as seen by this process, by reason",
        labelled("end", Object.fromEntries(server.grantsEnded)),
      ),
      gauge(
        "lease_flapping",
        "1 for each lease that is lost repeatedly (leader only)",
        flapping.map((name) => ({ labels: { name: textOfByteString(name) }, value: 1 })),
      ),
      gauge(
        "leader_election_master_status",
        "1 if the lease is held, by lease name and holder",
        leases.map(({ name, holder, state }) => ({
          labels: { name, holder: textOfByteString(holder) },
          value: Number(state === "held" || state === "ending"),
        })),
      ),
      gauge(
        "lease_term",
        "Fencing token of the last grant",
        each(({ term }) => term),
      ),
      gauge(
        "lease_waiters",
        "Number of waiters for the lease",
        each(({ waiting }) => waiting),
      ),
      counter(
        "lease_transitions_total",
        "Number of times the lease was granted",
        each(({ transitions }) => transitions),
      ),
    ];
  }
}

/** A name for each order or request must not become a time series, because Prometheus keeps each one for hours. */
function* exportedLeases({ leases }: StoreState, wallMs: number) {
  const elections = createKeyMap<true>();
  const others = createKeyMap<true>();
  let seen = 0;
  for (const { name, grants, queue, transitions } of leases.clone().values()) {
    if (++seen % leasesPerStep === 0) yield;
    const first = grants[0] ?? queue[0];
    if (first === undefined) continue;
    const isLasting = transitions >= minExportedGrants || wallMs - (first.fromMs || wallMs) >= minExportedMs;
    if (first.isElection) elections.set(name, true);
    else if (isLasting) others.set(name, true);
  }
  return { elections, others };
}

function warningMetric(warnings: readonly Notice[]): Metric {
  const codes = new Set(warnings.map(({ code }) => code));
  return gauge(
    "warning",
    "1 for each code among the current warnings of this node",
    [...codes].map((code) => ({ labels: { code }, value: 1 })),
  );
}

function peers({ peers: list }: LocalStatus): readonly Metric[] {
  const each = (value: (peer: (typeof list)[number]) => number): readonly Sample[] =>
    list.map((peer) => ({ labels: { peer: nodeIdOf(peer.member) }, value: value(peer) }));
  return [
    gauge(
      "raft_peer_connected",
      "1 if the peer is connected",
      each((peer) => Number(peer.connected)),
    ),
    gauge(
      "raft_peer_match_index",
      "Highest index known to be replicated on the peer (0 unless this node is the leader)",
      each((peer) => peer.matchIndex ?? 0),
    ),
  ];
}

/** A node without a disk has no samples. */
function diskSpace({ disk }: LocalStatus): readonly Metric[] {
  return [
    gauge("disk_free_bytes", "Free space on the file system of the data directory", disk?.freeBytes ?? []),
    gauge("disk_size_bytes", "Size of the file system of the data directory", disk?.sizeBytes ?? []),
    gauge("disk_needed_bytes", "Free space below which the cluster refuses growth", disk?.neededBytes ?? []),
  ];
}

function delays(monitor: DelayMonitor | undefined): readonly Metric[] {
  if (monitor === undefined) return [];
  return [
    gauge(
      "event_loop_delay_seconds",
      "Longest recent delay of the node's event loop",
      monitor.longestMs("eventLoop") / 1_000,
    ),
    gauge(
      "thread_pool_delay_seconds",
      "Longest recent wait for the node's thread pool",
      monitor.longestMs("threadPool") / 1_000,
    ),
  ];
}

function credentials(status: CredentialStatus | undefined): readonly Metric[] {
  return [
    gauge(
      "certificate_expiry_timestamp_seconds",
      "Unix time at which the node's certificate or a trusted authority expires",
      (status?.certificates ?? []).map(({ kind, fingerprint, expiresAtMs }) => ({
        labels: { certificate: kind, fingerprint },
        value: expiresAtMs / 1_000,
      })),
    ),
  ];
}
