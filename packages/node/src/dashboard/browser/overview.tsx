/** The overview tab, which shows the cluster's totals, its members and the traffic charts. */
import type { VNode } from "preact";
import { ActionButton } from "./actions.tsx";
import { type Traffic, TrafficChart } from "./charts.tsx";
import type { Member, ProcessAction, Status } from "./model.ts";
import { bytes, Card, number, Table } from "./parts.tsx";

const tones: Record<string, string> = {
  leader: "good",
  follower: "",
  learner: "",
  client: "",
  unreachable: "bad",
  stopped: "bad",
  failed: "bad",
};

export function Overview({ status, traffic }: { status: Status; traffic: Traffic }): VNode {
  const load = traffic.loads.find(({ node }) => node === status.node);
  const totals = {
    Leader: status.leader ?? "none",
    "Cluster version": number(status.version),
    "Raft term": number(status.term),
    Revision: <span class="revision">{status.revision}</span>,
    Keys: number(load?.keys),
    Sessions: number(load?.sessions),
    "Store size": (
      <>
        {load ? bytes(load.usedBytes) : "–"} <small>{load && `of ${bytes(load.quotaBytes)}`}</small>
      </>
    ),
  };
  return (
    <>
      <dl class="totals">
        {Object.entries(totals).map(([label, value]) => (
          <div class="card" key={label}>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      <Card title="Members">
        <Table<Member>
          rows={status.members}
          id="endpoint"
          columns={{
            Node: ({ id }) => <b>{id}</b>,
            Role: ({ role, process = "running", isIsolated }) => {
              const shown = process === "running" ? role : process;
              return (
                <>
                  <span class={`badge ${tones[shown] ?? "warn"}`}>{shown}</span>{" "}
                  {isIsolated && <span class="badge bad">isolated</span>}
                </>
              );
            },
            Term: ({ term }) => number(term),
            "Applied index": ({ appliedIndex }) => number(appliedIndex),
            Lag: ({ lag }) => number(lag),
            Release: ({ release, supportedVersion }) =>
              release === null ? "–" : `${release} (supports ${supportedVersion})`,
            Address: ({ endpoint }) => <code>{endpoint}</code>,
            ...(status.isAdmin && { Actions: (member: Member) => <Actions member={member} /> }),
          }}
        />
      </Card>
      {status.isMonitor && (
        <div class="charts">
          <TrafficChart title="Requests per second" kind="rates" traffic={traffic} />
          <TrafficChart title="Latency (ms)" kind="latencies" traffic={traffic} />
        </div>
      )}
    </>
  );
}

function Actions({ member: { id: node, role, process, isIsolated } }: { member: Member }) {
  const control = (label: string, action: ProcessAction, isPossible: boolean) => (
    <ActionButton
      label={label}
      isPossible={isPossible}
      action={{
        path: "process",
        query: { node, action },
        title: `${label} ${node}`,
        report: () => "Requested.",
      }}
    />
  );
  const transfer = {
    path: "transfer",
    query: { node },
    title: `Make leader: ${node}`,
    warning: "Writes wait briefly during the transfer. Leases are not affected.",
    report: () => `Node ${node} is the leader.`,
  };
  const isAlive = process === "running" || process === "paused";
  return (
    <div class="actions">
      <ActionButton label="Make leader" action={transfer} isPossible={role === "follower" && !isIsolated} />
      {process && (
        <>
          {process === "paused" ? control("Resume", "resume", true) : control("Pause", "pause", isAlive)}
          {isIsolated
            ? control("Reconnect", "reconnect", process !== "failed")
            : control("Isolate", "isolate", process !== "failed")}
          {control("Restart", "restart", isAlive || process === "stopped")}
          {control("Kill", "kill", isAlive)}
        </>
      )}
    </div>
  );
}
