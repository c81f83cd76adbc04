import { setTimeout as sleep } from "node:timers/promises";
import { propertiesOf } from "@quorate/base";
import { checkService } from "@quorate/sim/property";
import { expect, it } from "vitest";
import { expectWarnings } from "../../harness/warnings.ts";

it("the example service keeps its notes and its report through faults", async () => {
  expectWarnings(/^QUORATE_SERIAL_REQUESTS/);
  const request = { method: "PUT", headers: { "content-type": "application/json" }, body: "{}" };
  const report = await checkService({
    entry: new URL("../../../examples/service/service.js", import.meta.url),
    runs: 15,
    state: (): string[] => [],
    async load({ fetch, signal, state }) {
      for (let id = 0; !signal.aborted; id += 1) {
        const response = await fetch(`/notes/${id}`, request).catch(() => undefined);
        if (response?.ok) state.push(`notes/${id}`);
        await sleep(1_000);
      }
    },
    eventually: {
      "each confirmed note is stored": async (keys, { kv }) =>
        (await Promise.all(keys.map((key) => kv.get(key)))).every(Boolean),
      "the report counts all notes": async (_, { kv }) =>
        propertiesOf((await kv.get("report"))?.value).notes === (await kv.count({ prefix: "notes/" })),
    },
    sometimes: { "notes are confirmed": (keys) => keys.length > 5 },
  });
  expect(report.faults).toBeGreaterThan(10);
});
