/** Runs `quorate import etcd` against Debian's `etcd-server`. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { join } from "@quorate/node";
import { freePortBlock } from "quorate/internal/freePorts";
import { beforeEach, expect, it } from "vitest";
import { issueAuthority, issueCertificate } from "../../packages/cli/src/commands/cert/issue.ts";
import { quorateCommand } from "../harness/real/nodeProcess.ts";
import { missingRequirement } from "../harness/real/requirements.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { RawClient } from "./client.ts";
import { startEtcd } from "./differential/compare.ts";

const missing = missingRequirement(["etcd", "etcdctl"], false);
beforeEach(({ skip }) => skip(missing !== undefined, missing));

const batches = 40;
const base64 = (bytes: string): string => Buffer.from(bytes, "latin1").toString("base64");
const startNode = () =>
  join({ id: "a", listen: "ws://127.0.0.1:0", memory: true, smallRevisions: true, requestTimeoutMs: 30_000 });

async function runImport(endpoint: string, args: readonly string[], interruptAt?: string) {
  const child = spawn(process.execPath, [quorateCommand, "import", "etcd", "--endpoints", endpoint, ...args]);
  let stderr = "";
  child.stderr.on("data", (chunk) => {
    stderr += chunk;
    if (interruptAt && stderr.includes(interruptAt) && !child.killed) child.kill("SIGINT");
  });
  const [stdout, [code]] = await Promise.all([text(child.stdout), once(child, "close")]);
  return { code, stdout, stderr };
}

it("copies many small keys and then large ones, and continues after Ctrl-C", async () => {
  await using etcd = await startEtcd();
  await using cluster = await startNode();
  using client = new RawClient(etcd.urls[0] as string);
  for (let batch = 0; batch < batches; batch += 1) {
    const keys = Array.from({ length: 100 }, (_, n) => base64(`\0${batch}\xff${n}`));
    await client.call("Txn", { success: keys.map((key) => ({ request_put: { key, value: key } })) });
  }
  // Together, these exceed the size limit of a response.
  const value = Buffer.alloc(1_500_000, 1).toString("base64");
  for (let n = 0; n < 23; n += 1) await client.call("Put", { key: base64(`large/${n}`), value });
  await client.call("LeaseGrant", { ID: "7", TTL: "600" });
  await client.call("Put", { key: base64("\xff"), lease: "7" });
  expect(await runImport(cluster.node.address, [client.url], "Writing")).toMatchObject({
    code: 3,
    stderr: expect.stringContaining("run the import again"),
  });
  const { code, stdout, stderr } = await runImport(cluster.node.address, [client.url, "--json"]);
  expect([code, stderr]).toEqual([0, ""]);
  const { identical, written, leased, sourceRevision } = JSON.parse(stdout);
  expect([identical > 0, identical + written, sourceRevision]).toEqual([
    true,
    100 * batches + 23,
    batches + 25,
  ]);
  expect(leased).toMatchObject({ count: 1, keys: [{ keyBase64: "/w==" }] });
  let copies = 0;
  for await (const { entries } of cluster.kv.pages({ prefix: "" })) {
    for (const { key, keyBytes, bytes, createRevision } of entries) {
      const original = key.startsWith("large/") ? Buffer.from(value, "base64") : keyBytes;
      if (Buffer.compare(bytes, original) === 0 && createRevision > sourceRevision) copies += 1;
    }
  }
  expect(copies).toBe(identical + written);
});

it("uses mutual TLS and a password, and reports what it cannot copy", async () => {
  const directory = temporaryDirectory();
  const authority = await issueAuthority(1);
  const pair = await issueCertificate(authority, { kind: "node", name: "a", hosts: ["127.0.0.1"] }, 1);
  const contents = [authority.cert, pair.cert, pair.key, "\ufeffsecret\r\n"];
  const [ca, cert, key, password] = contents.map((content, n) => {
    writeFileSync(`${directory}/${n}`, content);
    return `${directory}/${n}`;
  });
  const url = `https://127.0.0.1:${await freePortBlock(1)}`;
  const flags = [`--trusted-ca-file=${ca}`, `--cert-file=${cert}`, `--key-file=${key}`, "--client-cert-auth"];
  await using etcd = await startEtcd({ url, flags: [...flags, "--bcrypt-cost=4"] });
  await using cluster = await startNode();
  for (const line of ["put app/k v", `put ${"k".repeat(4_097)} v`, "user add root:secret", "auth enable"]) {
    await promisify(execFile)("etcdctl", [`--endpoints=${etcd.urls[0]}`, ...line.split(" ")]);
  }
  const tls = [url, `--source-ca=${ca}`, `--source-cert=${cert}`, `--source-key=${key}`];
  const run = (...args: string[]) =>
    runImport(cluster.node.address, [...tls, `--source-password-file=${password}`, ...args]);
  const [denied, tooLarge] = await Promise.all([
    run("--source-user=bob", "--json"),
    run("--source-user=root"),
  ]);
  expect(JSON.parse(denied.stderr).error).toMatchObject({ code: "UNAUTHENTICATED", outcome: "none" });
  expect(tooLarge).toMatchObject({ code: 1, stdout: expect.stringContaining("too large: 1") });
  expect((await run("--source-user=root", "--prefix=app/")).stdout).toContain(
    "Wrote 1 key. The store is at revision 5.",
  );
});
