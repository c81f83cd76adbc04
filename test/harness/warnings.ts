import { propertiesOf } from "@quorate/base";
import { expect, onTestFinished, vi } from "vitest";

/**
 * Asserts the process warnings of the current test instead of printing them. When the test ends, each pattern must have
 * matched a warning, and each warning a pattern. A warning has the form `CODE: message`.
 */
export function expectWarnings(...patterns: readonly RegExp[]): void {
  const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => {
    const warnings = spy.mock.calls.map(([message, options]) => `${propertiesOf(options).code}: ${message}`);
    spy.mockRestore();
    const unexpected = warnings.filter((warning) => !patterns.some((pattern) => pattern.test(warning)));
    const missing = patterns.filter((pattern) => !warnings.some((warning) => pattern.test(warning)));
    expect({ unexpected, missing }).toEqual({ unexpected: [], missing: [] });
  });
}

/** Hides the matching warnings of the current test, for those that only some seeds or cases cause. */
export function allowWarnings(pattern: RegExp): void {
  const emit = process.emitWarning.bind(process);
  const spy = vi.spyOn(process, "emitWarning").mockImplementation((message, options) => {
    if (!pattern.test(`${propertiesOf(options).code}: ${message}`)) emit(message, options);
  });
  onTestFinished(() => spy.mockRestore());
}
