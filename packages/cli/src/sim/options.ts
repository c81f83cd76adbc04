import { listFormat } from "@quorate/base";
import type { Layer, ProfileName, Schedule, ScriptedPartition, Topology } from "@quorate/sim/internal";
import { UsageError } from "../errors.ts";
import type { OptionName, ParsedOptions } from "../optionTable.ts";
import { choiceOption, durationOption, textOption } from "../optionValues.ts";

export interface SimOptions {
  readonly from: number;
  readonly to: number;
  readonly nodes: number;
  readonly profile: ProfileName;
  readonly layer: Layer;
  readonly durationMs: number;
  readonly partition: ScriptedPartition | undefined;
  readonly replay: string | undefined;
  readonly trace: boolean;
  readonly minimize: boolean;
  readonly html: string | undefined;
  readonly probes: boolean;
  readonly json: boolean;
}

/** These seeds take about half a minute on two cores. */
const defaultSeeds = "1..10";
const lastSeed = 0xffff_ffff;

const conflicts: Readonly<Partial<Record<OptionName, readonly OptionName[]>>> = {
  replay: ["seed", "nodes", "profile", "layer", "time", "partition", "links"],
  partition: ["profile", "layer", "links"],
  links: ["profile", "layer"],
  json: ["trace"],
};

/** `profiles` lists the valid profile names. */
export function simOptions(options: ParsedOptions, profiles: readonly ProfileName[]): SimOptions {
  for (const [name, others] of Object.entries(conflicts)) {
    const given = name in options && others.find((other) => other in options);
    if (given) throw new UsageError(`--${given} cannot be used with --${name}.`);
  }
  const nodes = choiceOption(options, "nodes", [3, 5, 7]) ?? 5;
  const partition = partitionOption(options, nodes);
  const [from, to] = seedRange(textOption(options, "seed") ?? (partition ? "1" : defaultSeeds));
  const forOneRun = ["html", "trace"].find((name) => name in options);
  if (forOneRun !== undefined && from !== to && options.replay === undefined) {
    throw new UsageError(`--${forOneRun} requires --seed with one seed, or --replay.`);
  }
  const durationMs = durationOption(options, "time") ?? (partition ? partition.healMs + 3_000 : 8_000);
  if (partition && partition.healMs >= durationMs) {
    throw new UsageError(
      `The partition heals at ${partition.healMs} ms, so --time must be longer than that.`,
    );
  }
  return {
    from,
    to,
    nodes,
    profile: choiceOption(options, "profile", profiles) ?? (partition ? "healthy" : "swarm"),
    layer: choiceOption(options, "layer", ["store", "raft"]) ?? "store",
    durationMs,
    partition,
    replay: textOption(options, "replay"),
    trace: options.trace === true,
    minimize: options.minimize === true,
    html: textOption(options, "html"),
    probes: options.probes === true,
    json: options.json === true,
  };
}

function partitionOption(options: ParsedOptions, count: number): ScriptedPartition | undefined {
  const nodes = Array.from({ length: count }, (_, at) => `n${at + 1}`);
  const sides = textOption(options, "partition");
  const links = textOption(options, "links");
  const topology =
    sides !== undefined
      ? parseSides(sides, nodes)
      : links !== undefined
        ? parseLinks(links, nodes)
        : undefined;
  if (topology === undefined) {
    const given = ["at", "heal"].find((name) => name in options);
    if (given !== undefined) throw new UsageError(`--${given} requires --partition or --links.`);
    return undefined;
  }
  const atMs = durationOption(options, "at") ?? 2_000;
  if (atMs < 1_000) {
    throw new UsageError("--at must be at least 1s, because a new cluster needs all its nodes to form.");
  }
  const healMs = durationOption(options, "heal") ?? atMs + 3_000;
  if (healMs > atMs) return { ...topology, atMs, healMs };
  throw new UsageError(`--heal counts from the start of the run, so it must be after --at (${atMs} ms).`);
}

/** Parses sides such as `n1,n2/n3`. The nodes that the option omits are one more side. */
function parseSides(text: string, nodes: readonly string[]): Topology {
  const named = text
    .toLowerCase()
    .split("/")
    .map((side) => listFormat.parse(side) ?? [""]);
  const all = named.flat();
  const rest = nodes.filter((node) => !all.includes(node));
  const sides = rest.length > 0 ? [...named, rest] : named;
  if (sides.length >= 2 && all.length + rest.length === nodes.length) return { sides };
  throw new UsageError(
    `--partition must name some of the nodes n1 to n${nodes.length}, each once, such as n1,n2 or n1/n2, but is "${text}".`,
  );
}

/** Parses links such as `n1-n2,n2-n3`. */
function parseLinks(text: string, nodes: readonly string[]): Topology {
  const items = listFormat.parse(text.toLowerCase());
  if (items === undefined) throw new UsageError(`--links must be ${listFormat.expected}, but is "${text}".`);
  const links = items.map((item) => {
    const link = /^(\w+)\s*-\s*(\w+)$/.exec(item)?.slice(1);
    if (link === undefined) {
      throw new UsageError(
        `--links must be pairs of nodes with commas between them, such as n1-n2,n2-n3, but has "${item}".`,
      );
    }
    const unknown = link.find((node) => !nodes.includes(node));
    if (unknown !== undefined) {
      throw new UsageError(
        `--links names ${unknown}, but the nodes are n1 to n${nodes.length}. See --nodes.`,
      );
    }
    if (link[0] === link[1]) {
      throw new UsageError(`--links has ${item}, but a link needs two different nodes.`);
    }
    return link.sort();
  });
  if (new Set(links.map(String)).size < (nodes.length * (nodes.length - 1)) / 2) return { nodes, links };
  throw new UsageError(
    "--links lists the links that keep working, and it has all of them. Omit the links to cut.",
  );
}

/** Rejects a schedule for a custom state machine, because the file does not contain that machine's code. */
export function requireBuiltInOperations(
  { operations = [] }: Pick<Schedule, "operations">,
  file: string,
): void {
  if (operations.every(({ operation }) => operation.kind !== "command")) return;
  throw new UsageError(
    `${file} contains commands for a custom state machine. Replay it with ` +
      "simulate({ schedule: readSchedule(text), machine }) from @quorate/sim.",
  );
}

function seedRange(text: string): readonly [from: number, to: number] {
  const match = /^(\d{1,10})(?:\.\.(\d{1,10}))?$/.exec(text.trim());
  const from = Number(match?.[1]);
  const to = Number(match?.[2] ?? from);
  if (match !== null && from <= to && to <= lastSeed && to - from < 1_000_000) return [from, to];
  throw new UsageError(
    `--seed must be a seed or a range of at most a million seeds, such as 7 or 1..1000, but is "${text}".`,
  );
}
