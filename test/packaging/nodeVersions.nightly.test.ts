import { expect, it } from "vitest";
import { traceHashes } from "../harness/real/traceHash.ts";
import { runtime } from "./project.ts";

it.for([7, 8, 9])("seed %i produces the same trace on Node.js 20, 22, 24 and 26", async (seed, { skip }) => {
  const nodes = ["node20", "node22", "node24", "node26"].map((name) => runtime(name, skip));
  const hashes = await Promise.all(nodes.map((node) => traceHashes({ seed, node })));
  expect(hashes).toEqual(nodes.map(() => hashes[0]));
});
