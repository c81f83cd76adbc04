/** A cluster with access control and the memory that the Helm chart requests, and the checks for a hostile user. */

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Cluster, connect } from "@quorate/client";
import { defaultStoreLimits } from "@quorate/protocol";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect } from "vitest";
import { HostileUser } from "./hostileUser.ts";
import { RealCluster } from "./realCluster.ts";
import { until } from "./waiting.ts";

export type Limit = Exclude<keyof HostileUser, symbol>;

const root = join(import.meta.dirname, "../../..");
export const secret = "the-secret-of-the-nodes";
const deadline = { withinMs: 60_000 };
/** The node drains these limits all the time, so the hostile user only keeps them busy. */
const drained: readonly Limit[] = ["keepAliveBytes", "writeWindow", "largeFrames", "httpRequests"];

export const chartMiB: number =
  1_024 *
  Number(/memory: (\d+)Gi/.exec(readFileSync(join(root, "deploy/helm/quorate/values.yaml"), "utf8"))?.[1]);

/** The rows of the table of shared limits that have an owner. */
export function documentedLimits(): Limit[] {
  const text = readFileSync(join(root, "docs/internals/overload.md"), "utf8");
  const table = /## Shared limits.*?\n(\|.*?)\n\n/s.exec(text)?.[1] ?? "";
  return [...table.matchAll(/^\|[^|]*`(\w+)`/gm)].map(([, name]) => name as Limit);
}

export class SharedNode implements AsyncDisposable {
  readonly admin: Cluster;
  readonly #cluster: RealCluster;
  readonly #etcdUrl: string;
  #token = "";

  private constructor(cluster: RealCluster, etcdUrl: string) {
    this.#cluster = cluster;
    this.#etcdUrl = etcdUrl;
    this.admin = connect({ endpoints: cluster.endpoints, secret, requestTimeoutMs: deadline.withinMs });
  }

  /** `heapMiB` is the size of the JavaScript heap, beyond which the node aborts. The rest is as in the image. */
  static async start(size: 1 | 3, heapMiB: number): Promise<SharedNode> {
    const cluster = await RealCluster.prepare({ size });
    const node = new SharedNode(cluster, `http://127.0.0.1:${await freePortBlock(1)}`);
    const NODE_OPTIONS = `--max-old-space-size=${heapMiB} --max-semi-space-size=4`;
    const malloc = {
      MALLOC_ARENA_MAX: "1",
      MALLOC_MMAP_THRESHOLD_: "524288",
      MALLOC_TRIM_THRESHOLD_: "4194304",
    };
    for (const each of cluster.nodes) {
      const moreArguments = each.id === "a" ? ["--etcd-listen", node.#etcdUrl] : [];
      each.start({ environment: { QUORATE_SECRET: secret, NODE_OPTIONS, ...malloc }, moreArguments });
    }
    await node.admin.roles.add("other", { write: ["other/"] });
    node.#token = await node.admin.users.add("other", { roles: ["other"] });
    if (size > 1) await node.admin.transferLeadership({ target: "a" });
    return node;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.admin.close();
    await this.#cluster.dispose();
  }

  get address(): string {
    return this.#cluster.node("a").spec.listen;
  }

  async metrics(name: string): Promise<Record<string, number>> {
    const headers = { authorization: `Bearer ${secret}` };
    const text = await (await fetch(`${this.address.replace("ws", "http")}/metrics`, { headers })).text();
    const samples = [...text.matchAll(new RegExp(`^quorate_${name}(?:.limit="(\\w+)".)? (.+)`, "gm"))];
    expect(samples, text).not.toEqual([]);
    return Object.fromEntries(samples.map(([, limit = name, value]) => [limit, Number(value)]));
  }

  get residentMiB(): number {
    const output = execFileSync("ps", ["-o", "rss=", "-p", String(this.#cluster.node("a").pid)]);
    return Math.round(Number(output) / 1_024);
  }

  async addUser(name: string, roles: string[] = [name]): Promise<HostileUser> {
    const prefix = `${name}/`;
    await this.admin.roles.add(name, { write: [prefix] });
    await this.admin.kv.put(`${prefix}large`, new Uint8Array(1_048_576));
    const token = await this.admin.users.add(name, { roles });
    const member = this.#cluster.endpoints[1];
    return new HostileUser({ address: this.address, etcdUrl: this.#etcdUrl, member, prefix, token });
  }

  /** Takes the user's share of the limit, and waits until the node reports that. */
  async fill(user: HostileUser, limit: Limit): Promise<void> {
    await user[limit]();
    // Large responses pause at half of the share, and the node closes stalled uploads.
    const ratio = limit === "unsentBytes" || limit === "partialBytes" ? 0.5 : 0.95;
    const isFull = async (): Promise<boolean> =>
      ((await this.metrics("limit_usage_ratio"))[limit] ?? 0) >= ratio;
    if (!drained.includes(limit)) await until(`a full share of ${limit}`, isFull, deadline);
  }

  /** Uses every limit a little, with a new client of another user. */
  async expectOthersToWork(): Promise<void> {
    const options = { endpoints: [this.address], token: this.#token, requestTimeoutMs: deadline.withinMs };
    await using other = connect(options);
    await using lease = await other.lease.acquire("other/lock");
    await using watch = other.kv.watch({ key: "other/key" });
    await watch.started();
    await other.kv.put("other/key", new Uint8Array(200_000), { fence: lease });
    await other.kv.txn({ then: [{ get: "other/key" }] });
    expect((await watch.next()).value?.key).toBe("other/key");
    const headers = { authorization: `Bearer ${this.#token}` };
    const body = JSON.stringify({ key: btoa("other/key"), value: "A".repeat(200_000) });
    const put = await fetch(`${this.#etcdUrl}/v3/kv/put`, { method: "POST", headers, body });
    const keys = await fetch(`${this.address.replace("ws", "http")}/ui/api/keys?prefix=other/key`, {
      headers,
    });
    expect([put.status, keys.status], (await put.text()) + (await keys.text())).toEqual([200, 200]);
    expect(lease.signal.aborted).toBe(false);
  }

  /** Removes the user, its keys and the sessions that hold its leases. Then waits until its share is free. */
  async remove(name: string): Promise<void> {
    await this.admin.users.remove(name);
    for (const { session, user, held } of await this.admin.sessions.list()) {
      if (user.startsWith("#") && held > 0) await this.admin.sessions.close(session, { force: true });
    }
    const { entries } = await this.admin.kv.list({ prefix: `${name}/` }, { keysOnly: true });
    for (const { key } of entries) await this.admin.kv.delete(key);
    // The administrator and the other user each keep a few sessions, responses and connections.
    const left = async (): Promise<unknown[]> =>
      Object.entries(await this.metrics("limit_used")).filter(
        ([limit, used]) => used > (limit.endsWith("Bytes") ? 4_096 : 4),
      );
    await expect.poll(left, { timeout: deadline.withinMs }).toEqual([]);
  }

  async check(limit: Limit): Promise<number> {
    // With the default quota, a user reaches its share of `leaseBytes` before that of `leases`.
    await this.admin.setLimits({ quotaBytes: (limit === "leases" ? 4 : 1) * defaultStoreLimits.quotaBytes });
    using user = await this.addUser(limit);
    await this.fill(user, limit);
    await this.expectOthersToWork();
    const { residentMiB } = this;
    expect(residentMiB).toBeLessThan(chartMiB);
    await this.remove(limit);
    return residentMiB;
  }
}
