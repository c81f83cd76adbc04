/** The tabs that are plain tables. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { FolderRow, GroupRow, KeyRow, SessionRow, ShardsRow } from "./model.ts";
import { bytes, duration, List, number, Table } from "./parts.tsx";

export function Keys({ prefix }: { prefix: string }): VNode {
  const [open, setOpen] = useState("");
  const [folder, setFolder] = useState(prefix);
  const [showsInternal, setShowsInternal] = useState(false);
  const tools = (
    <>
      <Path root={prefix} folder={folder} select={setFolder} />
      <label class="muted">
        <input type="checkbox" checked={showsInternal} onChange={() => setShowsInternal(!showsInternal)} />{" "}
        Show internal keys
      </label>
    </>
  );
  const label = (row: KeyRow | FolderRow) => (
    <button
      type="button"
      class={row.kind === "key" ? "link" : "link folder"}
      title={row.name}
      aria-expanded={row.kind === "key" ? open === row.name : undefined}
      onClick={() => (row.kind === "key" ? setOpen(open === row.name ? "" : row.name) : setFolder(row.name))}
    >
      {row.name.slice(folder.lastIndexOf("/") + 1) || row.name}
    </button>
  );
  const value = (row: KeyRow | FolderRow) =>
    row.kind === "key" ? (
      <code class={open === row.name ? "value open" : "value"}>{row.value}</code>
    ) : (
      <span class="value muted">{`${number(row.keys)} ${row.keys === 1 ? "key" : "keys"}`}</span>
    );
  const query = { open, ...(showsInternal && { internal: "true" }) };
  return (
    <List<KeyRow | FolderRow> title="Keys" path="keys" prefix={folder} query={query} tools={tools}>
      {({ rows }) => (
        <Table
          rows={rows}
          id="name"
          columns={{
            Key: label,
            Value: value,
            Format: (row) => row.kind === "key" && row.format,
            Size: (row) => row.kind === "key" && bytes(row.bytes),
            Version: (row) => row.kind === "key" && number(row.version),
            Revision: (row) => row.kind === "key" && row.modRevision,
          }}
        />
      )}
    </List>
  );
}

/** Shows a button for each folder from `root` down to `folder`. */
function Path({ root, folder, select }: { root: string; folder: string; select(folder: string): void }) {
  const parts = [root, ...(folder.slice(root.length).match(/[^/]*\//g) ?? [])];
  return (
    <span class="path">
      {parts.map((part, at) => {
        const path = parts.slice(0, at + 1).join("");
        return (
          <button key={path} type="button" disabled={path === folder} onClick={() => select(path)}>
            {part || "All keys"}
          </button>
        );
      })}
    </span>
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

export function Groups({ prefix }: { prefix: string }): VNode {
  const members = ({ members, total }: GroupRow) => (
    <div class="chips">
      {members.map(({ id, data }) => (
        <span key={id} class="badge" title={data}>
          <b>{id}</b> {data}
        </span>
      ))}
      {total > members.length && `and ${number(total - members.length)} more`}
    </div>
  );
  return (
    <List<GroupRow> title="Groups" path="groups" prefix={prefix}>
      {({ rows }) => (
        <Table
          rows={rows}
          id="name"
          columns={{ Name: (row) => <b>{row.name}</b>, Size: (row) => number(row.total), Members: members }}
        />
      )}
    </List>
  );
}
