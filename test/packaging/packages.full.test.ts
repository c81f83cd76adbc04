/** Runs the installed tarballs on each supported version of Node.js. */
import { beforeAll, describe } from "vitest";
import { itRunsOn } from "./installed.ts";
import { emptyProject, install, tarball } from "./project.ts";

const project = emptyProject();

beforeAll(
  async () => install(project, [await tarball("quorate"), await tarball("quorate-sim"), "fast-check@4"]),
  300_000,
);

describe.each(["node20", "node22", "node24", "node26"])("on %s", (name) => itRunsOn(name, project));
