/** Replays what test/etcd/differential.full.test.ts recorded from etcd 3.4.23. */
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { startQuorate } from "./cluster.ts";
import { Session } from "./differential/session.ts";

it.for(["limits", "random"])("responds as etcd did in the %s transcript", async (name) => {
  await using cluster = await startQuorate(true);
  using session = new Session(cluster.urls, "quorate");
  const lines = readFileSync(new URL(`differential/${name}.jsonl`, import.meta.url), "utf8")
    .trim()
    .split("\n");
  for (const [at, line] of lines.entries()) {
    const { operation, etcd } = JSON.parse(line);
    expect(await (operation ? session.run(operation) : session.finishWatches()), `line ${at + 1}`).toEqual(
      etcd,
    );
  }
});
