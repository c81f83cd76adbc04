/** A Kubernetes control plane keeps its state in Quorate while nodes, a scheduler and the API server are killed. */
import { writeFileSync } from "node:fs";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";
import { quorateCommand } from "../../harness/real/nodeProcess.ts";
import { missingRequirement, runtimes } from "../../harness/real/requirements.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";
import { run, start, startNodes } from "../programs.ts";

process.env.PATH += `:${runtimes}/kubernetes/bin`;

const words = (line: string): string[] => line.split(/\s+/);
const eventually = <Value>(read: () => Value) => expect.poll(read, { timeout: 180_000, interval: 1_000 });

async function controlPlane(urls: readonly string[]) {
  const dir = temporaryDirectory();
  const port = await freePortBlock(1);
  for (const args of ["ca", "node api=127.0.0.1"]) {
    await run([process.execPath, quorateCommand, ...words(`cert ${args} --certs-dir ${dir}`)]);
  }
  writeFileSync(`${dir}/tokens`, "test-token,admin,admin,system:masters\n");
  writeFileSync(
    `${dir}/config`,
    `current-context: test
clusters: [{ name: test, cluster: { server: "https://127.0.0.1:${port}", certificate-authority: ca.crt } }]
users: [{ name: test, user: { token: test-token } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]`,
  );
  const command = (line: string) => words(`kubectl --kubeconfig ${dir}/config --cache-dir ${dir} ${line}`);
  const kubectl = (line: string, input?: object) => run(command(line), JSON.stringify(input));
  return {
    command,
    kubectl,
    create: (...items: object[]) =>
      kubectl("create --validate=false -f -", {
        apiVersion: "v1",
        kind: "List",
        items: items.map((item) => ({ apiVersion: "v1", ...item })),
      }),
    startScheduler: () => start(words(`kube-scheduler --kubeconfig ${dir}/config --secure-port 0`)),
    async startApiServer() {
      const cert = `${dir}/node-api.crt`;
      const key = `${dir}/node-api.key`;
      // The disabled admission plugins depend on a controller manager.
      const server = start(
        words(`kube-apiserver --etcd-servers ${urls} --etcd-compaction-interval 10s --event-ttl 30s
          --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port ${port} --endpoint-reconciler-type none
          --token-auth-file ${dir}/tokens --cert-dir ${dir} --tls-cert-file ${cert} --tls-private-key-file ${key}
          --service-account-issuer test --service-account-key-file ${cert} --service-account-signing-key-file ${key}
          --disable-admission-plugins ServiceAccount,TaintNodesByCondition`),
      );
      await eventually(() => kubectl("get --raw /readyz")).toBe("ok");
      await eventually(() => kubectl("get namespace default")).toContain("Active");
      return server;
    },
  };
}

it("Kubernetes schedules pods and loses nothing across a failover of Quorate", async ({ skip }) => {
  const missing = missingRequirement(["kube-apiserver", "kube-scheduler", "kubectl"], false);
  skip(missing !== undefined, missing);
  await using nodes = await startNodes(512 * 2 ** 20);
  const { command, kubectl, create, startScheduler, startApiServer } = await controlPlane(nodes.urls);
  const holder = () => kubectl("-n kube-system get lease kube-scheduler -o jsonpath={.spec.holderIdentity}");
  const events = () => kubectl("get events --field-selector involvedObject.name=before -o name");
  const schedule = async (pod: string): Promise<void> => {
    await kubectl(`run ${pod} --image none`);
    await eventually(() => kubectl(`get pod ${pod} -o jsonpath={.spec.nodeName}`)).toBe("worker");
  };

  const apiServer = await startApiServer();
  const names = Array.from({ length: 25 }, (_, index) => `map${10 + index}`);
  await create(
    { kind: "Node", metadata: { name: "worker" }, status: { capacity: { pods: "10" } } },
    { kind: "Secret", metadata: { name: "largest" }, stringData: { value: "x".repeat(1_048_576) } },
    ...names.map((name) => ({ kind: "ConfigMap", metadata: { name } })),
  );
  const original = JSON.parse(await kubectl("get configmap map10 -o json"));
  const watch = start(command("get configmap map10 --watch -o jsonpath=<{.metadata.labels.step}>"));
  await eventually(watch.output).toBe("<>");
  const scheduler = startScheduler();
  await schedule("before");
  await eventually(events).not.toBe("");
  const firstHolder = await holder();
  await eventually(startScheduler().output).toMatch(/attempting to acquire/i);

  for (const step of [1, 2]) {
    await nodes.kill();
    await eventually(() => kubectl(`label --overwrite configmap map10 step=${step}`)).toContain("labeled");
    // The API server answers this list from its cache, which relies on progress notifications.
    expect(await kubectl(`get configmaps -l step=${step} -o name`)).toBe("configmap/map10");
  }
  await eventually(watch.output).toBe("<><1><2>");
  await expect(kubectl("replace --validate=false -f -", original)).rejects.toThrow("Conflict");
  expect(await holder()).toBe(firstHolder);
  await scheduler.stop();
  await schedule("after");
  expect(await holder()).not.toBe(firstHolder);

  await eventually(events).toBe("");
  const past = `/api/v1/configmaps?resourceVersionMatch=Exact&resourceVersion=${original.metadata.resourceVersion}`;
  await eventually(() => kubectl(`get --raw ${past}`).catch(String)).toContain("(Expired)");

  await apiServer.stop();
  await startApiServer();
  expect(words(await kubectl("get configmaps --chunk-size 4 -o jsonpath={..metadata.name}"))).toEqual(names);
  expect(await kubectl("get pods -o jsonpath={..spec.nodeName}")).toBe("worker worker");
  expect(await kubectl("describe secret largest")).toContain("1048576 bytes");
});

it("the API server restarts with 100 Secrets of 700 KB", async ({ skip, annotate }) => {
  const missing = missingRequirement(["kube-apiserver", "kubectl"], false);
  skip(missing !== undefined, missing);
  await using nodes = await startNodes(512 * 2 ** 20);
  const { kubectl, create, startApiServer } = await controlPlane(nodes.urls);
  const apiServer = await startApiServer();
  const names = Array.from({ length: 100 }, (_, index) => `release${100 + index}`);
  const stringData = { value: "x".repeat(700_000) };
  const secrets = names.map((name) => ({ kind: "Secret", metadata: { name }, stringData }));
  while (secrets.length > 0) await create(...secrets.splice(0, 20));

  await apiServer.stop();
  const startMs = performance.now();
  await startApiServer();
  await annotate(`The API server was ready after ${Math.round(performance.now() - startMs)} ms.`);
  const rows = (await kubectl("get secrets --no-headers")).split("\n");
  expect(rows.map((row) => words(row)[0])).toEqual(names);
});
