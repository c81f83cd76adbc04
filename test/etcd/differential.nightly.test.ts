/** 100,000 operations against etcd and Quorate. */
import { it } from "vitest";
import { missingRequirement } from "../harness/real/requirements.ts";
import { expectSameAsEtcd } from "./differential/compare.ts";
import { generate } from "./differential/operations.ts";

const missing = missingRequirement(["etcd"], false);
const seeds = Array.from({ length: 50 }, (_, at) => at + 1);

it.for(seeds)("seed %i: 2,000 operations have the same results as in etcd", async (seed, { skip }) => {
  skip(missing !== undefined, missing);
  await expectSameAsEtcd(generate(seed, 2_000));
});
