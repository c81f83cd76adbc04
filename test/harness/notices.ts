/** For assertions about warnings and problems. */
import type { Notice, ProblemCode, WarningCode } from "@quorate/base";
import { expect } from "vitest";

export const toMessage = ({ message }: Notice<string>): string => message;

/** Matches a notice whose message contains `text`. */
export function noticeWith(code: WarningCode | ProblemCode, text: string): Notice<string> {
  return { code, message: expect.stringContaining(text) };
}
