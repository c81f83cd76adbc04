import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, it } from "vitest";

/** Returns the properties of the global objects and built-in modules that importing `specifier` changes. */
async function changedBy(specifier: string): Promise<string[]> {
  const script = `
    const modules = ["crypto", "dns", "fs", "http", "net", "timers", "timers/promises"];
    const roots = { globalThis, process, ...Object.fromEntries(modules.map((id) => [id, process.getBuiltinModule(id)])) };
    const read = () => {
      const found = new Map();
      const visit = (path, owner, depth) => {
        for (const key of Reflect.ownKeys(owner)) {
          const { value, get } = Object.getOwnPropertyDescriptor(owner, key);
          found.set(path + "." + String(key), value ?? get);
          if (depth > 0 && Object(value) === value && !Array.isArray(value)) visit(path + "." + String(key), value, depth - 1);
        }
      };
      for (const [name, root] of Object.entries(roots)) visit(name, root, name === "globalThis" ? 2 : 0);
      return found;
    };
    // Node.js replaces some getters on their first use.
    for (const root of Object.values(roots)) for (const key of Object.getOwnPropertyNames(root)) root[key];
    const before = read();
    await import("${specifier}");
    const changed = [...read()].filter(([path, value]) => typeof value === "function" && before.get(path) !== value);
    console.log(JSON.stringify(changed.map(([path]) => path)));`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", script], {
    cwd: import.meta.dirname,
  });
  return JSON.parse(stdout);
}

// `@quorate/sim/internal` is the entry point of `quorate sim`, and loads all of `@quorate/sim-cluster`.
it("importing the cluster simulator changes no global", async () => {
  expect(await changedBy("@quorate/sim/internal")).toEqual([]);
});

it("importing the simulated Node.js changes the timers and random functions", async () => {
  expect(await changedBy("@quorate/sim")).toEqual(
    expect.arrayContaining(["globalThis.setTimeout", "globalThis.Math.random", "process.exit"]),
  );
});
