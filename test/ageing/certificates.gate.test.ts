import { writeFileSync } from "node:fs";
import { join as pathOf } from "node:path";
import { silentLogger, systemClock } from "@quorate/base";
import { connect } from "@quorate/client";
import { join } from "@quorate/node";
import { expect, it } from "vitest";
import { issueAuthority, issueCertificate } from "../../packages/cli/src/commands/cert/issue.ts";
import { CredentialStore } from "../../packages/transport/src/websocket/credentials.ts";
import { withPorts } from "../harness/internals.ts";
import { until } from "../harness/real/waiting.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

const dayMs = 86_400_000;
const subject = { kind: "node", name: "a", hosts: ["127.0.0.1"] } as const;

it.each([
  { caDays: 3_650, days: 365, age: 350, expected: /^$/ },
  { caDays: 3_650, days: 365, age: 352, expected: /^CERTIFICATE_EXPIRING: The TLS certificate "a" expires/ },
  { caDays: 3_650, days: 365, age: 366, expected: /^CERTIFICATE_EXPIRING: The TLS certificate "a" expired/ },
  { caDays: 3_650, days: 3, age: 2, expected: /^$/ },
  { caDays: 3_650, days: 3, age: 2.5, expected: /The TLS certificate "a" expires/ },
  { caDays: 100, days: 365, age: 90, expected: /The CA certificate "Quorate CA \w+" expires/ },
])("a certificate for $days days from a CA for $caDays has the right warning after $age", async (row) => {
  const ca = await issueAuthority(row.caDays);
  const tls = { ...(await issueCertificate(ca, subject, row.days)), ca: ca.cert };
  const warnings = new CredentialStore({ tls, nodeId: "a" }, silentLogger).warnings(
    Date.now() + row.age * dayMs,
  );
  expect(warnings.join()).toMatch(row.expected);
});

it("a client reports an intermediate in its own chain, but not the authorities that it trusts", async () => {
  const intermediate = await issueAuthority(10);
  const trusted = await issueAuthority(10);
  const { cert, key } = await issueCertificate(await issueAuthority(3_650), subject, 365);
  const store = new CredentialStore(
    { tls: { cert: cert + intermediate.cert, key, ca: trusted.cert } },
    silentLogger,
  );
  expect(store.warnings(Date.now() + 9 * dayMs).map(String)).toEqual([
    expect.stringContaining("The CA certificate"),
  ]);
});

it("a node and a client report their certificates, until these are renewed", async () => {
  const ca = await issueAuthority(3_650);
  const directory = temporaryDirectory();
  const files = { certFile: pathOf(directory, "a.crt"), keyFile: pathOf(directory, "a.key"), ca: ca.cert };
  const issue = async (days: number): Promise<void> => {
    const { cert, key } = await issueCertificate(ca, subject, days);
    writeFileSync(files.certFile, cert);
    writeFileSync(files.keyFile, key);
  };
  await issue(365);
  const clock = { ...systemClock(), wallMs: () => Date.now() + 360 * dayMs };
  const logged: unknown[] = [];
  const logger = { ...silentLogger, warn: ({ code }: { code?: unknown }) => void logged.push(code) };
  const listen = "wss://127.0.0.1:0";
  await using node = await join({
    id: "a",
    memory: true,
    listen,
    tls: files,
    ...withPorts({ clock }),
    logger,
  });
  await using client = connect({ endpoints: [node.node.address], tls: files, ...withPorts({ clock }) });
  const codes = async () => (await client.health()).warnings.map(({ code }) => code).join();
  expect(await codes()).toBe("CERTIFICATE_EXPIRING,CERTIFICATE_EXPIRING");
  await until("the warning is logged", () => logged.includes("CERTIFICATE_EXPIRING"));
  writeFileSync(files.certFile, "torn");
  await until("the files are invalid", async () => (await codes()).includes("CREDENTIALS_INVALID"));
  await issue(730);
  await until("the warnings end", async () => (await codes()) === "");
});
