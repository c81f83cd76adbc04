/** The general checkers of jepsen-lite, and the files that it writes. */
import { appendFile, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { analyze, formatVerdict, readHistory } from "@quorate/jepsen-lite/analysis";
import { checkHistory } from "@quorate/jepsen-lite/checkers/run";
import type { History } from "@quorate/jepsen-lite/history";
import { toEdn } from "@quorate/jepsen-lite/report/edn";
import { renderReport } from "@quorate/jepsen-lite/report/html";
import { describe, expect, it, onTestFinished } from "vitest";
import { fault, historyOf, observe, op, validRun } from "./histories.ts";

const run = validRun();

/** Changes the first event of a kind. */
function changed(kind: string, fields: object): History {
  const index = run.findIndex((event) => event.kind === kind);
  return run.with(index, { ...run[index]!, ...fields });
}

describe("the verdict", () => {
  it("is valid for a complete run, and reports its longest outage", () => {
    const statistics = { ok: 240, fail: 0, info: 0, faults: 1, longestOutageMs: 2_035 };
    expect(checkHistory(run)).toMatchObject({ valid: true, statistics });
  });

  const failedRead = (error: string) => op(5, "read", [0, null], { type: "fail", error });
  it("is valid with the codes of faults and of the workload itself", () => {
    const history = historyOf(run, failedRead("TIMED_OUT"), observe(5, "error", "STALE_TERM"));
    expect(checkHistory(history).valid).toBe(true);
  });

  const failures = Array.from({ length: 2_200 }, (_, time) => op(time, "read", [0, null], { type: "fail" }));
  const slow = run.filter(({ kind, time }) => kind !== "operation" || time < 9_000 || time >= 9_600);
  it.each<[string, string, History]>([
    ["an unexpected exit", "process exits", changed("exit", { expected: false })],
    ["an error", "run completion", historyOf(run, { kind: "error", time: 5, message: "n1 did not start" })],
    ["a code that no fault causes", "error codes", historyOf(run, failedRead("INVALID_ARGUMENT"))],
    ["the code of another workload", "error codes", historyOf(run, failedRead("STALE_TERM"))],
    ["such a code outside an operation", "error codes", historyOf(run, observe(5, "error", "TOO_LARGE"))],
    ["a truncated history", "run completion", run.slice(0, -1)],
    ["different replicas", "replica hashes", changed("replica", { hash: "def" })],
    ["a replica that did not respond", "replica hashes", changed("replica", { hash: null })],
    ["no replica hashes", "replica hashes", run.filter(({ kind }) => kind !== "replica")],
    ["a slow recovery", "recovery", slow],
    [
      "no successful read",
      "successful operations",
      run.filter((event) => !("f" in event && event.f === "read")),
    ],
    ["mostly failed operations", "successful operations", historyOf(run, ...failures)],
    ["a nemesis without an effect", "nemesis effects", changed("fault", { effect: null })],
    ["a nemesis that never ran", "nemesis effects", changed("run", { nemeses: ["kill-leader", "kill-all"] })],
  ])("is invalid with %s", (_title, checker, history) => {
    const { valid, results } = checkHistory(history);
    expect(valid).toBe(false);
    expect(results.filter((result) => result.valid !== true)).toMatchObject([{ checker }]);
  });

  it("throws if a completion has no invocation", () => {
    expect(() => checkHistory(historyOf(run, op(1, "read", [0, 0]).slice(1)))).toThrow(
      'unexpected "ok" event',
    );
  });
});

describe("the output", () => {
  it("can be checked again with the same verdict", async () => {
    const directory = await mkdtemp(join(tmpdir(), "quorate-jepsen-"));
    onTestFinished(() => rm(directory, { recursive: true }));
    const history = historyOf(run, op(980, "read", [0, 900]));
    const verdict = await analyze(history, directory);
    expect(formatVerdict(verdict)).toMatch(/> 0.980 s .* read → 900.*\nINVALID: 241 operations/s);
    expect(await readFile(join(directory, "report.html"), "utf8")).toContain("read → 900 (illegal)");

    const path = join(directory, "history.ndjson");
    expect(checkHistory(await readHistory(path))).toEqual(verdict);
    await writeFile(path, `\ufeff${await readFile(path, "utf8")}\n`.replaceAll("\n", "\r\n"));
    expect(checkHistory(await readHistory(path))).toEqual(verdict);
    await appendFile(path, '{"kind":');
    await expect(readHistory(path)).rejects.toThrow(`:${history.length + 2} is not a history event`);
  });

  it("includes a report if the run ended before its first operation", () => {
    const history = historyOf(run.slice(0, 1), { kind: "error", time: 5, message: "n1 did not start" });
    expect(renderReport(history, checkHistory(history))).toContain("n1 did not start");
  });

  it("includes the history in Jepsen's EDN format", () => {
    const txn = op(1.5, "txn", [["r", 1, null]], { type: "info", error: 'no "leader"' });
    const events = txn.map((event) => ({ ...event, process: 3 }));
    const lines = Array.from(toEdn(historyOf(fault(2, 9), events)), (line) => line.trimEnd());
    expect([lines[0], lines[3], lines[5]]).toEqual([
      "{:index 0, :time 1500000, :type :invoke, :process 3, :f :txn, :value [[:r 1 nil]], :workload :register}",
      '{:index 3, :time 6500000, :type :info, :process 3, :f :txn, :value [[:r 1 nil]], :error "no \\"leader\\"", :workload :register}',
      "{:index 5, :time 9000000, :type :info, :process :nemesis, :f :stop, :value {:nemesis :kill-leader, :targets [:n1]}}",
    ]);
  });
});
