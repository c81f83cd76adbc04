/** Runs the given parts of the nightly suite, or all of them. `--list` prints their names as JSON. */
import { spawnSync } from "node:child_process";

const vitest = "vitest run --reporter=default --reporter=./.ci/reporter.js";
const nightlyFiles = `${vitest} --project nightly`;
/** Some tests of the other runs add cases or repetitions if this variable is set. */
const long = { QUORATE_TEST_NIGHTLY: "1" };

/** The programs that each part needs, its command and its variables. */
const parts = {
  // Includes every nightly file that the next four parts do not.
  soak: ["ps", `${nightlyFiles} --exclude 'test/{ageing,deploy,docs,etcd,packaging,power}/**'`, long],
  ageing: ["", `${nightlyFiles} test/ageing`, long],
  integrations: [
    "containerd coredns curl debootstrap docker-compose etcd ip kubernetes node22 openssl patroni podman " +
      "postgresql python3-etcd util-linux",
    `${nightlyFiles} test/deploy test/etcd`,
    long,
  ],
  packaged: [
    "bun chromium deno node20 node22 node24 node26 postgresql redis-server",
    `${nightlyFiles} test/docs test/packaging`,
    long,
  ],
  "power-cuts": ["btrfs-progs e2fsprogs mount util-linux xfsprogs", `${nightlyFiles} test/power`, long],
  jepsen: ["cc etcd libfaketime", `${vitest} test/jepsen/runs`, long],
  repetitions: ["", `${vitest} leases/processes processes/failover mutants/shrink`, long],
  volume: [
    "strace",
    `${vitest} storage/failedCalls processes/slowLinks recipes/queueLoad recipes/schedule client/cron`,
    long,
  ],
  explorer: ["", `${vitest} test/explorer`, long],
  mutants: ["", "node test/mutants/mutants.js"],
  search: ["redis-server", "node test/search/search.js 75"],
};

function run(name) {
  const [programs, command, variables] = parts[name];
  console.log(`\n=== ${name}: ${command}`);
  const startMs = performance.now();
  const env = { ...process.env, ...variables };
  const { status } = spawnSync(`.ci/install ${programs} && ${command}`, {
    shell: true,
    stdio: "inherit",
    env,
  });
  if (status !== 0) process.exitCode = 1;
  return `${name} ${status === 0 ? "passed" : "FAILED"} in ${Math.round((performance.now() - startMs) / 1_000)} s`;
}

const names = Object.keys(parts);
const args = process.argv.slice(2);
const unknown = args.find((word) => !names.includes(word));
if (unknown === "--list") console.log(JSON.stringify(names));
else if (unknown !== undefined) {
  console.error(`There is no part "${unknown}". The parts are: ${names.join(", ")}.`);
  process.exitCode = 2;
} else console.log(`\n${(args.length === 0 ? names : args).map(run).join("\n")}`);
