/** The tabs that are plain tables. */
import type { VNode } from "preact";
import { useContext, useState } from "preact/hooks";
import type { FolderRow, GroupRow, KeyRow, SessionRow, ShardsRow } from "./model.ts";
import { Filter, List } from "./pagedList.tsx";
import { bytes, duration, linkTo, number, Table, visible } from "./parts.tsx";

/** `name` is the open folder. */
export function Keys({ name }: { name: string | undefined }): VNode {
  const { prefix } = useContext(Filter);
  const [open, setOpen] = useState("");
  const [showsInternal, setShowsInternal] = useState(false);
  const folder = name ?? prefix;
  const setFolder = (chosen: string): void => {
    location.hash = chosen === prefix ? "#keys" : linkTo("keys", chosen);
  };
  const tools = (
    <>
      <Path root={folder.startsWith(prefix) ? prefix : ""} folder={folder} select={setFolder} />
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
      title={visible(row.name)}
      aria-expanded={row.kind === "key" ? open === row.id : undefined}
      onClick={() => (row.kind === "key" ? setOpen(open === row.id ? "" : row.id) : setFolder(row.name))}
    >
      {visible(row.name.slice(folder.lastIndexOf("/") + 1) || row.name)}
    </button>
  );
  const value = (row: KeyRow | FolderRow) =>
    row.kind === "key" ? (
      <code class={open === row.id ? "value open" : "value"}>{row.value}</code>
    ) : (
      <span class="value muted">{`${number(row.keys)} ${row.keys === 1 ? "key" : "keys"}`}</span>
    );
  const query = { open, ...(showsInternal && { internal: "true" }) };
  return (
    <List<KeyRow | FolderRow> title="Keys" path="keys" prefix={name} query={query} tools={tools}>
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
            {visible(part) || "All keys"}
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

/** If `name` is set, only this set of shards is shown. */
export function Shards({ name }: { name: string | undefined }): VNode {
  const only = name !== undefined && {
    prefix: `${name}#`,
    empty: "This set of shards does not exist.",
    tools: <a href="#workers">All shards</a>,
  };
  const owners = ({ shards, total }: ShardsRow) => (
    <div class="chips owners">
      {shards.map(({ key, owner }) => (
        <span key={key} class={owner ? "badge" : "badge bad"}>
          <b>{key}</b> {owner ? `${owner.holder}, term ${owner.term}` : "no owner"}
        </span>
      ))}
      {total > shards.length && `and ${number(total - shards.length)} more`}
    </div>
  );
  return (
    <List<ShardsRow> title="Shards" path="shards" {...only}>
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

export function Groups(): VNode {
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
    <List<GroupRow> title="Groups" path="groups">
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
