/** Compares the etcd API with Debian's `etcd-server`. With `-u`, it also records the transcripts again. */
import { beforeEach, expect, it } from "vitest";
import { missingRequirement } from "../harness/real/requirements.ts";
import { expectSameAsEtcd } from "./differential/compare.ts";
import { generate, limitOperations } from "./differential/operations.ts";

const missing = missingRequirement(["etcd"], false);
beforeEach(({ skip }) => skip(missing !== undefined, missing));

it.for([
  ["limits", limitOperations],
  ["random", generate(0, 400)],
] as const)("etcd and Quorate both produce the %s transcript", async ([name, operations]) => {
  await expect(await expectSameAsEtcd(operations)).toMatchFileSnapshot(`../etcd/differential/${name}.jsonl`);
});

it("1,000 other operations have the same results as in etcd", async () => {
  await expectSameAsEtcd(generate(-1, 1_000));
});
