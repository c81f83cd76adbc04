/** The defaults that protect a deployment and its credentials. */
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { run } from "../etcd/programs.ts";
import { root } from "../tidy/repoFiles.ts";
import { missingRequirement } from "./requirements.ts";

it("systemd rates the exposure of the unit at 2.0 or less", async ({ skip }) => {
  const missing = missingRequirement(["systemd-analyze"], false);
  skip(missing !== undefined, missing);
  const unit = `${root}/deploy/systemd/quorate.service`;
  const report = await run(["systemd-analyze", "security", "--offline=true", unit]);
  expect(Number(/Overall exposure level.*: ([\d.]+)/.exec(report)?.[1]), report).toBeLessThanOrEqual(2);
});

it("git and the Docker build ignore credentials in every directory", () => {
  const linesOf = (file: string): string[] => readFileSync(`${root}/${file}`, "utf8").split(/\/?\n/);
  for (const pattern of ["certs", "*.key", "*.token", "*.secret", "secret", ".env"]) {
    expect(linesOf(".gitignore")).toContain(pattern);
    expect(linesOf("deploy/Dockerfile.dockerignore")).toContain(`**/${pattern}`);
  }
});
