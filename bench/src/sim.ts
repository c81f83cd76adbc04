/**
 * Measures simulator events per second on one core, with five nodes, all invariants and the client oracle.
 *
 *   pnpm bench sim [seeds] [layer]...
 *
 * The default is 100 seeds. Each layer runs in its own process, and its CPU time includes loading, compilation
 * and garbage collection. The `warm` rate excludes the first fifth of the seeds, during which most code is
 * compiled. Compare CPU time, because wall time depends on other load.
 */
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { simulate, type WorldOptions } from "@quorate/sim";

type Layer = NonNullable<WorldOptions["layer"]>;

const seedsByDefault: Readonly<Record<Layer, number>> = { store: 100, raft: 100 };

interface Spent {
  readonly events: number;
  readonly cpuS: number;
}

async function measure(layer: Layer, seeds: number): Promise<void> {
  let events = 0;
  let cold: Spent = { events: 0, cpuS: 0 };
  const coldSeeds = Math.floor(seeds / 5);
  for (let seed = 1; seed <= seeds; seed += 1) {
    const result = await simulate({ seed, nodes: 5, layer });
    const [violation] = result.violations;
    if (violation !== undefined) {
      throw new Error(`Seed ${seed}: ${violation.invariant}, ${violation.message}`);
    }
    events += result.events;
    if (seed === coldSeeds) cold = { events, cpuS: usedCpuS() };
  }
  const cpuS = usedCpuS();
  const wallS = performance.now() / 1e3;
  const round = (seconds: number): number => Math.round(seconds * 100) / 100;
  console.log(
    JSON.stringify({
      layer,
      seeds,
      events,
      cpuS: round(cpuS),
      wallS: round(wallS),
      eventsPerCpuS: Math.round(events / cpuS),
      warmEventsPerCpuS: Math.round((events - cold.events) / (cpuS - cold.cpuS)),
      eventsPerWallS: Math.round(events / wallS),
    }),
  );
}

function usedCpuS(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

function isLayer(name: string): name is Layer {
  return Object.hasOwn(seedsByDefault, name);
}

const [first, ...others] = process.argv.slice(2);
const seeds = first !== undefined && /^\d+$/.test(first) ? Number(first) : undefined;
const requested = seeds === undefined && first !== undefined ? [first, ...others] : others;
const names = requested.length === 0 ? Object.keys(seedsByDefault) : requested;
const [only, ...more] = names;
if (only !== undefined && more.length === 0) {
  if (!isLayer(only)) {
    throw new Error(`Unknown layer ${only}. Choose from ${Object.keys(seedsByDefault).join(", ")}.`);
  }
  await measure(only, seeds ?? seedsByDefault[only]);
} else {
  const program = fileURLToPath(import.meta.url);
  const given = seeds === undefined ? [] : [`${seeds}`];
  for (const name of names) {
    execFileSync(process.execPath, [program, ...given, name], { stdio: "inherit" });
  }
}
