import { expect, it } from "vitest";
import { HeaderFilter } from "../../../packages/etcd/src/server/headerFilter.ts";
import { endHeaders, frame, preface, types } from "./frames.ts";

function slicesOf(frames: string): number[] {
  const filter = new HeaderFilter();
  filter.apply(Buffer.from(preface, "latin1"), 1_024);
  const lengths: number[] = [];
  for (let rest = Buffer.from(frames, "latin1"); rest.length > 0; rest = rest.subarray(lengths.at(-1))) {
    lengths.push(filter.apply(rest, 1_024));
  }
  return lengths;
}

it("a slice has whole uploads", () => {
  expect(slicesOf(frame(types.data, 0, 1, "x".repeat(16_000)).repeat(4))).toEqual([64_036]);
});

it.for([
  ["empty DATA frames", frame(types.data, 0, 1)],
  ["requests", frame(types.headers, endHeaders, 1, "\x83")],
  ["header blocks", frame(types.headers, endHeaders, 1, "\x83".repeat(16_000))],
  ["settings", frame(types.settings, 0, 0, "\0\x04\0\0\0\0".repeat(2_000))],
] as const)("a slice has about 1 KiB of %s", ([, one]) => {
  const lengths = slicesOf(one.repeat(Math.ceil(20_000 / one.length)));
  expect(Math.max(...lengths)).toBeLessThan(1_030);
  expect(Math.min(...lengths.slice(0, -1))).toBeGreaterThan(1_000);
});
