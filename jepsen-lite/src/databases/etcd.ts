/**
 * Runs etcd as a control experiment for the runner and the checker. etcd's default reads are linearizable and must
 * pass. Its serializable reads can be stale and must fail.
 */
import { createHash } from "node:crypto";
import type { Database } from "../database.ts";
import { type Registers, registerWorkload } from "../workloads/register.ts";
import { EtcdClient, request, url } from "./etcdClient.ts";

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
    connect: async (nodes) =>
      new EtcdClient(
        nodes.map((node) => node.clientPort),
        reads === "serializable",
      ),
    async status(node, signal) {
      const { header, leader, raftTerm } = await request(node.clientPort, "maintenance/status", {}, signal);
      return {
        isLeader: leader === header.member_id,
        term: Number(raftTerm ?? 0),
        ready: leader !== undefined,
      };
    },
    async hash(node) {
      const everything = { key: btoa("\0"), range_end: btoa("\0"), serializable: true };
      const { header, kvs = [] } = await request(node.clientPort, "kv/range", everything);
      return {
        revision: Number(header.revision),
        hash: createHash("sha256").update(JSON.stringify(kvs)).digest("hex"),
      };
    },
  };
}
