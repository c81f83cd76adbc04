import { expect, it } from "vitest";
import { execute, Fixture } from "../access/fixture.ts";

it("the leader reports the time left of a session, which only a keep-alive resets", async () => {
  const fixture = new Fixture();
  const open = (ttlMs: number) =>
    fixture.send("peer", execute({ kind: "openAliasedSession", alias: 1n, ttlMs }));
  expect(await open(1)).toMatchObject([{ failure: { code: "INVALID_ARGUMENT" } }]);
  await open(9e12);
  const session = fixture.host.store.aliases.get(1n) ?? 0;
  const expectLeft = async (remainingMs: number) =>
    expect(await fixture.send("peer", { kind: "sessionTime", session })).toEqual([
      { kind: "sessionTime", remainingMs },
    ]);
  for (const elapsedMs of [1_000, 2_000]) {
    await fixture.clock.pass(1_000);
    await expectLeft(9e12 - elapsedMs);
  }
  await fixture.send("peer", { kind: "keepAlive", session });
  await expectLeft(9e12);
  fixture.commit({ kind: "closeAliasedSession", alias: 1n });
  await expectLeft(-1);
});
