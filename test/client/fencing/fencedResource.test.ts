import {
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { QuorateError } from "@quorate/base";
import {
  FencedResource,
  fileTermStore,
  StaleTermError,
  type TermStore,
  termFrom,
  termHeaders,
  termRefusal,
} from "@quorate/client/fencing";
import fc from "fast-check";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

interface MemoryStore extends TermStore {
  readonly written: number[];
  fails: boolean;
}

function memoryStore(term = 0): MemoryStore {
  const written: number[] = [];
  const store: MemoryStore = {
    written,
    fails: false,
    read: async () => written.at(-1) ?? term,
    async write(next) {
      if (store.fails) throw new Error("the disk is full");
      written.push(next);
    },
  };
  return store;
}

/** Returns an operation that runs until `end` is called. */
function blockedOperation(): { operation: () => Promise<void>; end: () => void; begun: Promise<void> } {
  let end = (): void => {};
  let begin = (): void => {};
  const begun = new Promise<void>((resolve) => {
    begin = resolve;
  });
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  const operation = async (): Promise<void> => {
    begin();
    await ended;
  };
  return { operation, end, begun };
}

describe("a fenced resource", () => {
  it("rejects an older term, and allows concurrent operations in the newest term", async () => {
    const resource = await FencedResource.open({ resource: "files", store: memoryStore() });
    const first = blockedOperation();
    const second = blockedOperation();
    const both = [resource.run(7, first.operation), resource.run(7, second.operation)];
    await Promise.all([first.begun, second.begun]);
    first.end();
    second.end();
    await Promise.all(both);
    await resource.run(9, () => {});
    await expect(resource.run(8, () => {})).rejects.toEqual(new StaleTermError("files", 8, 9));
  });

  it("delays a newer term until running operations finish, and rejects older terms meanwhile", async () => {
    const store = memoryStore();
    const resource = await FencedResource.open({ resource: "files", store });
    const old = blockedOperation();
    const oldRun = resource.run(7, old.operation);
    await old.begun;
    let acted = false;
    const newer = resource.run(9, () => {
      acted = true;
    });
    await expect(resource.run(7, () => {})).rejects.toMatchObject({ code: "STALE_TERM", highest: 9 });
    expect(acted).toBe(false);
    expect(store.written).toEqual([7]);
    old.end();
    await Promise.all([oldRun, newer]);
    expect(acted).toBe(true);
    expect(store.written).toEqual([7, 9]);
  });

  it("runs nothing if the term cannot be persisted, and retries with the next operation", async () => {
    const store = memoryStore();
    const resource = await FencedResource.open({ resource: "files", store });
    await resource.run(7, () => {});
    store.fails = true;
    let acted = false;
    const failing = resource.run(9, () => {
      acted = true;
    });
    await expect(failing).rejects.toThrow("disk is full");
    expect(acted).toBe(false);
    await expect(resource.run(7, () => {})).rejects.toBeInstanceOf(StaleTermError);
    store.fails = false;
    await resource.run(9, () => {});
    expect(store.written).toEqual([7, 9]);
  });

  it("keeps the highest term across a restart", async () => {
    const store = memoryStore();
    await (await FencedResource.open({ resource: "files", store })).run(9, () => {});
    const again = await FencedResource.open({ resource: "files", store });
    await expect(again.run(8, () => {})).rejects.toBeInstanceOf(StaleTermError);
  });

  it("stops waiting on abort, and limits the number of waiters", async () => {
    const resource = await FencedResource.open({ resource: "files", store: memoryStore(), maxWaiting: 1 });
    const old = blockedOperation();
    const oldRun = resource.run(7, old.operation);
    await old.begun;
    const giveUp = new AbortController();
    const waiting = resource.run(9, () => {}, { signal: giveUp.signal });
    await expect(resource.run(10, () => {})).rejects.toMatchObject({ code: "OVERLOADED", retryable: true });
    giveUp.abort(new Error("no more time"));
    await expect(waiting).rejects.toMatchObject({ code: "ABORTED" });
    old.end();
    await oldRun;
    await resource.run(10, () => {});
  });

  it("propagates the result or error of the operation", async () => {
    const resource = await FencedResource.open({ resource: "files", store: memoryStore() });
    expect(await resource.run(1, () => "done")).toBe("done");
    await expect(resource.run(1, () => Promise.reject(new Error("mine")))).rejects.toThrow("mine");
    await resource.run(2, () => {});
  });

  it("never runs an older term after a newer one has started, for random terms and delays", async () => {
    const step = fc.record({ term: fc.integer({ min: 1, max: 6 }), turns: fc.nat(4), fails: fc.boolean() });
    await fc.assert(
      fc.asyncProperty(fc.array(step, { maxLength: 20 }), async (steps) => {
        const store = memoryStore();
        const resource = await FencedResource.open({ resource: "files", store });
        let newest = 0;
        const acting = new Map<number, number>();
        const runs = steps.map(({ term, turns, fails }) =>
          resource
            .run(term, async () => {
              expect(term).toBeGreaterThanOrEqual(newest);
              expect(store.written.at(-1)).toBe(term);
              expect([...acting].filter(([other, count]) => other !== term && count > 0)).toEqual([]);
              newest = term;
              acting.set(term, (acting.get(term) ?? 0) + 1);
              for (let turn = 0; turn < turns; turn += 1) await new Promise(setImmediate);
              acting.set(term, (acting.get(term) ?? 0) - 1);
              if (fails) throw new Error("on purpose");
            })
            .catch((error: Error) => {
              if (!(error instanceof StaleTermError) && error.message !== "on purpose") throw error;
            }),
        );
        await Promise.all(runs);
        const highest = Math.max(0, ...steps.map(({ term }) => term));
        expect(resource.highest).toBe(highest);
      }),
      { numRuns: 200 },
    );
  });
});

describe("fileTermStore", () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "quorate-term-"));
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));

  it("stores the term and leaves no temporary file", async () => {
    const store = fileTermStore(join(folder, "term"));
    expect(await store.read()).toBe(0);
    await store.write(7);
    await store.write(Number.MAX_SAFE_INTEGER);
    expect(await fileTermStore(join(folder, "term")).read()).toBe(Number.MAX_SAFE_INTEGER);
    expect(readdirSync(folder)).toEqual(["term"]);
  });

  it("follows a chain of relative links, even before the file exists", async () => {
    mkdirSync(join(folder, "releases", "1"), { recursive: true });
    symlinkSync("releases/1", join(folder, "current"));
    symlinkSync("../shared", join(folder, "current", "term"));
    symlinkSync(join(folder, "term"), join(folder, "releases", "shared"));
    for (const term of [41, 57]) {
      await fileTermStore(join(folder, "current", "term")).write(term);
      expect(await fileTermStore(join(folder, "term")).read()).toBe(term);
    }
  });

  it("rejects a cycle of links", async () => {
    symlinkSync("term", join(folder, "term"));
    await expect(fileTermStore(join(folder, "term")).write(7)).rejects.toMatchObject({
      code: "STORAGE_FAILED",
    });
  });

  it("keeps the term under all names of a file with hard links", async () => {
    await fileTermStore(join(folder, "term")).write(9);
    linkSync(join(folder, "term"), join(folder, "other"));
    await fileTermStore(join(folder, "other")).write(57);
    expect(await fileTermStore(join(folder, "term")).read()).toBe(57);
  });

  it("rejects a truncated or corrupt file instead of reading 0", async () => {
    const path = join(folder, "term");
    await fileTermStore(path).write(42);
    const good = readFileSync(path, "utf8");
    for (let length = 0; length < good.length; length += 1) {
      writeFileSync(path, good.slice(0, length));
      await expect(fileTermStore(path).read()).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    }
    writeFileSync(path, good.replace("42", "41"));
    await expect(FencedResource.open({ resource: "files", store: fileTermStore(path) })).rejects.toThrow(
      /corrupt/,
    );
  });
});

describe("a term over HTTP", () => {
  it("is sent in a header, and rejected with 409 or 428", () => {
    expect(termFrom(termHeaders(42))).toBe(42);
    expect(termRefusal(new StaleTermError("files", 7, 9))?.status).toBe(409);
    for (const wrong of [undefined, "", "0", "07", "-1", "1e3", "9007199254740992", ["1", "2"]]) {
      let refusal: unknown;
      try {
        termFrom({ "quorate-term": wrong });
      } catch (error) {
        refusal = error;
      }
      expect(termRefusal(refusal)?.status, String(wrong)).toBe(428);
    }
    expect(termRefusal(new Error("something else"))).toBeUndefined();
    // This error comes from the operation, not from the term.
    expect(termRefusal(new QuorateError("INVALID_ARGUMENT", "The key is empty."))).toBeUndefined();
  });
});
