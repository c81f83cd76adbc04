import { describe, expect, it } from "vitest";
import type { NodeView, SupervisorEvent } from "../../packages/cli/src/cluster/events.ts";
import { lineReader } from "../../packages/cli/src/cluster/nodeProcess.ts";
import {
  jsonReporter,
  lineReporter,
  liveTable,
  type ReporterOutput,
  readableLog,
} from "../../packages/cli/src/cluster/reporters.ts";
import { type NodeSummary, reportStatus } from "../../packages/cli/src/node/supervisorLink.ts";

const ready: SupervisorEvent = {
  kind: "ready",
  endpoints: ["ws://127.0.0.1:7201", "ws://127.0.0.1:7202", "ws://127.0.0.1:7203"],
  nodes: [{ id: "a", pid: 1, endpoint: "ws://127.0.0.1:7201" }],
  dataDir: "/data",
  clusterId: "c1",
  leader: "a",
  raftTerm: 2,
};

describe("--json", () => {
  it("prints one event per line on standard output, and node logs on standard error", () => {
    let out = "";
    let errors = "";
    const report = jsonReporter({ write: (text) => (out += text) }, { write: (text) => (errors += text) });
    report(ready);
    report({ kind: "log", id: "a", line: '{"msg":"words"}' });
    report({ kind: "stopped" });
    const [first, second, rest] = out.split("\n");
    expect(JSON.parse(first ?? "")).toEqual({
      event: "ready",
      endpoints: ready.endpoints,
      nodes: ready.nodes,
      dataDir: "/data",
      clusterId: "c1",
      leader: "a",
      raftTerm: 2,
    });
    expect(second).toBe('{"event":"stopped"}');
    expect(rest).toBe("");
    expect(errors).toBe('{"msg":"words"}\n');
  });
});

function linesOf(
  events: readonly SupervisorEvent[],
  basePort: number,
): { lines: string[]; problems: string[] } {
  const lines: string[] = [];
  const problems: string[] = [];
  const out: ReporterOutput = {
    line: (text) => lines.push(text),
    problem: (text) => problems.push(text),
    table: () => {},
  };
  const report = lineReporter(out, { cwd: "/nowhere", basePort });
  for (const event of events) report(event);
  return { lines, problems };
}

describe("the text reporter", () => {
  it("prints the endpoints and an example command when the cluster is ready", () => {
    const { lines } = linesOf([ready], 7201);
    expect(lines[0]).toMatch(
      /^Ready: ws:\/\/127\.0\.0\.1:7201,ws:\/\/127\.0\.0\.1:7202,ws:\/\/127\.0\.0\.1:7203 /,
    );
    expect(lines.join("\n")).toContain("quorate put greeting hello --endpoints ws://127.0.0.1:7201");
    expect(linesOf([ready], 7101).lines.join("\n")).not.toContain("--endpoints");
  });

  it("prints problems on standard error", () => {
    const { lines, problems } = linesOf(
      [
        { kind: "exit", id: "b", pid: 9, code: null, signal: "SIGKILL", message: null },
        { kind: "restart", id: "b", pid: 10, attempt: 1 },
        { kind: "failed", id: "c", message: "The disk is full; make room.", nodesLeft: 2 },
        { kind: "log", id: "a", line: '{"level":40,"msg":"The disk is slow."}' },
      ],
      7101,
    );
    expect(lines).toEqual(["b restarted as process 10, attempt 1"]);
    expect(problems).toEqual([
      "b (process 9) was killed by SIGKILL",
      "c will not be restarted: The disk is full; make room.",
      "Nodes remaining: 2. Fix the cause, then restart the cluster.",
      "a: The disk is slow.",
    ]);
  });

  it("extracts the message of a JSON log line and leaves other lines unchanged", () => {
    expect(readableLog('{"msg":"words"}')).toBe("words");
    expect(readableLog('{"no":1}')).toBe('{"no":1}');
    expect(readableLog("{broken")).toBe("{broken");
  });
});

/** A fake terminal that interprets the escape sequences of the live table. */
class Screen {
  readonly columns: number;
  readonly rows: number;
  #lines: string[] = [""];
  writes = 0;

  constructor(columns = 80, rows = 24) {
    this.columns = columns;
    this.rows = rows;
  }

  write(text: string): void {
    this.writes += 1;
    // biome-ignore lint/suspicious/noControlCharactersInRegex: these are the terminal's commands
    for (const part of text.split(/(\u001b\[\d*[AJ]|\r|\n)/)) {
      if (part === "\n") this.#lines.push("");
      // biome-ignore lint/suspicious/noControlCharactersInRegex: as above
      else if (/^\u001b\[\d+A$/.test(part)) this.#up(Number.parseInt(part.slice(2), 10));
      else if (part === "\u001b[J" || part === "\r") continue;
      else this.#lines[this.#lines.length - 1] += part;
    }
  }

  /** Also clears the lines below, because the table always does that next. */
  #up(count: number): void {
    this.#lines.splice(this.#lines.length - 1 - count, count + 1, "");
  }

  get text(): string {
    return this.#lines.join("\n");
  }
}

const view: NodeView = {
  id: "a",
  pid: 7,
  endpoint: "ws://127.0.0.1:7101",
  role: "leader",
  raftTerm: 1,
  commitIndex: 3,
  appliedIndex: 3,
  lag: 0,
};
const header = "NODE  ROLE    TERM  COMMIT  APPLIED  LAG  PID  ENDPOINT";

describe("the live table", () => {
  it("is redrawn in place below other output", () => {
    const screen = new Screen();
    const out = liveTable(screen);
    out.line("Starting");
    out.table([view]);
    out.line("Ready");
    out.table([{ ...view, commitIndex: 4, appliedIndex: 4 }]);
    out.problem("Trouble");
    expect(screen.text.trimEnd().split("\n")).toEqual([
      "Starting",
      "Ready",
      "Trouble",
      header,
      "a     leader  1     4       4        0    7    ws://127.0.0.1:7101",
    ]);
    out.table(undefined);
    expect(screen.text.trimEnd().split("\n")).toEqual(["Starting", "Ready", "Trouble"]);
  });

  it("is not redrawn without a change, and is hidden if it does not fit", () => {
    const screen = new Screen();
    const out = liveTable(screen);
    out.table([view]);
    out.table([view]);
    expect(screen.writes).toBe(1);
    const low = new Screen(80, 2);
    liveTable(low).table([view]);
    expect(low.text).toBe("");
  });
});

describe("the lines of a node's standard error", () => {
  it("are reassembled from chunks and truncated if too long", () => {
    const lines: string[] = [];
    const read = lineReader((text) => lines.push(text));
    for (const chunk of ["on", "e\ntwo\n\nthr", "ee\n", "x".repeat(20_000), "\n"]) read(chunk);
    expect(lines).toEqual(["one", "two", "three", "x".repeat(16_384)]);
  });
});

describe("a node's reports to its supervisor", () => {
  it("are sent when something changed, at the same instants on every node", () => {
    let nowMs = 1_700_000_000_120;
    let wake: { delayMs: number; fn: () => void } | undefined;
    const sent: unknown[] = [];
    let summary = { raftTerm: 1 } as NodeSummary;
    const pollNow = reportStatus(
      { gone: new Promise(() => {}), send: async (message) => void sent.push(message) },
      () => summary,
      () => nowMs,
      {
        after: (delayMs, fn) => {
          wake = { delayMs, fn };
          return () => {};
        },
      },
    );
    expect(sent).toHaveLength(1);
    expect(wake?.delayMs).toBe(380);
    nowMs += 380;
    wake?.fn();
    expect(sent).toHaveLength(1);
    expect(wake?.delayMs).toBe(500);
    summary = { ...summary, raftTerm: 2 };
    pollNow();
    pollNow();
    expect(sent).toEqual([
      { kind: "status", summary: { raftTerm: 1 } },
      { kind: "status", summary: { raftTerm: 2 } },
    ]);
  });
});
