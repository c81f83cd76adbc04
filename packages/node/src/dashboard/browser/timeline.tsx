/** The timeline of lease holders. Each row expands to a table of the same data, which screen readers can read. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type Action, ActionButton } from "./actions.tsx";
import type { Grant, LeaseRow } from "./model.ts";
import { List } from "./pagedList.tsx";
import { duration, type Shown, Table, time, visible } from "./parts.tsx";

const spans = {
  "Fit history": 0,
  "1 minute": 60_000,
  "15 minutes": 900_000,
  "1 hour": 3_600_000,
  "24 hours": 86_400_000,
};
const cleanEnds = ["released", "cancelled", "closed"];
const reasons: Record<string, string> = {
  released: "the holder released it",
  cancelled: "the client cancelled the request",
  closed: "the client closed its session",
  expired: "the session was not renewed in time",
  crashed: "the holder's process ended",
  disconnected: "the holder's connection broke",
  revoked: "an administrator broke it",
  forced: "an administrator broke it without a delay",
  unclaimed: "the waiter did not claim it",
  preempted: "a higher-ranked waiter took it",
  lost: "the holder's own deadline passed",
};

interface Span {
  readonly fromMs: number;
  readonly toMs: number;
}

/** If `name` is set, only this lease is shown. */
export function Timeline({ name, isAdmin }: { name: string | undefined; isAdmin: boolean }): VNode {
  const [spanMs, setSpanMs] = useState(0);
  const picker = (
    <select aria-label="Time span" onChange={(event) => setSpanMs(Number(event.currentTarget.value))}>
      {Object.entries(spans).map(([label, ms]) => (
        <option key={label} value={ms}>
          {label}
        </option>
      ))}
    </select>
  );
  const only = name !== undefined && {
    prefix: name,
    query: { exact: "true" },
    empty: `The lease "${name}" has no holder and no history.`,
    tools: (
      <>
        <a href="#leases">All leases</a> {picker}
      </>
    ),
  };
  return (
    <List<LeaseRow> title="Lease holders" path="leases" steadyBy="name" tools={picker} {...only}>
      {({ rows, nowMs }) => {
        const starts = rows.flatMap(({ grants }) => grants.map(({ fromMs }) => fromMs || nowMs));
        const widthMs = spanMs || Math.max(10_000, nowMs - Math.min(...starts));
        const span = { fromMs: nowMs - widthMs, toMs: nowMs };
        return (
          <div class="scroll">
            <div class="lease axis">
              <span>Lease</span>
              <div>
                {[0, 1, 2, 3, 4].map((tick) => (
                  <span key={tick}>{time(span.fromMs + (tick * widthMs) / 4)}</span>
                ))}
              </div>
              <span>Now</span>
            </div>
            {rows.map((lease) => (
              <Lease key={lease.name} lease={lease} span={span} isAdmin={isAdmin} />
            ))}
          </div>
        );
      }}
    </List>
  );
}

/** Names the grants that the page shows, so that a later holder keeps the lease. */
function breakOf({ name, grants, holders, isEndless }: LeaseRow): Action {
  const held = grants.filter(({ end }) => end === undefined);
  const names = held.map(({ holder }) => holder).join(", ");
  const others = holders > held.length ? ` The other ${holders - held.length} holders keep it.` : "";
  const effect = isEndless
    ? 'A holder without a TTL is only notified, and keeps the lease until it releases it. To end it at once, run "quorate lease break" with --force.'
    : "The next waiter gets the lease after the holder has stopped or its deadline has passed.";
  return {
    path: "break",
    query: { name, terms: held.map(({ term }) => term).join() },
    title: `Break ${name}`,
    warning: `This revokes the lease of ${names}.${others} ${effect}`,
    report: (count) => (count === 0 ? `The lease is no longer held by ${names}.` : `Revoked. ${effect}`),
  };
}

function Lease({ lease, span, isAdmin }: { lease: Shown<LeaseRow>; span: Span; isAdmin: boolean }) {
  const [isOpen, setOpen] = useState(false);
  const { name, grants, holders, waiting, state } = lease;
  const holder = holders > 1 ? `${holders} holders` : grants.find(({ end }) => end === undefined)?.holder;
  return (
    <article aria-label={name} inert={lease.isGone === true}>
      <div class="lease">
        <button
          type="button"
          class="link"
          title={name}
          aria-expanded={isOpen}
          onClick={() => setOpen(!isOpen)}
        >
          {visible(name.replace(/^quorate\//, "…/"))}
        </button>
        <div class="track">
          {lanesOf(grants, span).map((lane) => (
            <div class="lane" key={lane[0]?.term}>
              {lane.map((grant) => (
                <Bar key={grant.term} grant={grant} span={span} />
              ))}
            </div>
          ))}
        </div>
        <span class="holder">
          {holder} {state !== "held" && <span class="badge">{state}</span>}{" "}
          {waiting > 0 && <span class="badge">{waiting} waiting</span>}
        </span>
        {isAdmin && <ActionButton label="Break" action={breakOf(lease)} isPossible={holders > 0} />}
      </div>
      {isOpen && <History lease={lease} nowMs={span.toMs} />}
    </article>
  );
}

/**
 * Arranges grants in rows (lanes), because shared grants can overlap in time. Each grant goes into the first free lane.
 */
function lanesOf(grants: readonly Grant[], span: Span): Grant[][] {
  const lanes: Grant[][] = [];
  for (const grant of grants.toSorted((a, b) => a.term - b.term)) {
    if ((grant.toMs ?? span.toMs) < span.fromMs) continue;
    const lane = lanes.find((each) => (each.at(-1)?.toMs ?? Infinity) <= grant.fromMs);
    if (lane === undefined) lanes.push([grant]);
    else lane.push(grant);
  }
  return lanes;
}

function Bar({ grant, span }: { grant: Grant; span: Span }) {
  const { holder, term, fromMs, toMs = span.toMs, end } = grant;
  const percent = (ms: number) =>
    100 * Math.min(1, Math.max(0, (ms - span.fromMs) / (span.toMs - span.fromMs)));
  const hash = [...holder].reduce((sum, character) => (sum * 31 + character.charCodeAt(0)) % 6, 0);
  const style = {
    right: `${100 - percent(toMs)}%`,
    width: `${percent(toMs) - percent(fromMs)}%`,
    "--hue": [232, 165, 42, 280, 198, 100][hash],
  };
  return (
    <div
      class={end && !cleanEnds.includes(end) ? "bar unclean" : "bar"}
      style={style}
      title={`${holder}, term ${term}, from ${time(fromMs)}. ${endOf(grant)}`}
    >
      <span>
        <b>{holder}</b> term {term}
      </span>
      {end && <em>{end}</em>}
    </div>
  );
}

function endOf({ end }: Grant): string {
  return end === undefined ? "Still held" : `${end}: ${reasons[end]}`;
}

function History({ lease: { grants, waiters, waiting }, nowMs }: { lease: LeaseRow; nowMs: number }) {
  return (
    <div class="history">
      <Table
        rows={grants.toReversed()}
        id="term"
        columns={{
          Term: (grant) => grant.term,
          Holder: (grant) => grant.holder,
          From: (grant) => time(grant.fromMs),
          Until: (grant) => time(grant.toMs),
          Duration: ({ fromMs, toMs = nowMs }) => (fromMs ? duration(Math.max(0, toMs - fromMs)) : "–"),
          "Why it ended": endOf,
        }}
      />
      <p>
        Waiters, in order: {waiters.join(", ") || "none"}
        {waiting > waiters.length && ` and ${waiting - waiters.length} more`}
      </p>
    </div>
  );
}
