import { emitWarning, escapeControls, escapeLines, quotedForShell } from "@quorate/base";
import { expect, it, vi } from "vitest";

const text = "a\u001b[2J\r\n\t\u007f\u009b\u202e\u2066\u200f\u2028é👩‍💻";

it("escapes control characters and the marks that reverse text, and nothing else", () => {
  expect(escapeControls(text)).toBe("a\\u001b[2J\\r\\n\\t\\u007f\\u009b\\u202e\\u2066\\u200f\\u2028é👩‍💻");
  expect(escapeLines("a\r\n\tb\u0007")).toBe("a\\r\n\tb\\u0007");
  expect(JSON.parse(escapeControls(JSON.stringify(text)))).toBe(text);
});

it("lets no part of a warning start a line of the log", () => {
  using emit = vi.spyOn(process, "emitWarning").mockReturnValue();
  emitWarning("CODE", "a\nforged", "b\u001b\nforged");
  expect(emit.mock.calls).toEqual([["a\\nforged", { code: "CODE", detail: "  b\\u001b\n  forged" }]]);
});

it.each([
  ["data/a", "data/a"],
  ["my data/it's", "'my data/it'\\''s'"],
  ["it's\n\\\u202e", "$'it\\x27s\\x0A\\\\\\xE2\\x80\\xAE'"],
])("quotes %j for a shell as %s", (word, quoted) => {
  expect(quotedForShell(word)).toBe(quoted);
});
