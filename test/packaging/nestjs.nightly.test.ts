/** The default projects of the latest NestJS 11 and 12, with the tarballs, on Node.js 20 and 24. */
import { describe, it, type TestContext } from "vitest";
import { expectFailover, expectTestsToPass, nestProject } from "./nestProject.ts";
import { runtime } from "./project.ts";

const runtimes = ["node20", "node24"];

describe.each([
  { title: "NestJS 11", major: 11, flags: [], testsOn: runtimes },
  { title: "NestJS 12 as ES modules", major: 12, flags: ["--type", "esm"], testsOn: runtimes },
  // Jest cannot load NestJS 12 itself before Node.js 24.9.
  { title: "NestJS 12 as CommonJS", major: 12, flags: ["--type", "cjs"], testsOn: ["node24"] },
])("$title", ({ major, flags, testsOn }) => {
  const packages = [`@nestjs/cli@${major}`, `@nestjs/terminus@${major}`];
  let created: Promise<string> | undefined;
  const project = (skip: TestContext["skip"]): Promise<string> =>
    (created ??= nestProject(runtime("node24", skip), { packages, flags }));

  it.for(testsOn)("passes the guide's tests on %s", async (name, { skip }) => {
    await expectTestsToPass(runtime(name, skip), await project(skip));
  });

  it.for(runtimes)("completes each occurrence once through a kill -9 on %s", async (name, { skip }) => {
    await expectFailover(runtime(name, skip), await project(skip));
  });
});
