/** Checks the files in deploy/monitoring with promtool, and with a real Prometheus that scrapes a TLS cluster. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { join } from "@quorate/node";
import { freePortBlock } from "quorate/internal/freePorts";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { missingRequirement } from "../harness/real/requirements.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { root } from "../tidy/repoFiles.ts";

const run = promisify(execFile);
const folder = `${root}/deploy/monitoring`;
const read = (name: string): string => readFileSync(`${folder}/${name}`, "utf8");

beforeEach(({ skip }) => {
  const missing = missingRequirement(["prometheus", "promtool"], false);
  if (missing !== undefined) skip(missing);
});

it("passes the tests of its alerts", async () => {
  await run("promtool", ["test", "rules", "alerts.test.yml"], { cwd: folder });
});

/** Starts three nodes with a running schedule and a warning, and returns a token for Prometheus. */
async function startCluster(dir: string, port: number): Promise<string> {
  const ids = ["a", "b", "c"];
  for (const args of [["ca"], ["node", ...ids.map((id) => `${id}=127.0.0.1`)]]) {
    await run(`${root}/node_modules/.bin/quorate`, ["cert", ...args, "--certs-dir", dir]);
  }
  const peers = Object.fromEntries(ids.map((id, at) => [id, `wss://127.0.0.1:${port + at}`]));
  const start = async (id: string) => {
    const tls = {
      caFile: `${dir}/ca.crt`,
      certFile: `${dir}/node-${id}.crt`,
      keyFile: `${dir}/node-${id}.key`,
    };
    const node = await join({
      id,
      peers,
      tls,
      dataDir: `${dir}/${id}`,
      isolation: "inline",
      requestTimeoutMs: 60_000,
    });
    onTestFinished(() => node.close());
    return node;
  };
  const [cluster] = await Promise.all([start("a"), start("b"), start("c")]);
  const token = await cluster.users.add("prometheus", { roles: ["monitor"] });
  const schedule = cluster.schedule("tick", "* * * * * *", () => cluster.lock("job").run(() => {}));
  onTestFinished(() => schedule.close());
  await cluster.queue("mail").send(1);
  await (await cluster.queue("mail").receive()).fail("refused");
  await cluster.setLimits({ quotaBytes: 1_000_000 });
  await cluster.kv.put("cause of a warning", new Uint8Array(850_000));
  return String(token);
}

it("serves valid metrics with data for every dashboard query and alert", async () => {
  const dir = await temporaryDirectory();
  const port = await freePortBlock(4);
  const token = await startCluster(dir, port);
  cpSync(folder, dir, { recursive: true });
  writeFileSync(`${dir}/prometheus.token`, token);
  const config = read("prometheus.yml").replace(
    /10\.0\.0\.(\d):7101/g,
    (_, n) => `127.0.0.1:${port + Number(n) - 1}`,
  );
  writeFileSync(`${dir}/prometheus.yml`, config.replace("15s", "1s"));
  const address = `127.0.0.1:${port + 3}`;
  const flags = [
    "--config.file=prometheus.yml",
    "--storage.tsdb.path=tsdb",
    `--web.listen-address=${address}`,
  ];
  const prometheus = spawn("prometheus", [...flags, "--log.level=error"], { cwd: dir, stdio: "inherit" });
  const exited = once(prometheus, "exit");
  onTestFinished(async () => {
    prometheus.kill("SIGKILL");
    await exited;
  });

  const { panels } = JSON.parse(read("grafana.json")) as { panels: { targets: { expr: string }[] }[] };
  const queries = panels.flatMap(({ targets }) => targets.map(({ expr }) => expr));
  expect(queries.length).toBeGreaterThan(10);
  for (const template of [...queries, ...(read("alerts.yml").match(/quorate_\w+/g) ?? [])]) {
    const query = template.replaceAll("$job", "quorate").replaceAll("$__rate_interval", "1m");
    const hasData = async (): Promise<boolean> => {
      const response = await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query })}`);
      const { data } = (await response.json()) as { data: { result: { value: [number, string] }[] } };
      return data.result.some(({ value }) => Number.isFinite(Number(value[1])));
    };
    await expect.poll(hasData, { timeout: 60_000, interval: 250, message: query }).toBe(true);
  }

  const options = { ca: readFileSync(`${dir}/ca.crt`), headers: { authorization: `Bearer ${token}` } };
  const [response] = await once(get(`https://127.0.0.1:${port}/metrics`, options), "response");
  expect(response.statusCode).toBe(200);
  const check = run("promtool", ["check", "metrics"]);
  check.child.stdin?.end(await text(response));
  await check;
});
