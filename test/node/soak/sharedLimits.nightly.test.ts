/** The slow rows of the table of shared limits, and all rows at once. */
import { expect, it } from "vitest";
import { chartMiB, documentedLimits, SharedNode } from "../../harness/real/sharedLimits.ts";

it.for(["keyBytes", "headroomBytes", "relayedBytes"] as const)(
  "other users keep working while one user fills %s, and removing that user frees it",
  async (limit, { annotate }) => {
    await using node = await SharedNode.start(limit === "relayedBytes" ? 3 : 1, 512);
    await annotate(`${await node.check(limit)} MiB resident`);
  },
);

it.for([1, 4])("a node survives %i users that each fill all limits at once", async (count, { annotate }) => {
  await using node = await SharedNode.start(1, 512);
  const names = Array.from({ length: count }, (_, at) => `user${at}`);
  const users = await Promise.all(names.map((name) => node.addUser(name)));
  let mostMiB = 0;
  // The user needs sessions and connections for the other rows, and the node disconnects clients that do not read.
  const last = [
    "keyBytes",
    "headroomBytes",
    "sessions",
    "waits",
    "etcdCalls",
    "etcdBytes",
    "etcdConnections",
    "largeFrames",
    "requests",
    "requestBytes",
    "unsentBytes",
    "partialBytes",
    "connections",
  ];
  const limits = documentedLimits().filter(
    (limit) => !["relayedBytes", "keepAliveBytes", "writeWindow"].includes(limit),
  );
  for (const limit of limits.sort((a, b) => last.indexOf(a) - last.indexOf(b))) {
    for (const user of users) await user[limit]();
    mostMiB = Math.max(mostMiB, node.residentMiB);
    await annotate(`${node.residentMiB} MiB resident after ${limit}`);
  }
  if (count === 1) await node.expectOthersToWork();
  await annotate(`at most ${mostMiB} MiB resident`);
  expect(mostMiB).toBeLessThan(chartMiB);
  for (const user of users) user[Symbol.dispose]();
});
