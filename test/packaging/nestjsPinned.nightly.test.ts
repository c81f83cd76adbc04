/** A default NestJS 11 project with the tarballs. `nestjs.nightly.test.ts` covers other versions. */
import { beforeAll, it } from "vitest";
import { expectFailover, expectTestsToPass, nestProject } from "./nestProject.ts";

/** What `nest new` lists, without the linter, the formatter and the tools for end-to-end tests. */
const packages = [
  "@nestjs/cli@11.0.24",
  "@nestjs/common@11.2.14",
  "@nestjs/core@11.2.14",
  "@nestjs/platform-express@11.2.14",
  "@nestjs/schematics@11.1.0",
  "@nestjs/testing@11.2.14",
  "@types/express@5.0.6",
  "@types/jest@30.0.0",
  "@types/node@24.19.5",
  "jest@30.5.2",
  "reflect-metadata@0.2.2",
  "rxjs@7.8.2",
  "ts-jest@29.4.15",
  "typescript@5.9.3",
  "@nestjs/terminus@11.1.1",
];
let project: string;

beforeAll(async () => {
  project = await nestProject(process.execPath, { packages, isPinned: true });
}, 600_000);

it("passes the guide's Jest tests with unchanged settings", () =>
  expectTestsToPass(process.execPath, project));

it("completes each occurrence once on three replicas through a kill -9", () =>
  expectFailover(process.execPath, project));
