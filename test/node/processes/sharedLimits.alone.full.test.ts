/** One user fills each row of the table of shared limits. The slow rows are in the soak tests. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { connect } from "@quorate/client";
import { afterAll, beforeAll, expect, it } from "vitest";
import { quorateCommand } from "../../harness/real/nodeProcess.ts";
import { documentedLimits, SharedNode, secret } from "../../harness/real/sharedLimits.ts";

const limits = documentedLimits();
let node: SharedNode;

beforeAll(async () => {
  node = await SharedNode.start(1, 512);
});
afterAll(() => node[Symbol.asyncDispose]());

it("the table lists every limit that a node reports", async () => {
  const reported = Object.keys(await node.metrics("limit_used"));
  expect(limits.toSorted()).toEqual([...reported, "largeFrames", "writeWindow"].sort());
});

it.each(limits.filter((limit) => !["keyBytes", "headroomBytes", "relayedBytes"].includes(limit)))(
  "other users keep working while one user fills %s, and removing that user frees it",
  async (limit) => void (await node.check(limit)),
);

it("an operator lists and closes the sessions of a user", async () => {
  const quorate = async (line: string): Promise<string> => {
    const env = { QUORATE_ENDPOINTS: node.address, QUORATE_SECRET: secret };
    const args = [quorateCommand, "session", ...line.split(" "), "--timeout=60s"];
    return (await promisify(execFile)(process.execPath, args, { env })).stdout;
  };
  await node.admin.roles.add("app", { write: ["app/"] });
  const token = await node.admin.users.add("app", { roles: ["app"] });
  await using idle = connect({ endpoints: [node.address], token });
  await using holder = connect({ endpoints: [node.address], token });
  await using attaching = connect({ endpoints: [node.address], token });
  await idle.kv.put("app/plain", 1);
  await attaching.kv.put("app/key", 1, { attached: true });
  await holder.lease.acquire("app/lock");

  expect((await quorate("list --user app")).match(/^\d+ +app /gm)).toHaveLength(3);
  await expect(quorate("close --user app")).rejects.toMatchObject({
    code: 1,
    stdout: "Closed 1 of 3 sessions.\n",
  });
  await node.admin.users.remove("app");
  await expect(quorate("close --user app")).rejects.toMatchObject({ code: 5 });
  const [removed] = /#\d+/.exec(await quorate("list")) ?? [];
  expect(await quorate(`close --user ${removed} --force`)).toBe("Closed 2 of 2 sessions.\n");
  expect(await node.admin.kv.get("app/key")).toBeUndefined();
  await node.admin.lease.acquire("app/lock");
});
