/** Prints supervisor events as text or JSON lines. The nodes' logs go to standard error. */

import { existsSync } from "node:fs";
import { join, relative } from "node:path";
import { escapeControls, escapeLines, unreachable } from "@quorate/base";
import { dashboardUrl } from "../serverOutput.ts";
import { textTable } from "../textTable.ts";
import type { NodeView, SupervisorEvent } from "./events.ts";
import { defaultBasePort } from "./options.ts";

export interface ReporterOutput {
  /** Prints one or more lines. */
  line(text: string): void;
  problem(text: string): void;
  /** Updates the node table. Passing `undefined` removes the table. */
  table(nodes: readonly NodeView[] | undefined): void;
}

export interface ReporterContext {
  readonly cwd: string;
  readonly basePort: number;
  readonly etcdBasePort?: number | undefined;
}

export function lineReporter(
  out: ReporterOutput,
  context: ReporterContext,
): (event: SupervisorEvent) => void {
  return (event) => {
    switch (event.kind) {
      case "starting": {
        const count = event.nodes.length;
        out.line(
          `Starting ${count} ${count === 1 ? "node" : "nodes"}; data in ${shortPath(event.dataDir, context)}`,
        );
        break;
      }
      case "ready":
        out.line(readyLines(event, context).join("\n"));
        break;
      case "leader":
        out.line(`${event.id} leads in Raft term ${event.raftTerm}`);
        break;
      case "status":
        out.table(event.nodes);
        break;
      case "warning":
        out.problem(`${event.id}: ${escapeControls(event.message)}`);
        break;
      case "log":
        out.problem(`${event.id}: ${readableLog(event.line)}`);
        break;
      case "exit":
        reportExit(event, out);
        break;
      case "restart":
        out.line(`${event.id} restarted as process ${event.pid ?? "(none)"}, attempt ${event.attempt}`);
        break;
      case "failed":
        out.problem(`${event.id} will not be restarted: ${event.message}`);
        out.problem(`Nodes remaining: ${event.nodesLeft}. Fix the cause, then restart the cluster.`);
        break;
      case "stopping":
        out.table(undefined);
        out.line("Stopping the nodes one at a time. Press Ctrl-C again to kill them.");
        break;
      case "stopped":
        out.table(undefined);
        out.line("Stopped");
        break;
      default:
        unreachable(event);
    }
  };
}

function reportExit(event: Extract<SupervisorEvent, { kind: "exit" }>, out: ReporterOutput): void {
  const how = event.signal === null ? `exited with code ${event.code}` : `was killed by ${event.signal}`;
  const text = `${event.id} (process ${event.pid ?? "none"}) ${how}`;
  if (event.code === 0) out.line(text);
  else out.problem(event.message === null ? text : `${text}: ${readableLog(event.message)}`);
}

function readyLines(
  event: Extract<SupervisorEvent, { kind: "ready" }>,
  context: ReporterContext,
): readonly string[] {
  const endpoints = event.endpoints.join(",");
  const { etcdBasePort } = context;
  const isDefault = context.basePort === defaultBasePort;
  const put = `${commandName(context.cwd)} put greeting hello${isDefault ? "" : ` --endpoints ${event.endpoints[0]}`}`;
  return [
    `Ready: ${endpoints} (${event.leader} leads in Raft term ${event.raftTerm})`,
    ...event.endpoints.slice(0, 1).map((endpoint) => `Dashboard: ${dashboardUrl(endpoint)}`),
    ...(etcdBasePort === undefined
      ? []
      : [
          `etcd API: ${event.endpoints.map((_, index) => `http://127.0.0.1:${etcdBasePort + index}`).join(",")}`,
        ]),
    "",
    "Try, in another terminal:",
    `  ${put}`,
    "",
  ];
}

/** Returns the command that a user in the directory `cwd` must type to run quorate. */
function commandName(cwd: string): string {
  return existsSync(join(cwd, "node_modules", ".bin", "quorate")) ? "node_modules/.bin/quorate" : "quorate";
}

function shortPath(path: string, { cwd }: ReporterContext): string {
  const short = relative(cwd, path);
  return short === "" || short.startsWith("..") ? path : short;
}

/** Extracts the message from a JSON log line. Returns other lines unchanged. */
export function readableLog(line: string): string {
  if (!line.startsWith("{")) return line;
  try {
    const fields = JSON.parse(line) as { msg?: unknown };
    return typeof fields.msg === "string" ? fields.msg : line;
  } catch {
    return line;
  }
}

export function jsonReporter(out: Output, errors: Output): (event: SupervisorEvent) => void {
  return (event) => {
    if (event.kind === "log") {
      errors.write(`${escapeControls(event.line)}\n`);
      return;
    }
    const { kind, ...fields } = event;
    out.write(`${escapeControls(JSON.stringify({ event: kind, ...fields }))}\n`);
  };
}

interface Output {
  write(text: string): unknown;
}

export interface Terminal extends Output {
  readonly columns?: number;
  readonly rows?: number;
}

/** Prints lines without a table, for output that cannot be redrawn. */
export function outWriter(out: Output, errors: Output): ReporterOutput {
  return {
    line: (text) => out.write(`${escapeLines(text)}\n`),
    problem: (text) => errors.write(`${escapeLines(text)}\n`),
    table: () => {},
  };
}

export function liveTable(terminal: Terminal): ReporterOutput {
  let drawn: readonly string[] = [];
  const redraw = (above: string, table: readonly string[]): void => {
    // Move to the first line of the table and clear the rest of the screen.
    const clear = drawn.length === 0 ? "" : `\u001b[${drawn.length}A\r\u001b[J`;
    terminal.write(`${clear}${above}${table.map((line) => `${line}\n`).join("")}`);
    drawn = table;
  };
  const above = (text: string): void => redraw(`${escapeLines(text)}\n`, drawn);
  return {
    line: above,
    problem: above,
    table(nodes): void {
      const table = nodes === undefined ? [] : nodeTable(nodes, terminal.columns ?? 80);
      const hasRoom = (terminal.rows ?? 24) > table.length;
      const next = hasRoom ? table : [];
      if (next.join("\n") !== drawn.join("\n")) redraw("", next);
    },
  };
}

export function nodeTable(nodes: readonly NodeView[], width: number): readonly string[] {
  const show = (value: number | null): string => (value === null ? "-" : String(value));
  const rows = nodes.map((node) => [
    node.id,
    node.role,
    show(node.raftTerm),
    show(node.commitIndex),
    show(node.appliedIndex),
    show(node.lag),
    show(node.pid),
    node.endpoint,
  ]);
  // Leave the terminal's last column empty, because some terminals wrap a line that fills it. That would move all later
  // lines down.
  return textTable(["NODE", "ROLE", "TERM", "COMMIT", "APPLIED", "LAG", "PID", "ENDPOINT"], rows, width - 1);
}
