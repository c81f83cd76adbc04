import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";

const sources = fileURLToPath(new URL("../../packages/storage/src/", import.meta.url));

/** Returns the transitive imports of a file, except type imports and `import()`. */
function loadedBy(path: string, seen = new Set<string>()): Set<string> {
  if (seen.has(path)) return seen;
  seen.add(path);
  const statements = readFileSync(path, "utf8").matchAll(
    /^(import|export) (?!type )[^;]*? from "([^"]+)";/gms,
  );
  for (const [, , name = ""] of statements) {
    if (name.startsWith(".")) loadedBy(join(dirname(path), name), seen);
    else seen.add(name);
  }
  return seen;
}

describe("The storage package", () => {
  it("does not load LevelDB from its entry points", () => {
    for (const entry of ["index.ts", "internal.ts"]) {
      const loaded = loadedBy(join(sources, entry));
      expect([...loaded]).toContain("@quorate/raft");
      expect([...loaded]).not.toContain("level");
    }
  });

  it("keeps the log logic independent of the file system and LevelDB", () => {
    expect(existsSync(join(sources, "recovery/open.ts"))).toBe(true);
    const own = ["log/", "recovery/", "snapshots/", "bytes.ts", "formats.ts", "stateRecord.ts"].map(
      (folder) => join(sources, folder),
    );
    const outside = [...loadedBy(join(sources, "recovery/open.ts"))].filter(
      (name) => !own.some((folder) => name.startsWith(folder)),
    );
    expect(outside.sort()).toEqual(["@quorate/base", "@quorate/raft", "node:zlib"]);
  });
});
