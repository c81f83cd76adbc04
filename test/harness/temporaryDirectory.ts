/** Temporary directories that are removed when the test ends. */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";

export function temporaryDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), "quorate-storage-"));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

export function copyOf(directory: string): string {
  const copy = temporaryDirectory();
  cpSync(directory, copy, { recursive: true });
  return copy;
}

/** Returns the sorted paths of the files whose names end in `suffix`. */
export function filesEnding(directory: string, suffix: string): readonly string[] {
  return readdirSync(directory)
    .filter((name) => name.endsWith(suffix))
    .map((name) => join(directory, name))
    .sort();
}

export function flipByte(path: string, offset: number): void {
  const content = readFileSync(path);
  content[offset] = content[offset]! ^ 0x40;
  writeFileSync(path, content);
}

/** Returns the names and contents of all files, to detect changes. */
export function fingerprint(directory: string): string {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((one) => one.isFile())
    .map((one) => join(one.parentPath, one.name))
    .sort()
    .map((path) => `${path} ${readFileSync(path).toString("base64")}`)
    .join("\n");
}
