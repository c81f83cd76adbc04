import { mkdirSync } from "node:fs";
import {
  booleanFormat,
  choiceFormat,
  decodeText,
  durationFormat,
  listFormat,
  millisecondsFormat,
  sizeFormat,
} from "@quorate/base";
import { filePath, parseValue } from "@quorate/base/options";
import { describe, expect, it } from "vitest";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

const formats = {
  duration: durationFormat,
  milliseconds: millisecondsFormat,
  size: sizeFormat,
  boolean: booleanFormat,
  list: listFormat,
  choice: choiceFormat(["info", 3]),
};

describe("the text of a setting", () => {
  it.each([
    ["duration", "1h30m", 5_400_000],
    ["duration", "1H 30M", 5_400_000],
    ["duration", " 15 s\r", 15_000],
    ["duration", "1d1.5h1m1s1ms", 91_861_001],
    ["duration", "500MS", 500],
    ["milliseconds", "250", 250],
    ["milliseconds", "2m", 120_000],
    ["size", "64MiB", 67_108_864],
    ["size", "64 mi\r", 67_108_864],
    ["size", "1.5GB", 1_500_000_000],
    ["size", "512B", 512],
    ["size", "512", 512],
    ["boolean", "TRUE\r", true],
    ["boolean", "yes", true],
    ["boolean", "Off", false],
    ["boolean", "0", false],
    ["list", "a, b,\r", ["a", "b"]],
    ["list", ",a,\nb", ["a", "b"]],
    ["choice", "INFO ", "info"],
    ["choice", "3", 3],
  ] as const)("reads the %s %j", (kind, text, value) => expect(formats[kind].parse(text)).toEqual(value));

  it.each([
    ["duration", ["", "15", "3M", "1h30", "30m1h", "1,5s", "1.2.3s", "-1s", "1w"]],
    ["size", ["", "64M", "64m", "1,5GB", "1.5", "MiB", "-1"]],
    ["boolean", ["", "2", "y", "truth", '"true"']],
    ["list", ["", ",", "a,,b", "a, ,b"]],
    ["choice", ["", "inf"]],
  ] as const)("refuses an ambiguous %s", (kind, texts) => {
    expect(texts.filter((text) => formats[kind].parse(text) !== undefined)).toEqual([]);
  });
});

describe("a path", () => {
  const read = (path: string) => parseValue(filePath, path, "dataDir");

  it.each([" /data", "/data\r", "/data"])("%j has no white space around it", (path) => {
    expect(read(path)).toBe("/data");
  });

  it.each(["./~", "a/$b", "it's", "100%"])("%j is taken as it is", (path) => expect(read(path)).toBe(path));

  it.each([
    ['"/data"', "without quotes"],
    ["'/data'", "without quotes"],
    [["data/$", "{ID}"].join(""), "without a variable"],
    ["~/data", "does not start with ~"],
    ["$HOME/data", "does not start with $"],
    ["%APPDATA%\\data", "does not start with %APPDATA%"],
  ])("%j is refused with its cause", (path, cause) => expect(() => read(path)).toThrow(cause));

  it.skipIf(process.platform === "win32")(
    "does not lead away from data that was stored with the white space",
    () => {
      const stored = `${temporaryDirectory()}/data\r`;
      mkdirSync(stored);
      expect(() => read(stored)).toThrow("has that white space in its name");
    },
  );
});

it("a text file loses its byte order mark, and must be UTF-8", () => {
  expect(decodeText(Buffer.from("\ufeffé"), "x")).toBe("é");
  for (const bytes of [Buffer.from("\ufeffé", "utf16le"), Buffer.from("é", "latin1")]) {
    expect(() => decodeText(bytes, "The file")).toThrow("The file is not UTF-8 text");
  }
});
