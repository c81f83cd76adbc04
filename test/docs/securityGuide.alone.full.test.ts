/** Runs the commands of the security guide. Each host has its own network namespace and its own files. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { NamespaceNetwork } from "../harness/real/namespaceNetwork.ts";
import { missingRequirement } from "../harness/real/requirements.ts";
import { until, within } from "../harness/real/waiting.ts";

const root = join(import.meta.dirname, "../..");
const guide = readFileSync(join(root, "docs/guide/security.md"), "utf8").replaceAll("10.0.0.", "10.77.0.");
const [create = [], [start = ""] = [], shell = [], addUser = [], rotateCa = [], rotateToken = []] = [
  ...guide.matchAll(/```sh\n(.*?)\n```/gs),
].map(([, block = ""]) => block.replaceAll("\\\n", "").split("\n"));
const ids = ["a", "b", "c"];
const pair = (name: string) => [`certs/${name}.crt`, `certs/${name}.key`];

/** The operator works on the host `switch`. */
class Hosts {
  readonly network = new NamespaceNetwork([...ids, "app"]);
  readonly #dir = mkdtempSync(join(tmpdir(), "quorate-security-"));
  readonly #children: ChildProcess[] = [];

  spawn(host: string, script: string) {
    const [command = "", ...args] = this.network.on(host)(["sh", "-ec", script]);
    const env = { ...process.env, PATH: `${root}/node_modules/.bin:${process.env.PATH}` };
    const child = spawn(command, args, { cwd: host === "switch" ? this.#dir : join(this.#dir, host), env });
    this.#children.push(child);
    const run = { child, out: "", err: "", code: once(child, "close").then(([code]) => code) };
    child.stdout.on("data", (data) => {
      run.out += data;
    });
    child.stderr.on("data", (data) => {
      run.err += data;
    });
    return run;
  }

  async operate(...commands: string[]): Promise<string> {
    const run = this.spawn("switch", [...shell, ...commands].join("\n"));
    if ((await within(commands.join("; "), run.code, 90_000)) !== 0) throw new Error(run.err);
    return run.out;
  }

  distribute(host: string): void {
    const more = host === "app" ? [...pair("client-billing"), "billing.token"] : [];
    for (const file of ["certs/ca.crt", ...pair(`node-${host}`), ...more]) {
      const target = join(this.#dir, host, file);
      cpSync(join(this.#dir, file), `${target}.new`);
      renameSync(`${target}.new`, target);
    }
  }

  /** Waits until the node's metrics show exactly its certificates in the output of `quorate cert`. */
  async loaded(host: string, listing: string): Promise<void> {
    const fingerprints = (text: string) => text.match(/(?<=fingerprint=")\w+/g)?.sort();
    const rows = listing.matchAll(new RegExp(`^(?:ca|node-${host})\\.crt .*? ([0-9a-f]{16}) `, "gm"));
    const expected = [...rows].map(([, fingerprint]) => fingerprint).sort();
    const curl = `curl -fsS --noproxy '*' --cacert certs/ca.crt -H "Authorization: Bearer $(cat monitor.token)"`;
    const scrape = () => this.operate(`${curl} https://${this.network.addressOf(host)}:7101/metrics`);
    expect(expected.length).toBeGreaterThan(1);
    await expect
      .poll(() => scrape().then(fingerprints), { timeout: 20_000, interval: 200 })
      .toEqual(expected);
  }

  close(): void {
    for (const child of this.#children) child.kill("SIGKILL");
    this.network[Symbol.dispose]();
    rmSync(this.#dir, { recursive: true, maxRetries: 5 });
  }
}

it("the commands of the guide start a cluster with mutual TLS, whose credentials rotate under load", async ({
  skip,
}) => {
  const missing = missingRequirement(["ip", "curl"], true);
  if (missing !== undefined) skip(missing);
  const hosts = new Hosts();
  onTestFinished(() => hosts.close());
  await hosts.operate(...create);
  const nodes = ids.map((id, at) => {
    hosts.distribute(id);
    const own = start.replace("a --listen wss://10.77.0.1", `${id} --listen wss://10.77.0.${at + 1}`);
    return hosts.spawn(id, `exec ${own.replaceAll("node-a", `node-${id}`)}`);
  });
  await hosts.operate("quorate health --timeout 30s", ...addUser);
  await hosts.operate(
    `quorate cert node app=${hosts.network.addressOf("app")}`,
    "quorate user add monitor --roles monitor > monitor.token",
    "cp -r certs old; cp billing.token old",
  );
  hosts.distribute("app");
  const addresses = ["app", ...ids].map((id) => `wss://${hosts.network.addressOf(id)}:7101`);
  const load = hosts.spawn("app", `exec node ${import.meta.dirname}/rotationLoad.js ${addresses.join(" ")}`);
  const writes = () => Number(load.out.trim().split("\n").at(-1));
  const progress = async (): Promise<void> => {
    const target = writes() + 20;
    await until("every client has written", () => writes() >= target || load.child.exitCode !== null);
    expect(load.child.exitCode, load.err).toBeNull();
  };
  await progress();

  for (const command of rotateCa) {
    const listing = await hosts.operate(command);
    for (const host of [...ids, "app"]) {
      hosts.distribute(host);
      await hosts.loaded(host, listing);
      await progress();
    }
  }
  for (const command of rotateToken) {
    await hosts.operate(command);
    hosts.distribute("app");
    await progress();
  }

  for (const old of [
    "--token-file old/billing.token",
    "--tls-cert old/node-a.crt --tls-key old/node-a.key",
  ]) {
    await expect(hosts.operate(`quorate get billing/0 ${old}`)).rejects.toThrow(/The cluster refused/);
  }
  load.child.stdin.end();
  expect(await within("the clients to exit", load.code), load.err).toBe(0);
  expect(nodes.map(({ child }) => child.exitCode)).toEqual([null, null, null]);
  console.log(`Each of three clients made at least ${writes()} fenced writes.`);
});
