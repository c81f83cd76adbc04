/**
 * Installs the chart on a real kube-apiserver. There is no kubelet, so the test runs the containers' commands itself,
 * with their environment, in one network namespace per pod.
 */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { NamespaceNetwork } from "../harness/real/namespaceNetwork.ts";
import { missingRequirement, runtimes } from "../harness/real/requirements.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { root } from "../tidy/repoFiles.ts";

interface Container {
  readonly command: string[];
  readonly env: { name: string; value?: string }[];
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
}
type Probe = { readonly httpGet: { path: string; scheme: string } };

process.env.PATH = `${root}/node_modules/.bin:${process.env.PATH}:${runtimes}/kubernetes/bin`;
const chart = `${root}/deploy/helm/quorate`;
const patiently = { timeout: 120_000, interval: 500 };
const pods = ["quorate-0", "quorate-1", "quorate-2"] as const;

async function run([file = "", ...args]: readonly string[]): Promise<string> {
  return (await promisify(execFile)(file, args)).stdout;
}

/** Starts a server and returns a function that stops it. */
function start([file = "", ...args]: readonly string[]): () => Promise<void> {
  const child = spawn(file, args, { stdio: "ignore" });
  const exited = once(child, "exit");
  const stop = async (): Promise<void> => {
    child.kill("SIGKILL");
    await exited;
  };
  onTestFinished(stop);
  return stop;
}

type Tool = (line: string) => Promise<string>;

/** Returns a function that runs kubectl or helm against a new API server. */
async function startApiServer(network: NamespaceNetwork, dir: string): Promise<Tool> {
  const onSwitch = (line: string): readonly string[] => network.on("switch")(line.split(/\s+/));
  await run(["quorate", "cert", "ca", "--certs-dir", dir]);
  await run(["quorate", "cert", "node", "api=127.0.0.1", "--certs-dir", dir]);
  writeFileSync(`${dir}/tokens`, "test-token,admin,admin,system:masters\n");
  const config = `current-context: test
clusters: [{ name: test, cluster: { server: "https://127.0.0.1:6443", certificate-authority: ${dir}/ca.crt } }]
users: [{ name: test, user: { token: test-token } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]`;
  writeFileSync(`${dir}/config`, config, { mode: 0o600 });
  const key = `${dir}/node-api.key`;
  start(onSwitch(`etcd --data-dir ${dir}/etcd`));
  start(
    onSwitch(`kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 127.0.0.1
      --endpoint-reconciler-type none --token-auth-file ${dir}/tokens --cert-dir ${dir}
      --tls-cert-file ${dir}/node-api.crt --tls-private-key-file ${key} --service-account-issuer test
      --service-account-key-file ${dir}/node-api.crt --service-account-signing-key-file ${key}`),
  );
  const tool: Tool = (line) => run(onSwitch(`env HOME=${dir} KUBECONFIG=${dir}/config ${line}`));
  await expect.poll(() => tool("kubectl get --raw /readyz"), patiently).toBe("ok");
  return tool;
}

/** Runs the release in `namespace`. The directory `dir/secret` has the files of its Secret. */
async function runRelease(
  network: NamespaceNetwork,
  tool: Tool,
  namespace: string,
  dir: string,
  addressOf: (pod: string) => string,
): Promise<void> {
  const containerOf = async (object: string, path: string): Promise<Container> =>
    JSON.parse(
      await tool(`kubectl -n ${namespace} get ${object} -o jsonpath={${path}.template.spec.containers[0]}`),
    );
  const node = await containerOf("statefulset/quorate", ".spec");
  const backup = await containerOf("cronjob/quorate-backup", ".spec.jobTemplate.spec");
  writeFileSync(`${dir}/hosts`, pods.map((pod) => `${addressOf(pod)} ${hostOf(pod, namespace)}\n`).join(""));
  const inPod = (pod: string, { env, command }: Container, override = command): readonly string[] => {
    mkdirSync(`${dir}/${pod}`, { recursive: true });
    const fields: Record<string, string> = { QUORATE_ID: pod, POD_IPS: addressOf(pod) };
    const words = [...env.map(({ name, value = fields[name] }) => `${name}=${value}`), ...override].map(
      (word) =>
        word
          .replace("$(QUORATE_ID)", pod)
          .replace("/var/lib/quorate", `${dir}/${pod}`)
          .replace("/etc/quorate", pod === "switch" ? `${dir}/job` : `${dir}/secret`),
    );
    return network.on(pod)([
      "unshare",
      "--mount",
      "sh",
      "-c",
      'mount --bind "$0" /etc/hosts && exec env "$@"',
      `${dir}/hosts`,
      ...words,
    ]);
  };
  // Like the kubelet, the probe uses the pod's address, sends no credentials and verifies no certificate.
  const probe = (pod: string, { httpGet: { scheme, path } }: Probe): Promise<string> =>
    tool(
      `curl -ks --noproxy * -o /dev/null -w %{http_code} ${scheme}://${addressOf(pod).replace(/.*:.*/, "[$&]")}:7101${path}`,
    );

  const [first, ...others] = pods;
  const stops = [start(inPod(first, node))];
  await expect.poll(() => probe(first, node.livenessProbe), patiently).toBe("200");
  expect(await probe(first, node.readinessProbe)).toBe("503");
  stops.push(...others.map((pod) => start(inPod(pod, node))));
  for (const pod of pods) await expect.poll(() => probe(pod, node.readinessProbe), patiently).toBe("200");
  await run(inPod(first, node, ["quorate", "put", "k", "v", "--timeout", "60s"]));

  const job = inPod("switch", backup);
  await expect(run(job)).rejects.toMatchObject({
    stderr: expect.stringMatching(/^No backup was taken.*\n.*Set up backups/),
  });
  const token = await run(inPod(first, node, ["quorate", "user", "add", "backup", "--roles", "backup"]));
  await mountForJob(tool, namespace, dir, token);
  for (const year of [2001, 2002]) writeFileSync(`${dir}/switch/${year}.snapshot`, "");
  expect(await run(job)).toContain("1 keys");
  expect(readdirSync(`${dir}/switch`)).toEqual(["2002.snapshot", expect.stringMatching(/Z\.snapshot$/)]);
  await Promise.all(stops.map((stop) => stop()));
}

/** Puts the files that the backup job mounts into `dir/job`. They must include no credential of a node. */
async function mountForJob(tool: Tool, namespace: string, dir: string, token: string): Promise<void> {
  const volumes = ".spec.jobTemplate.spec.template.spec.volumes[*]";
  const read = (path: string) =>
    tool(`kubectl -n ${namespace} get cronjob/quorate-backup -o jsonpath={${volumes}${path}}`);
  expect(await read(".secret")).toBe("");
  const sources: { secret: object }[] = JSON.parse(await read(".projected.sources"));
  expect(sources.map(({ secret }) => secret)).toEqual([
    { name: "quorate-backup", optional: true, items: [{ key: "token", path: "token" }] },
    ...(namespace === "tls" ? [{ name: "certificates", items: [{ key: "ca.crt", path: "ca.crt" }] }] : []),
  ]);
  mkdirSync(`${dir}/job`);
  writeFileSync(`${dir}/job/token`, token);
  if (namespace === "tls") copyFileSync(`${dir}/secret/ca.crt`, `${dir}/job/ca.crt`);
}

/** No network plugin enforces the policy, so this compares its selectors with the labels of the pods. */
async function checkNetworkPolicy(tool: Tool, install: string): Promise<void> {
  const read = async (object: string, path: string) =>
    JSON.parse(await tool(`kubectl -n plain get ${object} -o jsonpath={.spec${path}}`));
  const { podSelector, ingress } = await read("networkpolicy/quorate", "");
  const [own, clients] = ingress;
  const node = await read("statefulset/quorate", ".template.metadata.labels");
  const backup = await read("cronjob/quorate-backup", ".jobTemplate.spec.template.metadata.labels");
  expect(podSelector.matchLabels).toEqual(node);
  expect(own.from).toEqual([node, backup].map((matchLabels) => ({ podSelector: { matchLabels } })));
  expect(backup["app.kubernetes.io/name"]).not.toBe(node["app.kubernetes.io/name"]);
  expect(clients.from).toContainEqual({ podSelector: {} });
  expect(ingress).toMatchObject([{ ports: [{ port: 7101 }] }, { ports: [{ port: 7101 }] }]);

  await tool(`${install} -n plain --set networkPolicy.extraPorts={2379}`);
  expect(await read("networkpolicy/quorate", ".ingress[1].ports[1].port")).toBe(2379);
  await tool(`${install} -n plain --set-json networkPolicy.clients=[]`);
  expect(await read("networkpolicy/quorate", ".ingress")).toEqual([own]);
  await tool(`${install} -n plain --set networkPolicy.enabled=false`);
  expect(await tool("kubectl -n plain get networkpolicies -o name")).toBe("");
}

/** The hosts exist only as objects. The scheduler gets pods with the labels and constraints of the chart's pods. */
async function checkSpread(network: NamespaceNetwork, tool: Tool, dir: string): Promise<void> {
  const { metadata, spec } = JSON.parse(
    await tool("kubectl -n plain get statefulset/quorate -o jsonpath={.spec.template}"),
  );
  const hosts = Object.entries({ a: 9, full: 0, tainted: 9 }).map(([name, room]) => ({
    kind: "Node",
    metadata: { name, labels: { "kubernetes.io/hostname": name } },
    status: { allocatable: { pods: room } },
  }));
  const { topologySpreadConstraints } = spec;
  const waiting = pods.map((name) => ({
    kind: "Pod",
    metadata: { name, labels: metadata.labels },
    spec: { topologySpreadConstraints, containers: [{ name, image: "none" }] },
  }));
  const items = [{ kind: "ServiceAccount", metadata: { name: "default" } }, ...hosts, ...waiting];
  writeFileSync(`${dir}/items`, items.map((item) => JSON.stringify({ apiVersion: "v1", ...item })).join(""));
  await tool(`kubectl -n plain create -f ${dir}/items`);
  const places = async (): Promise<string[]> => {
    const path = "{.items[*].spec.nodeName},{.items[*].status.conditions[0].reason}";
    return (await tool(`kubectl -n plain get pods -o jsonpath=${path}`)).match(/\w+/g)?.sort() ?? [];
  };
  await tool("kubectl taint nodes a full node.kubernetes.io/not-ready-");
  start(network.on("switch")(["kube-scheduler", `--kubeconfig=${dir}/config`, "--secure-port=0"]));
  await expect.poll(places, patiently).toEqual(["Unschedulable", "Unschedulable", "a"]);
  await tool('kubectl patch node full --subresource status -p {"status":{"allocatable":{"pods":9}}}');
  await expect.poll(places, patiently).toEqual(["a", expect.stringMatching(/^(a|full)$/), "full"]);
}

function hostOf(pod: string, namespace: string): string {
  return `${pod}.quorate.${namespace}.svc.cluster.local`;
}

it("the chart installs, bootstraps and takes backups, with a secret on IPv4 and mutual TLS on IPv6", {
  timeout: 600_000,
}, async ({ skip }) => {
  const missing = missingRequirement(["helm", "kubectl", "kube-apiserver", "etcd", "ip", "curl"], true);
  if (missing !== undefined) skip(missing);
  const dir = await temporaryDirectory();
  using network = new NamespaceNetwork(pods);
  await run(["helm", "lint", "--strict", chart, "--set", "existingSecret=peers"]);
  const tool = await startApiServer(network, dir);
  const install = `helm upgrade --install quorate ${chart} --create-namespace --reuse-values --set backup.keep=2`;

  const notes = await tool(`${install} -n plain --set existingSecret=peers`);
  expect(notes).toMatch(/No backup is taken until .*Tokens are readable .* backup job/s);
  await checkNetworkPolicy(tool, install);
  await checkSpread(network, tool, dir);
  mkdirSync(`${dir}/plain/secret`, { recursive: true });
  writeFileSync(`${dir}/plain/secret/secret`, "a secret for all pods");
  await runRelease(network, tool, "plain", `${dir}/plain`, (pod) => network.addressOf(pod));

  expect(await tool(`${install} -n tls --set tlsSecret=certificates`)).not.toContain("readable");
  for (const args of [["ca"], ["node", ...pods.map((pod) => `${pod}=${hostOf(pod, "tls")}`)]]) {
    await run(["quorate", "cert", ...args, "--certs-dir", `${dir}/tls/secret`]);
  }
  const ipv6Of = (host: string): string => `fd77::${[...pods, "switch"].indexOf(host) + 1}`;
  for (const host of [...pods, "switch"]) {
    const device = host === "switch" ? "bridge" : "eth0";
    await run(network.on(host)(["ip", "addr", "add", `${ipv6Of(host)}/64`, "dev", device, "nodad"]));
  }
  await runRelease(network, tool, "tls", `${dir}/tls`, ipv6Of);
});
