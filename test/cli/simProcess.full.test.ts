import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { simulate, writeSchedule } from "@quorate/sim";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { root } from "../tidy/repoFiles.ts";

const run = promisify(execFile);
const quorate = join(root, "node_modules", ".bin", "quorate");
let folder: string;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "quorate-sim-"));
});
afterAll(() => rm(folder, { recursive: true, force: true }));

async function linesOf(args: readonly string[]): Promise<readonly string[]> {
  const { stdout } = await run(quorate, ["sim", ...args], { cwd: folder, timeout: 120_000 });
  return stdout.trimEnd().split("\n");
}

describe("quorate sim", () => {
  it("prints no warnings of its own clients", { timeout: 600_000 }, async ({ signal }) => {
    const { stderr } = await run(quorate, ["sim", "--seed", "11..20"], { cwd: folder, signal });
    expect(stderr).toBe("");
  });

  it("runs seeds in threads, reports them in order and matches the in-process trace", async () => {
    const lines = await linesOf(["--seed", "1..3", "--nodes", "3", "--time", "500ms", "--json"]);
    const objects = lines.map((line) => JSON.parse(line) as Record<string, unknown>);
    expect(objects.slice(0, 3).map(({ seed }) => seed)).toEqual([1, 2, 3]);
    expect(Object.keys(objects[3] ?? {})).toEqual([
      "seeds",
      "events",
      "eventsPerS",
      "violations",
      "faults",
      "operations",
      "invariants",
      "traceHash",
    ]);
    const { traceHash } = await simulate({ seed: 2, nodes: 3, durationMs: 500 });
    expect(objects[1]?.traceHash).toBe(traceHash);
  });

  it("prints counts instead of a story for a range of seeds", async () => {
    const lines = await linesOf(["--seed", "1..2", "--nodes", "3", "--time", "500ms"]);
    expect(lines[0]).toMatch(/^FAULTS +INJECTED +\| OPERATIONS +RUN +\| INVARIANTS CHECKED +SEEDS$/);
    expect(lines[1]).toMatch(/\| Raft safety +2$/);
    expect(lines.at(-2)).toMatch(/^2 seeds, .*: no violation$/);
  });

  it("runs ten seeds by default, and says how to search longer", async () => {
    const lines = await linesOf(["--layer", "raft", "--nodes", "3", "--time", "100ms"]);
    expect(lines.at(-3)).toMatch(/^10 seeds, .*: no violation$/);
    expect(lines.at(-1)).toBe("To search longer, add a larger range, such as --seed 1..100.");
  });

  it("replays a schedule as a story or a trace, with the same trace hash", async () => {
    const { schedule, traceHash } = await simulate({ seed: 5, nodes: 3, durationMs: 500 });
    const file = join(folder, "run.json");
    await writeFile(file, writeSchedule(schedule));
    const trace = await linesOf(["--replay", file, "--trace"]);
    const story = await linesOf(["--replay", file]);
    expect(trace.length).toBeGreaterThan(500);
    expect(story.length).toBeLessThan(25);
    for (const lines of [trace, story]) expect(lines.at(-1)).toBe(`trace hash ${traceHash}`);
  });

  it("writes an HTML timeline without changing the trace hash", async () => {
    const lines = await linesOf(["--seed", "5", "--nodes", "3", "--time", "500ms", "--html", "run.html"]);
    const { traceHash } = await simulate({ seed: 5, nodes: 3, durationMs: 500 });
    expect(lines.at(-1)).toBe(`trace hash ${traceHash}`);
    expect(lines.join("\n")).toMatch(/^TIME .*\nChecked: Raft safety, .*linearizability/s);
    expect(lines).toContain("Wrote the timeline to run.html");
    expect(await readFile(join(folder, "run.html"), "utf8")).toContain("<title>Run of seed 5</title>");
  });

  it("prints only JSON with --json and --html", async () => {
    const args = ["sim", "--links", "n1-n2", "--nodes", "3", "--json", "--html", "links.html"];
    const { stderr, stdout } = await run(quorate, args, { cwd: folder });
    expect(stderr).toBe("Wrote the timeline to links.html\n");
    expect(JSON.parse(`[${stdout.trim().split("\n")}]`)).toHaveLength(2);
  });

  it("reports the outage of each seed in a range", async () => {
    const lines = await linesOf(["--links", "n1-n2", "--seed", "1..2"]);
    expect(lines.at(-3)).toMatch(/^Outage in 2 of 2 seeds: no read or write succeeded for up to 3\d{3} ms/);
  });

  it("rejects a second --links, instead of dropping the first", async () => {
    await expect(linesOf(["--links", "n1-n2", "--links", "n2-n3"])).rejects.toMatchObject({
      code: 2,
      stderr: expect.stringContaining("--links is given twice"),
    });
  });

  it.each(["missing/run.html", "."])("rejects --html %s before the run", async (file) => {
    await expect(linesOf(["--seed", "5", "--html", file])).rejects.toMatchObject({
      code: 2,
      stdout: "",
      stderr: expect.stringContaining(`--html: cannot write ${file}`),
    });
  });

  it("rejects an invalid schedule with exit code 2", async () => {
    const file = join(folder, "wrong.json");
    await writeFile(file, '{ "version": 3 }');
    await expect(linesOf(["--replay", file])).rejects.toMatchObject({
      code: 2,
      stderr: expect.stringContaining('"version": 1, but has 3'),
    });
  });
});
