/**
 * Runs the given parts of the nightly suite, or all of them. `--list` prints their names as JSON.
 *
 * Each part must end within 30 minutes on two cores. Split a part if it takes more than 20.
 */
import { spawnSync } from "node:child_process";

const vitest = "vitest run --reporter=default --reporter=./.ci/reporter.js";
const long = `${vitest} --config vitest.nightly.config.ts`;
/** Each day simulates other seeds. */
const todaySeed = Math.floor(Date.now() / 86_400_000) * 1_000;

const range = (part, size, after = 0) => `${after + (part - 1) * size + 1}..${after + part * size}`;
const split = (name, count, command) =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`${name}-${at + 1}`, command(at + 1)]));

const parts = {
  // Includes every file in test/nightly that the next two parts do not.
  soak: `.ci/install ps && ${long} --exclude '**/{integrations,packaged}/**'`,
  integrations: `.ci/install curl etcd ip kubernetes patroni postgresql python3-etcd && ${long} /integrations/`,
  packaged: `.ci/install bun chromium deno node20 node22 node24 node26 && ${long} /packaged/`,
  jepsen: `.ci/install cc etcd libfaketime && ${vitest} --config vitest.system.config.ts jepsen.test`,
  repetitions: `QUORATE_TEST_LEASE_TRIALS=100 QUORATE_TEST_LEASE_ROUNDS=5 ${vitest} \
    leases/mutualExclusion process/leases process/failover mutants/fewSeeds mutants/shrink`,
  volume: `QUORATE_TEST_QUEUE_KILLS=10000 QUORATE_TEST_QUEUE_RETENTION=100000 \
    QUORATE_TEST_SCHEDULE_RUNS=100000 QUORATE_TEST_ALL_ZONES=1 QUORATE_TEST_SNAPSHOT_MB=20 ${vitest} \
    process/slowLinks recipes/queueLoad recipes/schedule client/cron`,
  properties: `QUORATE_TEST_PROPERTY_SEED=random ${vitest} \
    test/client test/etcd test/kv test/protocol test/raft test/sim/checker test/transport`,
  services: `${vitest} service/applications`,
  explorer: `QUORATE_TEST_DEEP=1 ${vitest} test/explorer`,
  ...split("mutants", 3, (part) => `node test/mutants/mutants.js --shard=${part}/3`),
  ...split(
    "recipes",
    10,
    (part) => `QUORATE_TEST_RECIPE_SEEDS=${range(part, 50)} ${vitest} test/sim/recipes`,
  ),
  ...split("autopilot", 2, (part) => `quorate sim --profile autopilot --nodes 5 --seeds ${range(part, 500)}`),
  ...split("seeds", 10, (part) => `node test/search/seeds.js --out . --seeds ${range(part, 100, todaySeed)}`),
};

function run(name) {
  console.log(`\n=== ${name}: ${parts[name]}`);
  const startMs = performance.now();
  const env = { ...process.env, QUORATE_TEST_NIGHTLY: "1" };
  const { status } = spawnSync(parts[name], { shell: true, stdio: "inherit", env });
  if (status !== 0) process.exitCode = 1;
  return `${name} ${status === 0 ? "passed" : "FAILED"} in ${Math.round((performance.now() - startMs) / 1_000)} s`;
}

const names = Object.keys(parts);
const args = process.argv.slice(2);
const partsOf = (word) => names.filter((name) => name === word || name.startsWith(`${word}-`));
const unknown = args.find((word) => partsOf(word).length === 0);
if (unknown === "--list") console.log(JSON.stringify(names));
else if (unknown !== undefined) {
  console.error(`There is no part "${unknown}". The parts are: ${names.join(", ")}.`);
  process.exitCode = 2;
} else console.log(`\n${(args.length === 0 ? names : args.flatMap(partsOf)).map(run).join("\n")}`);
