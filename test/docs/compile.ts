import { execFile } from "node:child_process";
import { mkdtemp, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { root } from "../tidy/repoFiles.ts";
import type { CodeBlock } from "./codeBlocks.ts";

export function fileOf(block: CodeBlock): string {
  return block.place.replace(/[^\w]+/g, "-");
}

/** Compiles the blocks into `out` in a new folder, which the caller deletes. */
export async function compile(programs: readonly CodeBlock[]): Promise<{ folder: string; errors: string }> {
  // Inside test/, so that the packages resolve as ordinary dependencies.
  const folder = await mkdtemp(join(root, "test", "dist", "documentation-"));
  await writeFile(join(folder, "package.json"), JSON.stringify({ type: "module" }));
  await writeFile(
    join(folder, "tsconfig.json"),
    JSON.stringify({
      extends: "../../../tsconfig.base.json",
      compilerOptions: {
        composite: false,
        declaration: false,
        declarationMap: false,
        isolatedDeclarations: false,
        outDir: "out",
      },
      include: ["*.ts"],
    }),
  );
  for (const block of programs) await writeFile(join(folder, `${fileOf(block)}.ts`), block.text);
  const tsc = join(root, "node_modules", ".bin", "tsc");
  const { stdout } = await promisify(execFile)(tsc, ["-p", folder]).catch(
    (error: { stdout: string }) => error,
  );
  return { folder, errors: stdout };
}
