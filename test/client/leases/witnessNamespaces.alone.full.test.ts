/** Failure detection across process and network namespaces. */
import { execFile } from "node:child_process";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { promisify } from "node:util";
import { join } from "@quorate/node";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { NamespaceNetwork } from "../../harness/real/namespaceNetwork.ts";
import { quorateCommand } from "../../harness/real/nodeProcess.ts";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { endOf, settledState, startHolder } from "../../harness/real/witnesses.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";

beforeEach(({ skip }) => {
  const missing = missingRequirement(["ip", "unshare"], true);
  if (missing !== undefined) skip(missing);
});

it("watches a process in another pid namespace", async () => {
  await using cluster = await join({ id: "a", memory: true, listen: "ws://127.0.0.1:0" });
  const options = { endpoints: [cluster.node.address] };
  const holder = await startHolder("job", options, ["unshare", "--pid", "--kill-child"]);
  expect(await settledState(cluster, "job", options)).toBe("held");
  await holder.kill();
  expect(await endOf(cluster, "job")).toBe("crashed");
});

it("does not take a client behind a tunnel for a local one", async () => {
  using network = new NamespaceNetwork(["far"]);
  await using cluster = await join({ id: "a", memory: true, listen: "ws://127.0.0.1:0" });
  const options = { endpoints: [cluster.node.address] };
  const port = Number(new URL(cluster.node.address).port);
  const path = `${temporaryDirectory()}/tunnel`;
  const near = createServer((socket) =>
    pipeline(socket, connect(port, "127.0.0.1"), socket, () => {}),
  ).listen(path);
  const code = `net.createServer((s) => stream.pipeline(s, net.connect("${path}"), s, () => {})).listen(${port})`;
  const far = execFile("env", network.on("far")([process.execPath, "-e", code]));
  onTestFinished(() => void [far.kill(), near.close()]);
  await startHolder("job", options, network.on("far")([]));
  await startHolder("eager", { ...options, failureDetector: "connection" }, network.on("far")([]));
  far.kill("SIGKILL");
  expect(await endOf(cluster, "eager")).toBe("disconnected");
  expect(await settledState(cluster, "job", options)).toBe("held");
});

it("ends the sessions of replicas on their own hosts through a child process, a restart or a connection", async () => {
  const secret = "a secret for three hosts";
  const kinds = { a: { isolation: "process" }, b: {}, c: { failureDetector: "connection" } };
  using network = new NamespaceNetwork(Object.keys(kinds));
  const peers = Object.fromEntries(
    Object.keys(kinds).map((id) => [id, `ws://${network.addressOf(id)}:7101`]),
  );
  const directory = temporaryDirectory();
  const start = (id: keyof typeof kinds) =>
    startHolder(id, { ...kinds[id], id, peers, secret, dataDir: `${directory}/${id}` }, network.on(id)([]));
  const env = { ...process.env, QUORATE_SECRET: secret, QUORATE_ENDPOINTS: String(Object.values(peers)) };
  const history = async (name: string) => {
    const command = network.on("switch")([process.execPath, quorateCommand, "lease", "show", name]);
    return (await promisify(execFile)("env", command, { env })).stdout;
  };
  const [a, b, c] = await Promise.all([start("a"), start("b"), start("c")]);
  await c.kill();
  await expect.poll(() => history("c"), { timeout: 30_000 }).toContain("disconnected");
  await start("c");
  await b.kill();
  expect(await history("b")).not.toContain("crashed");
  await start("b");
  expect(await history("b")).toContain("crashed");
  await a.kill();
  await expect.poll(() => history("a"), { timeout: 30_000 }).toContain("crashed");
});
