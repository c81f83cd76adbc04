/**
 * Runs the chart and the example's manifest on a real kubelet, with the default timeouts. The procedures are the code
 * blocks of the runbook and of the guide, and the commands that the chart prints.
 */
import { afterAll, afterEach, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { pause, until } from "../harness/real/waiting.ts";
import { expectNoFailure, expectWrites, type Increment, startCounter } from "./counter.ts";
import { KubernetesHost, missingForKubernetes } from "./kubernetesHost.ts";
import { blockOf, runbookPage } from "./runbook.ts";

const upgrade = "helm upgrade quorate deploy/helm/quorate --reuse-values";
const install = "helm install quorate deploy/helm/quorate --set existingSecret=quorate";
const wrongImage = "registry.invalid/quorate";
const patient = { withinMs: 180_000 };
/** Longer than Kubernetes takes to start a roll, and than a new pod takes to become available. */
const observationMs = 20_000;

let starting: Promise<KubernetesHost> | undefined;
let host: KubernetesHost;

/** Runs code blocks of a section of the runbook in one shell. As in a terminal, a failed command does not end it. */
function runbook(heading: string, blocks: readonly number[], variables = "IMAGE=quorate:1"): Promise<string> {
  const texts = blocks.map((at) => `{\n${blockOf(runbookPage, heading, at)}\n} || exit`);
  return host.run(["set +euo pipefail", blockOf(runbookPage, "Names", 0), variables, ...texts].join("\n"));
}

async function installWithBackups(): Promise<void> {
  await runbook("Install", [1, 2]);
  await runbook("Set up backups", [0]);
}

const guide = (at: number) =>
  host.run(blockOf("docs/guide/deploying.md", "An embedded service on Kubernetes", at));
const rollout = (name = "quorate") => host.run(`kubectl rollout status statefulset/${name} --timeout 3m`);
const quorate = (line: string) => host.run(`kubectl exec quorate-0 -- quorate ${line}`);

/** Returns a field of each pod of a StatefulSet. */
async function ofPods(path: string, name = "quorate"): Promise<string[]> {
  const line = `kubectl get pod ${name}-{0,1,2} --output 'jsonpath={.items[*]${path}}'`;
  return (await host.run(line)).split(" ");
}
const uids = (name?: string) => ofPods(".metadata.uid", name);
const images = (name?: string) => ofPods(".spec.containers[0].image", name);

function endpointsOf(name: string, service: string, scheme = "ws"): string[] {
  return [0, 1, 2].map((n) => `${scheme}://${name}-${n}.${service}.default.svc.cluster.local:7101`);
}

/** Starts a client of the chart's cluster, with a token as an application has. */
async function startClient(scheme = "ws"): Promise<readonly Increment[]> {
  await quorate("role add counter --write app/");
  const token = await host.run(
    "kubectl exec quorate-0 -- quorate user add counter --roles counter 2>/dev/null",
  );
  const variables = [
    `QUORATE_TOKEN=${token}`,
    scheme === "wss" ? "QUORATE_TLS_CA=certs/ca.crt" : "QUORATE_ALLOW_PLAINTEXT_TOKEN=true",
  ];
  const increments = startCounter(host, variables, endpointsOf("quorate", "quorate", scheme));
  await expectWrites(increments, "at first");
  return increments;
}

/** Runs the command that the chart prints if it has no Secret. */
async function createPeerSecret(): Promise<void> {
  const refusal = await host.run("helm template quorate deploy/helm/quorate").catch(String);
  await host.run(/existingSecret=quorate:\n\n {2}(.*)/.exec(refusal)![1]!);
}

async function breakPod(pod: string): Promise<void> {
  await host.run(`kubectl set image pod ${pod} '*=${wrongImage}'`);
  await host.run(`kubectl wait pod ${pod} --for condition=Ready=false --timeout 2m`);
}

/** Evicts a pod as `kubectl drain` does, which the disruption budget can refuse. */
function evict(pod: string): Promise<string> {
  const eviction = JSON.stringify({ apiVersion: "policy/v1", kind: "Eviction", metadata: { name: pod } });
  return host.run(
    `kubectl create --raw /api/v1/namespaces/default/pods/${pod}/eviction -f - <<<'${eviction}'`,
  );
}

async function evictEach(name: string): Promise<void> {
  for (const n of [0, 1, 2]) {
    const before = (await uids(name))[n];
    await until(`${name}-${n} is evicted`, () => evict(`${name}-${n}`), patient);
    await expect(evict(`${name}-${(n + 1) % 3}`)).rejects.toThrow(/disruption budget/);
    await until(`${name}-${n} is replaced`, async () => (await uids(name))[n] !== before, patient);
    await rollout(name);
  }
}

/** Returns the commands that the chart's notes demand. */
function actionsIn(notes: string): string[] {
  const commands = notes.match(/(?<=^ACTION NEEDED.*\n\n {2})kubectl .*/gm);
  if (commands === null) throw new Error(`The notes demand nothing:\n${notes}`);
  return commands;
}

beforeEach(async ({ skip }) => {
  const missing = missingForKubernetes();
  skip(missing !== undefined, missing);
  starting ??= KubernetesHost.create();
  host = await starting;
  // An hourly backup would otherwise decide which one is the newest.
  await host.run(`sed -i 's/schedule: .*/schedule: "0 0 29 2 *"/' deploy/helm/quorate/values.yaml`);
}, 1_200_000);

afterEach(async ({ task }) => {
  if (starting === undefined) return;
  if (task.result?.state === "fail") {
    console.log(await host.run("kubectl get pods,pvc; kubectl logs --selector '!none' --prefix || true"));
  }
  await host.run(`helm uninstall quorate --ignore-not-found
    kubectl delete statefulsets,jobs,pods,pvc,secrets,pdb,networkpolicies --all
    rm -rf certs backup.snapshot`);
}, 300_000);

afterAll(() => host?.close(), 120_000);

describe("the chart", () => {
  it("installs with --atomic and backups, whose setup can be repeated and stops at a failure", async () => {
    await createPeerSecret();
    const unset = "--set topologySpreadConstraints=null --set podSecurityContext.seccompProfile=null";
    await host.run(`${install} --set image=quorate:1 ${unset} --atomic --timeout 3m`);
    const before = await uids();
    await host.run(`${upgrade} --wait`);
    expect(await uids()).toEqual(before);
    await quorate("ok-to-stop");
    const token = () => host.run("kubectl get secret quorate-backup --output jsonpath={.data.token}");
    await runbook("Set up backups", [0]);
    const first = await token();
    await runbook("Set up backups", [0]);
    const second = await token();
    expect(second).not.toBe(first);
    expect(await quorate("user list")).toMatch(/^quorate-backup +backup +\d+$/m);
    await host.run(`${upgrade} --set bootstrap=false --atomic --timeout 3m`);
    expect(await runbook("Copy a backup", [0, 0])).toContain("0 keys");

    await quorate("user remove quorate-backup");
    await expect(runbook("Copy a backup", [0])).rejects.toThrow(/timed out waiting/);
    await host.run(
      `${upgrade} --set replicas=0 --wait; kubectl wait --for delete pod quorate-0 --timeout 2m`,
    );
    await expect(runbook("Set up backups", [0])).rejects.toThrow(/not found/);
    expect(await token()).toBe(second);
  });

  it("fails no write if a tool renders and applies it again and again", async () => {
    await createPeerSecret();
    const render =
      "helm template quorate deploy/helm/quorate --set existingSecret=quorate --set image=quorate:1";
    onTestFinished(
      async () => void (await host.run(`${render} | kubectl delete --ignore-not-found --filename -`)),
    );
    const sync = () => host.run(`${render} | kubectl apply --filename -`);
    await sync();
    await rollout();
    const secret = await host.run("kubectl get secret quorate -o jsonpath={.data.secret} | base64 --decode");
    const increments = startCounter(host, [`QUORATE_SECRET=${secret}`], endpointsOf("quorate", "quorate"));
    await expectWrites(increments, "at first");
    const before = await uids();
    for (let count = 0; count < 3; count += 1) {
      await sync();
      await pause(observationMs);
    }
    expect(await uids()).toEqual(before);
    await expectWrites(increments, "at last");
    expectNoFailure(increments, "Three syncs");
  });

  it("fails no write in a roll, evictions, and the enlargement and replacement of volumes", async () => {
    expect(await runbook("Install", [1])).toContain("TLS is off");
    const increments = await startClient();
    await runbook("Install", [2, 1]);
    expect(await host.run("helm get values quorate")).toContain("bootstrap: false");
    expect(await runbook("Upgrade", [0], "IMAGE=quorate:2")).not.toContain("ACTION NEEDED");
    expect(await images()).toEqual(Array(3).fill("quorate:2"));
    await evictEach("quorate");

    const before = await uids();
    await runbook("Enlarge the volumes", [0, 0]);
    await rollout();
    expect(await uids()).toEqual(before);
    await runbook("Replace a volume", [0], "POD=quorate-0");
    expect(await host.run("kubectl get pvc data-quorate-0 -o jsonpath={.spec.resources}")).toContain("16Gi");
    await expectWrites(increments, "at last");
    expectNoFailure(increments, "Rolls, evictions and volumes");
  });

  it("refuses to stop a second pod, and lets a repair reach the first", async () => {
    await runbook("Install", [1]);
    const increments = await startClient();
    await breakPod("quorate-0");
    const [, ...others] = await uids();
    const refusal = await host.run(`${upgrade} --set image=${wrongImage}`).catch(String);
    await pause(observationMs);
    expect((await uids()).slice(1)).toEqual(others);
    expect(refusal).toMatch(/UPGRADE FAILED.*\n.*others are not ready \(quorate-0\)/);

    // A repair that does not help stops no pod either, and its value does not apply to the next upgrade.
    const useless = `${upgrade} --set image=${wrongImage} ${/--set confirmRevision=\d+/.exec(refusal)}`;
    await host.run(actionsIn(await host.run(useless))[0]!);
    const second = await host.run(`${upgrade} --set image=quorate:2`).catch(String);
    expect(second).toContain("UPGRADE FAILED");
    const repair = `${upgrade} --set image=quorate:2 ${/--set confirmRevision=\d+/.exec(second)}`;
    await host.run(actionsIn(await host.run(repair)).join("\n"));
    expect((await uids()).slice(1)).toEqual(others);
    await host.run(repair);
    await rollout();
    expect(await images()).toEqual(Array(3).fill("quorate:2"));

    // Kubernetes replaces the highest pod first, so its correction needs nothing.
    await host.run(`${upgrade} --set image=${wrongImage}`);
    await until("quorate-2 has the wrong image", async () => (await images())[2] === wrongImage, patient);
    await runbook("Upgrade", [0]);
    expect(await images()).toEqual(Array(3).fill("quorate:1"));

    // An upgrade without a change would still revert an image that kubectl has set.
    await host.run("kubectl set image statefulset/quorate quorate=quorate:2");
    await rollout();
    await breakPod("quorate-0");
    await expect(host.run(upgrade)).rejects.toThrow(/could take the quorum/);
    await expectWrites(increments, "at last");
    expectNoFailure(increments, "Upgrades while a pod is down");
  });

  it("gets a corrected release and a rollback to every pod of a cluster without a quorum", async () => {
    await createPeerSecret();
    await host.run(`${install} --set image=${wrongImage}`);
    await until("the pods exist", () => uids(), patient);
    await host.run(actionsIn(await host.run(`${upgrade} --set image=quorate:1`)).join("\n"));
    await rollout();
    const increments = await startClient();

    await host.run(`${upgrade} --set image=${wrongImage}; kubectl delete pod quorate-0 quorate-1`);
    await until("all pods fail", async () => (await images()).every((one) => one === wrongImage), patient);
    const notes = await host.run("helm rollback quorate; helm status quorate");
    await host.run(/helm rollback.*\n\n {2}(kubectl .*)/.exec(notes)![1]!);
    await rollout();
    await expectWrites(increments, "after the rollback");
  });

  it("inspects a pod that keeps crashing, and rebuilds after two lost volumes", async () => {
    await runbook("Install", [1, 2]);
    const increments = await startClient();
    await host.run("kubectl exec quorate-0 -- sh -c 'cd /var/lib/quorate/data && rm superblock* && kill 1'");
    await until(
      "quorate-0 crashes",
      () => host.run("kubectl get pod quorate-0 | grep -E 'Error|Crash'"),
      patient,
    );
    const [, ...others] = await uids();
    await expect(runbook("Inspect a pod that keeps crashing", [0], "POD=quorate-0")).rejects.toThrow(
      /The node would not start.*superblock/,
    );
    await runbook("Replace a volume", [0], "POD=quorate-0");
    expect((await uids()).slice(1)).toEqual(others);
    expectNoFailure(increments, "A crashing pod");

    await quorate("put kept yes");
    await until("quorate-2 has the key", () =>
      host.run("kubectl exec quorate-2 -- grep -rq kept /var/lib/quorate/data"),
    );
    await host.run("kubectl delete pvc data-quorate-{0,1} --wait=false; kubectl delete pod quorate-{0,1}");
    await until("the loss is reported", () => host.run("kubectl logs quorate-1 | grep rebuild"), patient);
    const survivor = "SURVIVOR=quorate-2";
    // The claim of another chart in the same release.
    await host.run(`kubectl get pvc data-quorate-2 --output json | node --eval '
      const { spec: { volumeName, ...spec }, metadata: { labels } } = JSON.parse(fs.readFileSync(0));
      const metadata = { name: "redis", labels: { ...labels, "app.kubernetes.io/name": "redis" } };
      console.log(JSON.stringify({ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec }));
    ' | kubectl create --filename -`);
    await expect(runbook("Rebuild from one volume", [0], survivor)).rejects.toThrow(/--confirm quorate-2/);
    await runbook("Rebuild from one volume", [1, 2], survivor);
    expect(await quorate("get kept")).toBe("yes");
    await host.run("kubectl get pvc redis");
    await expectWritesAgain(increments);
  });

  it.each(["kept", "deleted"])("restores a backup after helm uninstall, with %s volumes", async (volumes) => {
    await installWithBackups();
    const increments = await startClient();
    const acknowledged = increments.findLast(({ value }) => value !== undefined)!.value!;
    await runbook("Copy a backup", [0]);
    await quorate("put later yes");
    await host.run("helm uninstall quorate; kubectl wait --for delete pod quorate-{0,1,2} --timeout 2m");
    if (volumes === "deleted") await host.run("kubectl delete pvc --selector app.kubernetes.io/name=quorate");

    await runbook("Restore a backup", [0]);
    await runbook("Copy a backup", [1]);
    await runbook("Restore a backup", [1, 2, 3]);
    expect(await quorate("list --keys-only")).toBe("app/counter");
    expect(await expectWritesAgain(increments)).toBeGreaterThan(acknowledged);
    await runbook("Set up backups", [0]);
    await runbook("Copy a backup", [0]);
  });

  it("rotates the peer secret, which a rollback does not bring back", async () => {
    await runbook("Install", [1, 2]);
    const increments = await startClient();
    const secret = () => host.run("kubectl get secret quorate --output jsonpath={.data.secret}");
    const old = await secret();
    await runbook("Rotate a Secret", [0, 1]);
    const rotated = await secret();
    expect(rotated).not.toBe(old);
    await host.run("helm rollback quorate");
    await rollout();
    expect(await secret()).toBe(rotated);
    await expectWrites(increments, "at last");
    expectNoFailure(increments, "A new peer secret");
  });

  it("scales and rotates the certificate authority under TLS", async () => {
    expect(await runbook("Mutual TLS", [0])).not.toContain("TLS is off");
    const increments = await startClient("wss");
    await runbook("Mutual TLS", [0]);
    const voters = async () => (await quorate("member list")).match(/\bvoter\b/g)?.length;
    await runbook("Scale", [0, 1]);
    await until("there are five voters", async () => (await voters()) === 5, patient);
    await expect(host.run(`${upgrade} --set replicas=3`)).rejects.toThrow(/removes pods that may be voters/);
    // A leader takes longest to give up its vote.
    await quorate("transfer quorate-4");
    await runbook("Scale", [2, 2]);
    expect(await voters()).toBe(3);
    const trusted = () => host.run("kubectl exec quorate-0 -- cat /etc/quorate/ca.crt");
    const old = await trusted();
    await runbook("Rotate a Secret", [0, 2, 3, 4]);
    expect(await trusted()).not.toContain(old);
    await expectWrites(increments, "at last");
    expectNoFailure(increments, "Scaling and a new certificate authority");
  });
});

/** Waits until a client has followed its cluster to a rebuilt or restored one. Returns the first value there. */
async function expectWritesAgain(increments: readonly Increment[]): Promise<number> {
  const since = () => increments.slice(increments.findLastIndex(({ error }) => error !== undefined) + 1);
  await until("writes succeed again", () => since().length >= 100, patient);
  const values = since().map(({ value }) => value!);
  expect(values).toEqual(values.map((_, at) => values[0]! + at));
  return values[0]!;
}

it("the example's manifest fails no write in a roll and evictions, and its check stops a deploy", async () => {
  expect(await guide(0)).not.toContain("UNREACHABLE");
  const secret = await host.run("kubectl get secret notes -o jsonpath={.data.secret} | base64 --decode");
  const increments = startCounter(host, [`QUORATE_SECRET=${secret}`], endpointsOf("notes", "notes-peers"));
  await expectWrites(increments, "at first");
  await host.run(
    "curl -fsS -X PUT notes-0.notes-peers:3000/notes/1 -H 'content-type: application/json' -d {}",
  );
  const change = (from: string, to: string) =>
    host.run(`sed -i 's|${from}|${to}|' examples/service/kubernetes.yaml`);

  const first = await uids("notes");
  await change('BOOTSTRAP, value: "true"', 'BOOTSTRAP, value: "false"');
  await guide(1);
  await rollout("notes");
  expect((await uids("notes")).filter((uid) => first.includes(uid))).toEqual([]);
  await evictEach("notes");

  await breakPod("notes-0");
  const before = await uids("notes");
  await change("image: notes:1", `image: ${wrongImage}`);
  await expect(guide(1)).rejects.toThrow(/timed out/);
  expect(await uids("notes")).toEqual(before);
  await expectWrites(increments, "without notes-0");
  expectNoFailure(increments, "The example service");

  await host.run("kubectl apply --filename examples/service/kubernetes.yaml; kubectl delete pod notes-{0,1}");
  await until(
    "all pods fail",
    async () => (await images("notes")).every((one) => one === wrongImage),
    patient,
  );
  await host.run("kubectl rollout undo statefulset/notes");
  await guide(2);
  await rollout("notes");
  await expectWrites(increments, "after the repair");
  await until("the job reports", () =>
    host.run(`curl -fsS notes-1.notes-peers:3000/report | grep '"notes":1'`),
  );
});
