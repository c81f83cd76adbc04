/** What a peer needs to run with mutual TLS or on Node.js 24. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import type { Certificate } from "./job.ts";
import { root, scratch } from "./processes.ts";

export type Variant = "tls" | "node24";

/** Returns the executable of Node.js. Other releases are where `.ci/install` puts them for the tests. */
export function nodePath(variant: Variant | undefined): string {
  if (variant !== "node24" || process.versions.node.startsWith("24.")) return process.execPath;
  return `${process.env.QUORATE_TEST_RUNTIMES ?? `${homedir()}/.cache/quorate/runtimes`}/node24/bin/node`;
}

/** Returns the certificate of one of three nodes, for Quorate and etcd alike. Clients use the first. */
export function certificateOf(index: number): Certificate {
  const directory = `${scratch}/certs`;
  if (!existsSync(directory)) {
    for (const args of [["ca"], ["node", ...[0, 1, 2].map((each) => `n${each}=127.0.0.1`)]]) {
      const command = [`${root}/packages/quorate/bin/quorate.js`, "cert", ...args, "--certs-dir", directory];
      execFileSync(process.execPath, command, { stdio: "pipe" });
    }
  }
  const node = `${directory}/node-n${index}`;
  return { caFile: `${directory}/ca.crt`, certFile: `${node}.crt`, keyFile: `${node}.key` };
}
