/** Renders the chart without a cluster, as Argo CD does. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { beforeEach, expect, it } from "vitest";
import { missingRequirement, runtimes } from "../harness/real/requirements.ts";
import { root } from "../tidy/repoFiles.ts";

process.env.PATH = `${process.env.PATH}:${runtimes}/kubernetes/bin`;

/** Each value is `NAME=JSON`. */
async function render(...values: string[]): Promise<string> {
  const flags = values.flatMap((value) => ["--set-json", value]);
  return (await promisify(execFile)("helm", ["template", "quorate", `${root}/deploy/helm/quorate`, ...flags]))
    .stdout;
}

const secret = 'existingSecret="peers"';

beforeEach(({ skip }) => {
  const missing = missingRequirement(["helm"], false);
  skip(missing !== undefined, missing);
});

it("renders the same manifests each time, without a Secret, a hook or a claim of its own", async () => {
  const first = await render(secret);
  expect(await render(secret)).toBe(first);
  expect(first).not.toMatch(/^kind: (Secret|PersistentVolumeClaim)|helm.sh\/hook/m);
  await expect(render()).rejects.toThrow(
    /existingSecret=quorate:\n\n.*kubectl create secret generic quorate /,
  );
});

it("keeps the backup job unless it is turned off, and lets it send a plain token only without TLS", async () => {
  expect(await render(secret)).toContain("QUORATE_ALLOW_PLAINTEXT_TOKEN");
  expect(await render(secret, "backup.enabled=true")).toContain("kind: CronJob");
  expect(await render(secret, "backup.enabled=false")).not.toContain("kind: CronJob");
  expect(await render('tlsSecret="certificates"')).not.toContain("PLAINTEXT");
});

it.each([
  "boostrap=false",
  'bootstrap="no"',
  'backup.size="1Gi"',
  "backup.keep=0",
  'image={"tag":"1"}',
  "resources.limit={}",
  "podSecurityContext.enabled=false",
  'extraEnv=[{"name":"A","value":1}]',
])("rejects the value %s", (value) =>
  expect(render(secret, value)).rejects.toThrow(/specifications of the schema/),
);

it("passes the values for scheduling and security to the pods that they concern", async () => {
  const text = await render(
    secret,
    'maintenance="quorate-backup"',
    'affinity={"nodeAffinity":{"pool":1},"podAntiAffinity":{"apart":1}}',
    'topologySpreadConstraints=[{"topologyKey":"rack"},{"topologyKey":"row","labelSelector":{}}]',
    'priorityClassName="high"',
    "resources.limits=null",
    'podSecurityContext={"runAsUser":null,"runAsGroup":"","fsGroup":7}',
    "securityContext.readOnlyRootFilesystem=false",
  );
  const kindsWith = (part: string): (string | undefined)[] =>
    text.split("\n---\n").flatMap((one) => (one.includes(part) ? [/^kind: (\w+)/m.exec(one)?.[1]] : []));
  for (const part of ['{"pool":1}', '"fsGroup":7', '"runAsNonRoot":true', '"readOnlyRootFilesystem":false']) {
    expect(kindsWith(part), part).toEqual(["Deployment", "StatefulSet", "CronJob"]);
  }
  const ownNodes = '"app.kubernetes.io/name":"quorate"}},"topologyKey":"rack"}';
  for (const part of [
    '{"apart":1}',
    'priorityClassName: "high"',
    ownNodes,
    '{"labelSelector":{},"topologyKey":"row"}',
  ]) {
    expect(kindsWith(part), part).toEqual(["StatefulSet"]);
  }
  expect(text).not.toMatch(/runAsUser|runAsGroup|limits|topology.kubernetes.io/);
});
