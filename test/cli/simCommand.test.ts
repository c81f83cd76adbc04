import { EventEmitter } from "node:events";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Worker } from "node:worker_threads";
import * as sim from "@quorate/sim/internal";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import type { ParsedOptions } from "../../packages/cli/src/optionTable.ts";
import { requireBuiltInOperations, simOptions } from "../../packages/cli/src/sim/options.ts";
import { failureLines, listLines, reportFailure, SimTally } from "../../packages/cli/src/sim/report.ts";
import { runSeeds } from "../../packages/cli/src/sim/seedPool.ts";
import type { SeedOutcome } from "../../packages/cli/src/sim/seedRun.ts";
import { testDirectory } from "../harness/real/example.ts";

function parse(options: ParsedOptions): ReturnType<typeof simOptions> {
  return simOptions(options, sim.profileNames);
}

const violation = { invariant: "commit rule", atMs: 12, message: "a commits too much" } as const;
const failure = { violation, schedule: "{}", lastLines: ["one", "two"] };

function outcome(seed: number, probes: readonly string[] = [], fails = false): SeedOutcome {
  return {
    seed,
    events: 10,
    traceHash: `h${seed}`,
    probes,
    faults: [],
    operations: ["reads", "writes", "writes"],
    invariants: ["Raft safety"],
    virtualMs: 100,
    story: [],
    outageMs: 0,
    failure: fails ? failure : undefined,
  };
}

describe("the options of quorate sim", () => {
  it("have defaults", () => {
    expect(parse({})).toMatchObject({ from: 1, to: 10, nodes: 5, profile: "swarm", durationMs: 8_000 });
    expect(parse({ seed: "9", nodes: "3", time: "2s" })).toMatchObject({ from: 9, to: 9, durationMs: 2_000 });
  });

  it("put the nodes that a partition omits on one more side, and run until after it heals", () => {
    expect(parse({ partition: "n4/n1,n2", heal: "9s" })).toMatchObject({
      from: 1,
      to: 1,
      durationMs: 12_000,
      partition: { sides: [["n4"], ["n1", "n2"], ["n3", "n5"]], atMs: 2_000, healMs: 9_000 },
    });
  });

  it.each(["n1-n2,n2-n3", " N2 - n1 , n3-n2,", "n1-n2,n2-n3,n2-n1"])("cut all links except %j", (links) => {
    const { durationMs, from, partition, to } = parse({ links, nodes: "3", at: "1s" });
    expect([from, to, durationMs]).toEqual([1, 1, 7_000]);
    const cuts = [
      ["n1", "n3"],
      ["n3", "n1"],
    ];
    expect(sim.partitionSchedule(1, partition!, durationMs)).toMatchObject({
      nodes: 3,
      faults: [{ atMs: 1_000, fault: { kind: "partition", cuts, forMs: 3_000 } }],
    });
  });

  it.each<[ParsedOptions, RegExp]>([
    [{ links: "n1:n2" }, /--links must be pairs .* but has "n1:n2"/],
    [{ links: "n1-n2 n2-n3" }, /with commas between them/],
    [{ links: "n1-n2-n3" }, /--links must be pairs .* but has "n1-n2-n3"/],
    [{ links: "n1,n2" }, /--links must be pairs .* but has "n1"/],
    [{ links: "n1-n2,,n2-n3" }, /--links must be a list with one comma/],
    [{ links: "n1-n4", nodes: "3" }, /--links names n4, but the nodes are n1 to n3/],
    [{ links: "n1-n2,n2-n2" }, /--links has n2-n2, but a link needs two different nodes/],
    [{ links: "n1-n2,n2-n3,n3-n1", nodes: "3" }, /it has all of them/],
    [{ links: "n1-n2", partition: "n3" }, /--links cannot be used with --partition/],
    [{ links: "n1-n2", profile: "disks" }, /--profile cannot be used with --links/],
    [{ links: "n1-n2", replay: "f" }, /--links cannot be used with --replay/],
    [{ seed: "9..1" }, /--seed must be a seed or a range/],
    [{ seed: "1..2", html: "f" }, /--html requires --seed with one seed/],
    [{ html: "f" }, /--html requires --seed/],
    [{ nodes: "4" }, /--nodes must be one of 3, 5, 7, but is "4"/],
    [{ profile: "floods" }, /--profile must be one of swarm, healthy/],
    [{ replay: "f", nodes: "3" }, /--nodes cannot be used with --replay/],
    [{ trace: true }, /--trace requires --seed with one seed/],
    [{ heal: "2s" }, /--heal requires --partition or --links/],
    [{ partition: "n1", profile: "disks" }, /--profile cannot be used with --partition/],
    [{ partition: "n6" }, /--partition must name some of the nodes n1 to n5/],
    [{ partition: "n1/n1" }, /--partition must name/],
    [{ partition: "n1,,n2" }, /--partition must name/],
    [{ partition: "n1,n2,n3", nodes: "3" }, /--partition must name/],
    [{ partition: "n1", at: "3s", heal: "2s" }, /--heal counts from the start/],
    [{ partition: "n1", at: "100ms" }, /--at must be at least 1s/],
    [{ partition: "n1", time: "4s" }, /heals at 5000 ms, so --time must be longer/],
  ])("%j are refused", (options, message) => {
    expect(() => parse(options)).toThrow(message);
  });
});

describe("a schedule to replay", () => {
  it("must not contain commands for a custom state machine", () => {
    const operation = { kind: "command", client: 0, command: { by: 1 }, timeoutMs: 100 } as const;
    expect(() => requireBuiltInOperations({ operations: [{ atMs: 1, operation }] }, "f.json")).toThrow(
      /^f\.json contains commands for a custom state machine\. .* simulate\(\{ schedule: readSchedule\(text\), machine \}\)/,
    );
    requireBuiltInOperations(
      { operations: [{ atMs: 1, operation: { kind: "get", client: 0, key: "k" } }] },
      "f.json",
    );
    requireBuiltInOperations({}, "f.json");
  });
});

describe("the tally of seeds", () => {
  it("prints a table of what ran, and the probes on request", () => {
    let now = 0;
    const tally = new SimTally(() => now);
    now = 2_000;
    tally.add(outcome(1, ["b"]));
    expect(tally.summary().traceHash).toBe("h1");
    tally.add(outcome(2, ["a", "b"], true));
    expect(tally.lines()).toEqual([
      "FAULTS  INJECTED  | OPERATIONS  RUN  | INVARIANTS CHECKED  SEEDS",
      "none              | writes      4    | Raft safety         2",
      "                  | reads       2    |",
      "",
      "2 seeds, 20 events, 10 events/s: a violation",
      expect.stringMatching(/^trace hash [0-9a-f]{16}$/),
    ]);
    expect(tally.lines(true).slice(0, 3)).toEqual(["PROBE  SEEDS", "a      1", "b      2"]);
    expect(tally.missing(["a", "c"])).toEqual(["c"]);
    expect(tally.progress(4)).toBe("2 of 4 seeds, 1.0 seeds/s, 10 events/s");
  });

  it("names the outages above the verdict", () => {
    const tally = new SimTally(() => 0);
    tally.add({ ...outcome(1), outageMs: 3_000 });
    expect(tally.lines().at(-3)).toMatch(/^Outage: no read or write succeeded for 3000 ms/);
    tally.add({ ...outcome(2), outageMs: 1_200 });
    tally.add(outcome(3));
    expect(tally.lines().at(-3)).toMatch(/^Outage in 2 of 3 seeds: .* for up to 3000 ms/);
  });
});

describe("a violation", () => {
  it("is reported with the seed, the end of the trace and commands to reproduce it", () => {
    const lines = failureLines(failure, parse({ seed: "7" }), 7, "quorate-sim-7.json").join("\n");
    expect(lines).toMatch(/^one\ntwo\n/);
    expect(lines).toContain('seed 7 violates "commit rule" at 12 ms: a commits too much');
    expect(lines).toContain("quorate sim --seed 7 --nodes 5 --profile swarm --layer store --time 8000ms");
    expect(lines).toContain("quorate sim --replay quorate-sim-7.json --minimize");
  });

  it("is reported even if its schedule cannot be saved", async () => {
    const before = process.cwd();
    const folder = testDirectory();
    using stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);
    onTestFinished(() => process.chdir(before));
    // A directory in the file's place also stops root, unlike a missing permission.
    mkdirSync(join(folder, "quorate-sim-7.json"));
    process.chdir(folder);
    const partition = { sides: [["n1"], ["n2", "n3"]], atMs: 1_000, healMs: 1_100 };
    const schedule = sim.writeSchedule(sim.partitionSchedule(7, partition, 1_200));
    await expect(reportFailure({ ...failure, schedule }, parse({ seed: "7" }))).rejects.toThrow(
      "quorate-sim-7.json",
    );
    expect(stderr).toHaveBeenCalledWith(expect.stringContaining('seed 7 violates "commit rule"'));
  });
});

describe("many seeds", () => {
  /** Responds more slowly to even seeds, so that results arrive out of order. */
  class FakeWorker extends EventEmitter {
    readonly fails: number;

    constructor(fails: number) {
      super();
      this.fails = fails;
    }

    postMessage({ seed }: { seed: number }): void {
      const answer = (): void => {
        this.emit("message", outcome(seed, [], seed === this.fails));
      };
      if (seed % 2 === 0) setImmediate(() => setImmediate(answer));
      else setImmediate(answer);
    }

    terminate(): Promise<number> {
      return Promise.resolve(0);
    }
  }

  async function reportedSeeds(seeds: number, start: () => EventEmitter): Promise<readonly number[]> {
    const reported: number[] = [];
    const tasks = Array.from({ length: seeds }, (_, at) => ({ seed: at + 1, nodes: 3 }));
    await runSeeds(
      tasks,
      ({ seed }) => reported.push(seed),
      () => start() as unknown as Worker,
    );
    return reported;
  }

  it("are reported in order", async () => {
    expect(await reportedSeeds(7, () => new FakeWorker(-1))).toEqual([1, 2, 3, 4, 5, 6, 7]);
  });

  it("stop at the first failure", async () => {
    expect(await reportedSeeds(50, () => new FakeWorker(4))).toEqual([1, 2, 3, 4]);
  });

  it("fail if a worker thread dies", async () => {
    class Dying extends FakeWorker {
      override postMessage(): void {
        setImmediate(() => this.emit("exit", 1));
      }
    }
    await expect(reportedSeeds(3, () => new Dying(-1))).rejects.toThrow(/Seed 1 could not be run/);
  });
});

describe("quorate sim --list", () => {
  it("lists profiles, faults, invariants and probes", () => {
    const text = listLines(sim, false, true).join("\n");
    for (const word of ["swarm", "election safety", "leader crashed", "snapshot sent", "lease failover"]) {
      expect(text).toContain(word);
    }
    const [json] = listLines(sim, true, true);
    expect(Object.keys(JSON.parse(json ?? ""))).toEqual([
      "profiles",
      "faults",
      "invariants",
      "requiredProbes",
    ]);
  });
});
