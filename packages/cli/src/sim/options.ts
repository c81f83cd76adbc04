import type { Layer, ProfileName, Schedule } from "@quorate/sim/internal";
import { UsageError } from "../errors.ts";
import type { OptionName } from "../optionTable.ts";
import { choiceOption, durationOption, textOption } from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";

export interface SimOptions {
  readonly from: number;
  readonly to: number;
  readonly nodes: number;
  readonly profile: ProfileName;
  readonly layer: Layer;
  readonly durationMs: number;
  readonly replay: string | undefined;
  readonly minimize: boolean;
  readonly html: string | undefined;
  readonly probes: boolean;
  readonly json: boolean;
}

const lastSeed = 0xffff_ffff;

/** `profiles` lists the valid profile names. */
export function simOptions(options: ParsedOptions, profiles: readonly ProfileName[]): SimOptions {
  if (options.replay !== undefined) {
    const decided: OptionName[] = ["seed", "nodes", "profile", "layer", "time"];
    const given = decided.find((name) => options[name] !== undefined);
    if (given !== undefined) throw new UsageError(`--${given} cannot be used with --replay.`);
  }
  const [from, to] = seedRange(textOption(options, "seed") ?? "1..100");
  if (options.html !== undefined && from !== to && options.replay === undefined) {
    throw new UsageError("--html requires --seed with one seed, or --replay.");
  }
  return {
    from,
    to,
    nodes: Number(choiceOption(options, "nodes", ["3", "5", "7"]) ?? 5),
    profile: choiceOption(options, "profile", profiles) ?? "swarm",
    layer: choiceOption(options, "layer", ["store", "raft"]) ?? "store",
    durationMs: durationOption(options, "time") ?? 8_000,
    replay: textOption(options, "replay"),
    minimize: options.minimize === true,
    html: textOption(options, "html"),
    probes: options.probes === true,
    json: options.json === true,
  };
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
  const match = /^(\d{1,10})(?:\.\.(\d{1,10}))?$/.exec(text);
  const from = Number(match?.[1]);
  const to = Number(match?.[2] ?? from);
  if (match !== null && from <= to && to <= lastSeed && to - from < 1_000_000) return [from, to];
  throw new UsageError(
    `--seed must be a seed or a range of at most a million seeds, such as 7 or 1..1000, but is "${text}".`,
  );
}
