import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { root } from "../tidy/repoFiles.ts";

const read = (file: string): string => readFileSync(`${root}/${file}`, "utf8");

it("git ignores credentials in every directory, and the Docker build gets only the tarballs", () => {
  for (const pattern of ["certs", "*.key", "*.token", "*.secret", "secret", ".env"]) {
    expect(read(".gitignore").split(/\/?\n/)).toContain(pattern);
  }
  expect(read("deploy/Dockerfile.dockerignore")).toBe("*\n!tarballs/*.tgz\n");
});

it("the example's image has the base of the node's image, and the tested version of Fastify", () => {
  const dockerfile = read("examples/service/Dockerfile");
  expect(dockerfile).toContain(/^FROM .*\n/m.exec(read("deploy/Dockerfile"))?.[0]);
  expect(dockerfile).toContain(`fastify@${/^ +fastify: (.*)/m.exec(read("pnpm-workspace.yaml"))?.[1]} `);
});

it("each alert has two tests and a runbook entry", () => {
  const alerts = read("deploy/monitoring/alerts.yml").match(/(?<=alert: )\w+/g) ?? [];
  expect(read("deploy/monitoring/alerts.test.yml").match(/\w+(?= fires$)/gm)).toEqual(alerts);
  expect(read("deploy/monitoring/alerts.test.yml").match(/\w+(?= does not fire$)/gm)).toEqual(alerts);
  expect(read("docs/reference/alerts.md").match(/(?<=^## )\w+/gm)).toEqual(alerts);
});
