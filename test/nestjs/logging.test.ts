import { Logger } from "@nestjs/common";
import { expect, it } from "vitest";
import { clusterLogger, logFailure } from "../../packages/nestjs/src/logging.ts";

it("keeps a user's text from controlling the terminal or forging a line of Nest's log", () => {
  const texts: string[] = [];
  const record = (...parts: unknown[]): void => void texts.push(...parts.map(String));
  Logger.overrideLogger({ log: record, warn: record, error: record });
  logFailure("mail failed", new Error("x\u001b[2J\nforged"));
  clusterLogger.warn({}, "y\u202e\nforged");
  expect(texts).toContain("mail failed: x\\u001b[2J\\u000aforged");
  expect(texts).toContain("y\\u202e\\u000aforged");
  expect(texts.filter((text) => text.includes("\u001b") || /^forged/m.test(text))).toEqual([]);
});
