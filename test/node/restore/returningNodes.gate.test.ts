/** A cluster is rebuilt from one node, and the two others return. */
import { readDirectoryStore, rebuildDirectory } from "@quorate/node/restore";
import { connect, join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";
import { expectWarnings } from "../../harness/warnings.ts";

const patient = { timeout: 20_000 };

it.each(["write", "read"])(
  "a rebuilt node that has served a %s keeps serving, and no new client reads the old data",
  async (served) => {
    expectWarnings(/QUORATE_OTHER_CLUSTER/);
    const port = await freePortBlock(3);
    const folder = temporaryDirectory();
    const peers = Object.fromEntries([..."abc"].map((id, at) => [id, `ws://127.0.0.1:${port + at}`]));
    const timing = { requestTimeoutMs: 20_000 };
    const start = (id: string) =>
      join({ id, peers, dataDir: `${folder}/${id}`, isolation: "inline", ...timing });
    const read = async (...ids: string[]) => {
      await using client = connect({ endpoints: ids.map((id) => peers[id]!), ...timing });
      return (await client.kv.get("balance"))?.value;
    };
    const old = await Promise.all([..."abc"].map(start));
    await old[0]!.kv.put("balance", "old");
    await Promise.all(old.map(({ kv }) => kv.get("balance")));
    await Promise.all(old.map((each) => each.close()));
    await rebuildDirectory(await readDirectoryStore(`${folder}/a`), {
      now: new Date(),
      skipGracePeriod: true,
    });
    await using a = await start("a");
    if (served === "write") await a.kv.put("other", 1);
    else await a.kv.get("balance");

    {
      await using b = await start("b");
      await using _c = await start("c");
      await b.node.waitUntilReady();
      await a.kv.put("balance", "new");

      const conflict = {
        code: "WRONG_CLUSTER",
        outcome: "none",
        message: expect.stringContaining(`${peers.a} is in the newer`),
      };
      await expect(read("b", "c", "a")).rejects.toMatchObject(conflict);
      await expect(b.kv.put("balance", "lost")).rejects.toMatchObject(conflict);
      expect([await read("a"), await read("b", "c")]).toEqual(["new", "old"]);
      await expect
        .poll(() => a.node.status().warnings.join(), patient)
        .toMatch(/OTHER_CLUSTER: .*stop the nodes/);
      await a.kv.put("balance", "newer");
    }

    // One old node has no quorum.
    await using b = await start("b");
    expect([await read("b", "c", "a"), (await b.kv.get("balance"))?.value]).toEqual(["newer", "newer"]);
    await using ofOld = connect({ endpoints: [peers.b!], requestTimeoutMs: 1_000 });
    await expect(ofOld.kv.put("balance", "old")).rejects.toMatchObject({ code: "TIMED_OUT" });
  },
);
