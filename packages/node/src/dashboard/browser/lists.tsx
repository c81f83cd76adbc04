/** The tabs that are plain tables. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { KeyRow, QueueRow, ScheduleRow, SessionRow, ShardsRow } from "./model.ts";
import { bytes, duration, List, number, Table, time } from "./parts.tsx";

export function Keys({ prefix }: { prefix: string }): VNode {
  const [open, setOpen] = useState("");
  return (
    <List<KeyRow> title="Keys" path="keys" prefix={prefix} open={open}>
      {({ rows }) => (
        <Table
          rows={rows}
          id="name"
          columns={{
            Key: ({ name }) => (
              <button
                type="button"
                class="link"
                aria-expanded={open === name}
                onClick={() => setOpen(open === name ? "" : name)}
              >
                {name}
              </button>
            ),
            Value: ({ name, value }) => <code class={open === name ? "value open" : "value"}>{value}</code>,
            Format: (row) => row.format,
            Size: (row) => bytes(row.bytes),
            Version: (row) => number(row.version),
            Revision: (row) => row.modRevision,
          }}
        />
      )}
    </List>
  );
}

export function Sessions(): VNode {
  return (
    <List<SessionRow> title="Sessions" path="sessions" prefix="">
      {({ rows }) => (
        <Table
          rows={rows}
          id="session"
          columns={{
            Session: (row) => row.session,
            User: (row) => row.user || "–",
            Holder: (row) => row.holder || "–",
            TTL: (row) => (row.ttlMs ? duration(row.ttlMs) : "infinite"),
            "Leases held": (row) => row.held,
            "Leases awaited": (row) => row.waiting,
            "Attached keys": (row) => row.keys,
          }}
        />
      )}
    </List>
  );
}

export function Schedules({ prefix }: { prefix: string }): VNode {
  return (
    <List<ScheduleRow> title="Schedules" path="schedules" prefix={prefix}>
      {({ rows }) => (
        <Table
          rows={rows}
          id="name"
          columns={{
            Name: (row) => <b>{row.name}</b>,
            Expression: (row) => <code>{row.cron}</code>,
            Runner: (row) => row.runner ?? <span class="badge bad">none</span>,
            Standbys: (row) => row.standbys,
            "Next run": (row) => time(row.nextMs),
            "Last completed": (row) => time(row.lastCompletedMs),
            Running: (row) => row.active,
            Completed: (row) => number(row.completed),
            Failed: (row) => number(row.failed),
            Missed: (row) => number(row.missed),
          }}
        />
      )}
    </List>
  );
}

export function Shards({ prefix }: { prefix: string }): VNode {
  const owners = ({ shards, total }: ShardsRow) => (
    <div class="chips">
      {shards.map(({ key, owner }) => (
        <span key={key} class={owner ? "badge" : "badge bad"}>
          <b>{key}</b> {owner ? `${owner.holder}, term ${owner.term}` : "no owner"}
        </span>
      ))}
      {total > shards.length && `and ${number(total - shards.length)} more`}
    </div>
  );
  return (
    <List<ShardsRow> title="Shards" path="shards" prefix={prefix}>
      {({ rows }) => (
        <Table
          rows={rows}
          id="name"
          columns={{
            Name: (row) => <b>{row.name}</b>,
            Workers: (row) => row.workers,
            Shards: (row) => number(row.total),
            Owners: owners,
          }}
        />
      )}
    </List>
  );
}

export function Queues({ prefix }: { prefix: string }): VNode {
  const count =
    (part: string) =>
    ({ counts }: QueueRow) =>
      number(counts[part]);
  return (
    <List<QueueRow> title="Queues" path="queues" prefix={prefix}>
      {({ rows }) => (
        <Table
          rows={rows}
          id="name"
          columns={{
            Name: (row) => <b>{row.name}</b>,
            Ready: count("ready"),
            Delayed: count("delayed"),
            "In flight": count("inFlight"),
            Dead: count("dead"),
            "Waiting receivers": count("waiting"),
          }}
        />
      )}
    </List>
  );
}
