import { readdirSync } from "node:fs";
import { checkService } from "@quorate/sim/property";

const [name, twin = "buggy", seed = 1, runs = 100] = process.argv.slice(2);
const file = readdirSync(new URL("checks", import.meta.url)).find((each) => each.startsWith(name));
const { options } = await import(`./checks/${file}`);
const result = await checkService({
  ...options,
  entry: new URL(`services/${file}`, import.meta.url),
  env: { ...options.env, TWIN: twin },
  seed: Number(seed),
  runs: Number(runs),
}).then(
  (report) => `Passed ${report.runs} runs with ${report.faults} faults.`,
  (error) => (error.code === "INVARIANT_VIOLATED" ? error.message : Promise.reject(error)),
);
const { user, system } = process.cpuUsage();
console.log(`${result}\nCPU: ${((user + system) / 1e6).toFixed(1)} s`);
