/** A seed that is the name of several nodes, as that of a headless Service is. */
import dns from "node:dns";
import { silentLogger } from "@quorate/base";
import { join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it, onTestFinished, vi } from "vitest";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { until } from "../../harness/real/waiting.ts";

it("leads to the one member among new nodes, whose warnings do not quote each other", async ({ skip }) => {
  // Only Linux has more than one loopback address.
  const missing = missingRequirement([], false);
  if (missing !== undefined) skip(missing);
  const port = await freePortBlock(1);
  const at = (host: number): string => `ws://127.0.0.${host}:${port}`;
  const listed = [2, 3];
  const { lookup } = dns;
  const spy = vi.spyOn(dns, "lookup").mockImplementation((name: string, ...rest: unknown[]) => {
    if (name !== "service.test") return Reflect.apply(lookup, dns, [name, ...rest]);
    const all = listed.map((host) => ({ address: `127.0.0.${host}`, family: 4 }));
    setImmediate(rest.at(-1) as (error: null, found: unknown) => void, null, all);
  });
  onTestFinished(() => spy.mockRestore());
  const common = { memory: true, secret: "a secret for all nodes", isolation: "inline" } as const;
  const peers = { a: at(4), b: at(5) };
  const members = await Promise.all(["a", "b"].map((id) => join({ ...common, id, peers })));
  onTestFinished(async () => void (await Promise.all(members.map((member) => member.close()))));
  await members[0]!.node.waitUntilReady();

  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: unknown, line: string) => void warnings.push(line) };
  const seeds = [`ws://service.test:${port}`];
  const joining = [2, 3].map((host) => join({ ...common, id: `n${host}`, listen: at(host), seeds, logger }));
  await until("the new nodes have asked each other repeatedly", () => spy.mock.calls.length >= 16);
  expect(warnings).not.toEqual([]);
  for (const line of warnings) expect(line.match(/cannot join/g)).toHaveLength(1);
  listed.push(4);
  const joined = await Promise.all(joining);
  members.push(...joined);
  await Promise.all(joined.map(({ node }) => node.waitUntilReady()));
  expect((await members[0]!.members.list()).members).toHaveLength(4);

  // If a member is listed from the start, a new node finds it in its first survey.
  warnings.length = 0;
  listed.splice(0, listed.length, 10, 4);
  members.push(await join({ ...common, id: "n10", listen: at(10), seeds, logger }));
  expect(warnings.filter((line) => line.includes("No member responds"))).toEqual([]);
});
