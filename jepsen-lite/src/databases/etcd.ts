/**
 * Runs etcd as a control experiment for the runner and the checker. etcd's default reads are linearizable and must
 * pass. Its serializable reads can be stale and must fail. Clients use the JSON gateway, and each stays on one node.
 */
import { createHash } from "node:crypto";
import type { Database, NodeAddress } from "../database.ts";
import { type Registers, registerWorkload } from "../workloads/register.ts";

/** The gateway encodes 64-bit integers as strings and omits fields that have their default value. */
interface EtcdResponse {
  readonly header: { readonly member_id: string; readonly revision: string };
  readonly kvs?: readonly { readonly value: string }[];
  readonly succeeded?: boolean;
  readonly leader?: string;
  readonly raftTerm?: string;
}

const url = (port: number): string => `http://127.0.0.1:${port}`;
const encode = (value: string | number): string => btoa(String(value));

async function request(
  node: NodeAddress,
  path: string,
  body: object,
  signal = AbortSignal.timeout(1_000),
): Promise<EtcdResponse> {
  try {
    const response = await fetch(`${url(node.clientPort)}/v3/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
      signal,
    });
    if (!response.ok) throw new Error(await response.text());
    return (await response.json()) as EtcdResponse;
  } catch (cause) {
    const refused = (cause as { cause?: { code?: string } }).cause?.code === "ECONNREFUSED";
    const outcome = refused || path === "kv/range" ? "none" : "unknown";
    throw Object.assign(new Error(`etcd node ${node.id}: ${String(cause)}`, { cause }), { outcome });
  }
}

function registers(node: NodeAddress, serializable: boolean): Registers {
  const pair = (key: string, value: number) => ({ key: encode(key), value: encode(value) });
  return {
    async read(key) {
      const { kvs } = await request(node, "kv/range", { key: encode(key), serializable });
      return kvs?.[0] === undefined ? null : Number(atob(kvs[0].value));
    },
    write: (key, value) => request(node, "kv/put", pair(key, value)),
    async cas(key, expected, value) {
      const compare = [{ ...pair(key, expected), target: "VALUE", result: "EQUAL" }];
      const { succeeded } = await request(node, "kv/txn", {
        compare,
        success: [{ requestPut: pair(key, value) }],
      });
      return succeeded === true;
    },
  };
}

export function etcd(reads: "linearizable" | "serializable"): Database<Registers> {
  return {
    requires: { etcd: "etcd-server" },
    workloads: { register: registerWorkload((client) => client) },
    command: (node, members) => [
      "etcd",
      `--name=${node.id}`,
      `--data-dir=${node.dataDir}`,
      `--listen-peer-urls=${url(node.port)}`,
      `--initial-advertise-peer-urls=${url(node.proxyPort)}`,
      `--listen-client-urls=${url(node.clientPort)}`,
      `--advertise-client-urls=${url(node.clientPort)}`,
      `--initial-cluster=${members.map(({ id, proxyPort }) => `${id}=${url(proxyPort)}`).join(",")}`,
      "--heartbeat-interval=50",
      "--election-timeout=500",
      "--pre-vote",
    ],
    caller(head, members) {
      const advertised = /^x-peerurls: *(\S+)/im.exec(head)?.[1];
      return members.find(({ proxyPort }) => url(proxyPort) === advertised)?.id;
    },
    connect: async ([node]) => registers(node!, reads === "serializable"),
    async status(node, signal) {
      const { header, leader, raftTerm } = await request(node, "maintenance/status", {}, signal);
      return {
        isLeader: leader === header.member_id,
        term: Number(raftTerm ?? 0),
        ready: leader !== undefined,
      };
    },
    async hash(node) {
      const everything = { key: encode("\0"), range_end: encode("\0"), serializable: true };
      const { header, kvs = [] } = await request(node, "kv/range", everything);
      return {
        revision: Number(header.revision),
        hash: createHash("sha256").update(JSON.stringify(kvs)).digest("hex"),
      };
    },
  };
}
