/** Turns results into Markdown tables and SVG plots. */
import { readFileSync, writeFileSync } from "node:fs";
import * as Plot from "@observablehq/plot";
import { parseHTML } from "linkedom";
import { median, pairedRatios, quantile, type Result, type Results, valuesOf } from "./results.ts";

const format = (value: number): string => value.toLocaleString("en-US", { maximumSignificantDigits: 3 });
const unique = (texts: string[]): string[] => [...new Set(texts)];
const peersOf = (rows: Result[]): string[] =>
  unique(rows.flatMap((row) => Object.keys({ ...row.samples, ...row.problems })));
const conditionsOf = (rows: Result[]): string =>
  unique(rows.flatMap((row) => row.conditions))
    .map((line) => `- ${line}`)
    .join("\n");
const ownPeers = [
  "quorate",
  "connection",
  "no-witness",
  "hosts",
  "embedded",
  "+ttl",
  "+connection",
  "+process",
];
const etcdLabels = { quorate: "Quorate", etcd: "etcd, Go client", etcd3: "etcd, npm client" };
/** The panels of the README's plot, by scenario. Each has a title and labels that need no other page. */
const overview: Record<string, [title: string, labels: Record<string, string>]> = {
  "put-64": ["Writes, 64 at a time", etcdLabels],
  "get-64": ["Linearizable reads, 64 at a time", etcdLabels],
  "put-latency": ["Median time of one write", etcdLabels],
  "put-64k": ["Writes of 64 KiB, 16 at a time", etcdLabels],
  "lock-each": ["Lock and unlock, 64 locks at a time", { ...etcdLabels, redlock: "Redis (Redlock)" }],
  "killed-lock": [
    "Takeover from a killed holder, TTL 3 s",
    {
      quorate: "Quorate, node on its host",
      "no-witness": "Quorate, no node on its host",
      etcd: "etcd",
      redlock: "Redis (Redlock)",
      postgresql: "PostgreSQL, one server",
    },
  ],
};
/** The columns of the group `wide`, by peer. Each has a heading, and the peer that it is divided by. */
const wideColumns: Record<string, [heading: string, divisor: string]> = {
  join: ["Embedded", "etcd"],
  quorate: ["Connected", "etcd"],
  port: ["etcd port", "etcd"],
  etcd: ["etcd", ""],
  cli: ["CLI", "etcdctl"],
  nestjs: ["NestJS", "etcd"],
  node24: ["Node.js 24", "etcd"],
  tls: ["TLS", "etcd-tls"],
  "port-tls": ["etcd port, TLS", "etcd-tls"],
};
const legend =
  "Cells show the median and the quartiles of the runs. " +
  "A bold ratio is the median of Quorate's result divided by that peer's in the same round, with its quartiles. " +
  "More is better for ops/s, and less is better for other units.";

function markdown(head: string[], rows: string[][]): string {
  return [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}

/** Returns the peers whose results a cell divides. A peer that is not in the result leaves the ratio out. */
function ratioOf(result: Result, peer: string): [dividend: string, divisor: string] {
  if (result.group === "wide" && peer !== "baseline") return [peer, wideColumns[peer]?.[1] ?? ""];
  const own = ["embedded", "hosts"].find((name) => name in result.samples) ?? "quorate";
  return [own, peer === own ? "" : peer];
}

export function cell(result: Result, peer: string): string {
  const values = valuesOf(result, peer);
  if (values.length === 0) return result.problems[peer]?.split(":")[0] ?? "";
  const ratios = pairedRatios(result, ...ratioOf(result, peer));
  const ratio = ratios.length > 0 ? ` **${format(median(ratios))}×**${spread(ratios)}` : "";
  const elections = result.samples[peer]?.reduce((sum, sample) => sum + (sample.elections ?? 0), 0);
  return `${format(median(values))}${spread(values)}${ratio}${elections ? `, ${elections} elections` : ""}`;
}

function spread(values: readonly number[]): string {
  return values.length > 1 ? ` (${format(quantile(values, 0.25))}–${format(quantile(values, 0.75))})` : "";
}

function table(rows: Result[], peers = peersOf(rows)): string {
  return markdown(
    ["Scenario", ...peers],
    rows.map((row) => [`${row.title} (${row.unit})`, ...peers.map((peer) => cell(row, peer))]),
  );
}

function duration(micros: number): string {
  if (micros < 999.5) return `${format(micros)}\u00a0µs`;
  return micros < 999_500 ? `${format(micros / 1e3)}\u00a0ms` : `${format(micros / 1e6)}\u00a0s`;
}

/** Leaves out the quartiles, and the peers that only provide a ratio. Adds a line for an elapsed time. */
function wideTable(results: Result[]): string {
  const rows = results.flatMap((row) => {
    const samples = Object.entries(row.samples).map(([peer, own]) => [
      peer,
      own.map(({ elapsedMs }) => ({ value: 1_000 * Number(elapsedMs) })),
    ]);
    const elapsed = { ...row, title: `${row.title}, elapsed`, samples: Object.fromEntries(samples) };
    return Object.values(row.samples)[0]?.[0]?.elapsedMs === undefined ? [row] : [row, elapsed];
  });
  const compact = (row: Result, peer: string): string => {
    if (!(peer in row.samples)) return cell(row, peer);
    const ratio = median(pairedRatios(row, ...ratioOf(row, peer)));
    const times = `${ratio.toLocaleString("en-US", { maximumSignificantDigits: 2 })}×`;
    const cost = duration(median(valuesOf(row, peer)));
    return Number.isNaN(ratio) ? cost : `${cost} ${ratio > 1 ? `**${times}**` : times}`;
  };
  return markdown(
    ["Operation", ...Object.values(wideColumns).map(([heading]) => heading)],
    rows.map((row) => [row.title, ...Object.keys(wideColumns).map((peer) => compact(row, peer))]),
  );
}

/** Draws one panel of bars per scenario. Each panel has its own linear scale from zero. */
function plot(rows: Result[]): string {
  const { document } = parseHTML("<html></html>");
  const width = 440;
  const height = 150;
  const marginLeft = 20 + 6 * Math.max(...peersOf(rows).map((peer) => peer.length));
  const panels = rows.map((row, index) => {
    const bars = peersOf([row])
      .filter((peer) => peer in row.samples || cell(row, peer) === "never")
      .map((peer) => {
        const [min, value, max] = [0.25, 0.5, 0.75].map((at) => quantile(valuesOf(row, peer), at) || 0);
        return { peer, value, min, max };
      });
    const title = `${row.title} (${row.unit === "ops/s" ? "per second, more" : `${row.unit}, less`} is better)`;
    const panel = Plot.plot({
      ...{
        document,
        width,
        height: 30 + 19 * bars.length,
        marginTop: 30,
        marginBottom: 0,
        marginLeft,
        marginRight: 60,
      },
      x: { axis: null },
      y: { domain: bars.map(({ peer }) => peer), label: null, tickSize: 0 },
      marks: [
        Plot.text([title], {
          frameAnchor: "top-left",
          dx: 10 - marginLeft,
          dy: -16,
          fontSize: 11,
          fontWeight: "bold",
        }),
        Plot.barX(bars, {
          x: "value",
          y: "peer",
          fill: ({ peer }) => (ownPeers.includes(peer) || peer.startsWith("Quorate") ? "#4c8bf5" : "#c3c8cf"),
        }),
        Plot.ruleY(bars, { x1: "min", x2: "max", y: "peer" }),
        Plot.text(bars, {
          x: "max",
          y: "peer",
          text: ({ peer, value }) => (peer in row.samples ? format(value) : "never"),
          textAnchor: "start",
          dx: 5,
        }),
      ],
    });
    return `<g transform="translate(${(index % 2) * width},${(index >> 1) * height})">${panel.outerHTML}</g>`;
  });
  const size = `width="${2 * width}" height="${Math.ceil(rows.length / 2) * height}"`;
  return `<svg xmlns="http://www.w3.org/2000/svg" ${size}><rect ${size} fill="white"/>\n${panels.join("\n")}\n</svg>\n`;
}

/** Writes report.md and one plot per group. Returns the report. */
export function writeReport(results: Results, directory: string): string {
  const all = Object.values(results);
  const parts = ["# Benchmark results", legend, conditionsOf(all)];
  for (const group of unique(all.map((row) => row.group))) {
    const rows = all.filter((row) => row.group === group);
    parts.push(`## ${group}`);
    if (group === "wide") parts.push(wideTable(rows), "With quartiles and all peers:", table(rows));
    else if (rows[0]?.output === undefined) {
      writeFileSync(`${directory}/${group}.svg`, plot(rows));
      parts.push(table(rows), `![${group}](${group}.svg)`);
    } else parts.push(`\`\`\`text\n${rows[0].output}\`\`\``);
    for (const row of rows) {
      const ratio = median(pairedRatios(row, "port-go", "etcd"));
      if (ratio > 0) {
        parts.push(`${row.title}: the Go client reaches ${format(ratio)}× its rate against etcd.`);
      }
      const old = pairedRatios(row, "baseline-hosts", "baseline");
      if (old.length > 0) {
        parts.push(
          `${row.title}: baseline-hosts needs ${format(median(old))}×${spread(old)} that of baseline.`,
        );
      }
    }
    parts.push(
      ...unique(rows.flatMap((row) => Object.entries(row.problems).map((entry) => entry.join(" ")))),
    );
  }
  const report = `${parts.join("\n\n")}\n`;
  writeFileSync(`${directory}/report.md`, report);
  return report;
}

/** Replaces a section of docs/performance.md with one table for each list of rows. Other checkouts are left out. */
export function writeTables(section: string, tables: Result[][], root: string): void {
  const isPublished = (peer: string): boolean => !/^(baseline|control)/.test(peer);
  // The page describes the checkout that it is in, so it names no commit.
  const conditions = conditionsOf(tables.flat()).replace(/\n- (baseline|control).*|Quorate \S+, /g, "");
  const parts = tables.map((rows) =>
    section === "wide" ? wideTable(rows) : table(rows, peersOf(rows).filter(isPublished)),
  );
  replaceSection(
    section,
    [...parts, ...(section === "bench" ? [legend] : []), conditions].join("\n\n"),
    root,
  );
}

/** Replaces the plot of the README. */
export function writeOverview(results: Results, root: string): void {
  const rows = Object.entries(overview).map(([id, [title, labels]]): Result => {
    const result = results[id];
    if (result === undefined) throw new Error(`The README needs a result for ${id}.`);
    const samples = Object.entries(labels).flatMap(([peer, label]) =>
      peer in result.samples ? [[label, result.samples[peer]]] : [],
    );
    return { ...result, title, samples: Object.fromEntries(samples), problems: {} };
  });
  writeFileSync(`${root}/docs/images/benchmark.svg`, plot(rows));
}

function replaceSection(name: string, text: string, root: string): void {
  const section = new RegExp(`(?<=<!-- ${name}:start -->\n).*(?=<!-- ${name}:end -->)`, "s");
  const path = `${root}/docs/performance.md`;
  const page = readFileSync(path, "utf8");
  if (!section.test(page)) throw new Error(`${path} has no ${name}:start and ${name}:end comments.`);
  writeFileSync(
    path,
    page.replace(section, () => `\n${text}\n\n`),
  );
}
