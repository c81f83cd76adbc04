/** Runs a second copy of the package in a vm context, as Jest does. The `node:` modules stay in the outer realm. */
import { createRequire } from "node:module";
import { createContext, runInContext } from "node:vm";
import * as outer from "quorate";
import { rolldown } from "rolldown";
import { beforeAll, expect, it } from "vitest";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { root } from "../tidy/repoFiles.ts";

const context = createContext();
let inner: typeof outer;

beforeAll(async () => {
  const bundle = await rolldown({
    input: `${root}/packages/quorate/src/index.ts`,
    platform: "node",
    external: [/^level$|^@grpc\/|^protobufjs|^bufferutil$|^utf-8-validate$/],
    resolve: { conditionNames: ["development", "node", "import", "default"] },
    transform: { target: "node20" },
    logLevel: "silent",
  });
  const { output } = await bundle.generate({
    format: "cjs",
    codeSplitting: false,
    dynamicImportInCjs: false,
  });
  await bundle.close();
  const own = runInContext("Object.getOwnPropertyNames(globalThis)", context);
  for (const name of Object.getOwnPropertyNames(globalThis)) {
    if (!own.includes(name)) context[name] = Reflect.get(globalThis, name);
  }
  // Node.js 20 defines these symbols only in the main realm.
  const symbols = runInContext("Symbol", context);
  symbols.dispose ??= Symbol.dispose;
  symbols.asyncDispose ??= Symbol.asyncDispose;
  const file = `${root}/packages/storage/src/index.ts`;
  const load = runInContext(`(exports, require, __filename, __dirname) => {${output[0].code}\n}`, context);
  inner = {} as typeof outer;
  load(inner, createRequire(file), file, `${root}/packages/storage/src`);
});

it("recognizes the errors of another copy, and keeps subclasses apart", () => {
  class Own extends outer.ConflictError {}
  const errors = [new inner.ConflictError("", 1), new inner.QuorateError("CONFLICT", ""), new Own("", 1)];
  const classes = [outer.QuorateError, outer.ConflictError, inner.ConflictError, outer.LeaseLostError, Own];
  expect(inner.QuorateError).not.toBe(outer.QuorateError);
  expect(errors.map((error) => classes.map((type) => Number(error instanceof type)).join(""))).toEqual([
    "11100",
    "10000",
    "11101",
  ]);
  const others: unknown[] = [new Error("other"), { name: "QuorateError", code: "CONFLICT" }, null, "text"];
  expect(others.filter((other) => other instanceof outer.QuorateError)).toEqual([]);
});

it("stores the values of both realms on disk, and serves them over a socket", async () => {
  const options = { id: "a", dataDir: `${temporaryDirectory()}/new`, isolation: "inline" } as const;
  const values = [
    Buffer.from("a"),
    { at: [1] },
    ...runInContext("[new Uint8Array(2), { at: [2] }]", context),
  ];
  {
    await using node = await inner.join({ ...options, listen: "ws://127.0.0.1:0" });
    await using client = inner.connect({ endpoints: [node.node.address] });
    for (const [at, value] of values.entries()) await client.kv.put(Buffer.from([at + 1]), value);
    await expect(client.kv.put("\x01", 1, { ifAbsent: true })).rejects.toBeInstanceOf(outer.ConflictError);
    await expect(inner.join({ ...options, directoryWaitMs: 0 })).rejects.toMatchObject({
      code: "IN_USE",
    });
  }
  await using restarted = await inner.join(options);
  const { entries } = await restarted.kv.list({ from: "\x01", to: "\x09" });
  expect(entries.map(({ bytes }) => Buffer.from(bytes).toString())).toEqual([
    "a",
    '{"at":[1]}',
    "\0\0",
    '{"at":[2]}',
  ]);
});
